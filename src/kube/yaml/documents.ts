/** Reads a manifest file as kubectl does. Unlike a request body, it may have several documents, and Lists. */
import { succeeds } from "#lib/base/errors.ts";
import { parseExactJson } from "#lib/base/exact-json.ts";
import { isObject } from "#lib/base/json.ts";
import { isTextTooDeep } from "./depth.ts";
import { parseYaml } from "./read.ts";

export interface ManifestDocument {
  text: string;
  isJson: boolean;
}

/** The documents keep every line break of the text, so that a caller can count lines. */
export function splitDocuments(text: string): ManifestDocument[] {
  const json = splitJson(text);
  return (json ?? splitYaml(text)).map((each) => ({ text: each, isJson: json !== undefined }));
}

/** Returns the document's value, or the items of its List, without validating them. Throws a YamlError. */
export function objectsOf({ text, isJson }: ManifestDocument): unknown[] {
  return flattenLists(isJson ? parseExactJson(text) : parseYaml(new TextEncoder().encode(text)).value);
}

/** Returns the objects of a JSON stream, or undefined for other text. JSON has escapes that the YAML parser rejects. */
function splitJson(text: string): string[] | undefined {
  if (!/^\s*\{/.test(text) || isTextTooDeep(new TextEncoder().encode(text))) return undefined;
  const documents: string[] = [];
  let [start, depth, isInString] = [0, 0, false];
  for (const { 0: token, index } of text.matchAll(/\\.|["{}]/g))
    if (token === '"') isInString = !isInString;
    else if (isInString) continue;
    else if (token === "{") depth++;
    else if (token === "}" && --depth === 0) documents.push(text.slice(start, (start = index + 1)));
  const isJson =
    text.slice(start).trim() === "" && documents.every((each) => succeeds(() => JSON.parse(each)));
  return isJson ? documents : undefined;
}

/** The parser stops after the first document, so a missed boundary would drop an object. */
function splitYaml(text: string): string[] {
  // kubectl ends the last line, which matters to a block scalar. Concatenated files have byte order marks inside.
  return (text.endsWith("\n") ? text : `${text}\n`)
    .replace(/^\ufeff/gm, "")
    .replace(/^---[^\S\r\n]*(?=#|$)/gm, "--- ")
    .split(/^(?=---\s)|^\.\.\.(?=\s)/m)
    .flatMap((part) => (/^(---)?\s*\{/.test(part) ? part.split(/^(?=\{)(?<=\}\s*)/m) : part));
}

function flattenLists(value: unknown): unknown[] {
  if (value === null) return [];
  if (!isObject(value) || !String(value["kind"]).endsWith("List") || !("items" in value)) return [value];
  // The API omits the type of the items in a list of one kind.
  const kind = String(value["kind"]).slice(0, -"List".length) || undefined;
  return [value["items"]]
    .flat()
    .map((item) =>
      isObject(item) && !("kind" in item) ? { apiVersion: value["apiVersion"], kind, ...item } : item,
    )
    .flatMap(flattenLists);
}
