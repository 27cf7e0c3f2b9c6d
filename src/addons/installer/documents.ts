/**
 * Parses a user's manifests into objects that can be applied repeatedly. It reads what kubectl reads, except for files
 * of which kubectl would silently drop an object or replace a character.
 */
import { isUtf8 } from "node:buffer";
import { errorMessage, succeeds } from "#lib/base/errors.ts";
import { parseExactJson } from "#lib/base/exact-json.ts";
import { findUnusualSpace } from "#kube/config-file/unusual-spaces.ts";
import { isObject } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { isTextTooDeep } from "#kube/yaml/depth.ts";
import { parseYaml } from "#kube/yaml/read.ts";
import { decodeText, YamlError, yamlError } from "#kube/yaml/source.ts";

const setByServer = [
  "uid",
  "resourceVersion",
  "generation",
  "creationTimestamp",
  "managedFields",
  "selfLink",
];

/** `origin` names the input in error messages. */
export function parseManifests(bytes: Uint8Array, origin: string): KubeObject[] {
  let linesBefore = 0;
  let current = "";
  try {
    // UTF-16 starts with a byte order mark. Another encoding, such as Latin-1, is harmless in a comment.
    const hasBadBytes = !isUtf8(bytes) && (bytes[0] ?? 0) < 0xfe;
    const text = hasBadBytes ? new TextDecoder().decode(bytes) : decodeText(bytes);
    const json = splitJson(text);
    return (json ?? splitYaml(text)).flatMap((document) => {
      current = document;
      if ([/^kind:/gm, /^metadata:/gm].every((key) => (document.match(key)?.length ?? 0) > 1))
        throw new Error('missing "---" separator between two objects');
      const value = json ? parseExactJson(document) : parseYaml(Buffer.from(document)).value;
      if (hasBadBytes && JSON.stringify(value).includes("\ufffd"))
        throw yamlError(
          "the text is not UTF-8: save the file in that encoding",
          document.split("\ufffd")[0]!.split("\n").length,
        );
      const objects = flattenLists(value).map(validateObject).map(normalizeForApply);
      linesBefore += document.split("\n").length - 1;
      return objects;
    });
  } catch (cause) {
    const detail = cause instanceof YamlError ? cause.detail : undefined;
    const { line, problem } = detail ?? { line: 1, problem: errorMessage(cause) };
    const space = findUnusualSpace(current);
    const hint = space ? `; on line ${linesBefore + space.line}, ${space.message}` : "";
    throw new Error(`${origin}, line ${linesBefore + line}: ${problem}${hint}`, { cause });
  }
}

/** Returns the objects of a JSON stream, or undefined for other text. JSON has escapes that the YAML parser rejects. */
function splitJson(text: string): string[] | undefined {
  if (!/^\s*\{/.test(text) || isTextTooDeep(Buffer.from(text))) return undefined;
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

/** Splits the text into documents. The parser stops after the first document, and a skipped object would be pruned. */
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

function validateObject(value: unknown): KubeObject {
  const { apiVersion, kind, metadata } = isObject(value) ? value : ({} as JsonObject);
  if (
    typeof kind !== "string" ||
    typeof apiVersion !== "string" ||
    !/^((\w[\w.-]*)?\/)?[\w-]+$/.test(apiVersion)
  )
    throw new Error("the document is not a Kubernetes object: apiVersion or kind is missing or invalid");
  if (
    !isObject(metadata) ||
    typeof metadata["name"] !== "string" ||
    !/^(?!\.\.?$)[^/%]+$/.test(metadata["name"])
  )
    throw new Error(`metadata.name of the ${kind} is missing or invalid`);
  if (typeof (metadata["namespace"] ?? "") !== "string")
    throw new Error("metadata.namespace must be a string");
  requireStrings(metadata["labels"], "metadata.labels");
  requireStrings(metadata["annotations"], "metadata.annotations");
  return { ...(value as KubeObject), apiVersion: apiVersion.replace(/^\//, "") };
}

function requireStrings(
  map: unknown,
  path: string,
): asserts map is Record<string, string | null> | undefined {
  const entries = map ?? {};
  if (!isObject(entries) || Object.values(entries).some((each) => typeof (each ?? "") !== "string"))
    throw new Error(`${path} must be a map of strings: quote numbers and booleans`);
}

/** Removes the fields that the server or a controller populates. Otherwise, each drift correction would reset them. */
function normalizeForApply({ status: _status, ...object }: KubeObject): KubeObject {
  for (const field of setByServer) delete (object.metadata as JsonObject)[field];
  if (object.kind === "ClusterRole" && object["aggregationRule"]) delete object["rules"];
  if (object.apiVersion?.includes(".k8s.io/")) dropEmptyCaBundles(object);
  if (object.apiVersion !== "v1" || object.kind !== "Secret") return object;
  // Server-side apply never removes a key that was written as stringData.
  const { stringData, ...secret } = object;
  requireStrings(stringData, "stringData");
  const data = Object.entries(stringData ?? {}).map(([key, text]) => [
    key,
    Buffer.from(text ?? "").toString("base64"),
  ]);
  return data.length === 0
    ? secret
    : { ...secret, data: { ...(secret["data"] as object), ...Object.fromEntries(data) } };
}

/** Removes placeholders for a CA bundle that is injected later. "Cg==" is a base64-encoded newline. */
function dropEmptyCaBundles(value: unknown): void {
  if (typeof value !== "object" || value === null) return;
  if (isObject(value) && [null, "", "Cg=="].includes(value["caBundle"] as string)) delete value["caBundle"];
  Object.values(value).forEach(dropEmptyCaBundles);
}
