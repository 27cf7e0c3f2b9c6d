/** Converts between manifests and YAML with the API server's reader and writer, and finds mistakes in a manifest. Pure. */
import { errorMessage } from "#lib/base/errors.ts";
import { isObject } from "#lib/base/json.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { YamlNode } from "#kube/yaml/document.ts";
import { parseFirstDocument } from "#kube/yaml/document.ts";
import { objectsOf, splitDocuments } from "#kube/yaml/documents.ts";
import { resolveScalar } from "#kube/yaml/resolve.ts";
import { Source, YamlError } from "#kube/yaml/source.ts";
import { Tokens } from "#kube/yaml/tokens.ts";
import { toYaml as write } from "#kube/yaml/write.ts";
import { texts } from "../texts.ts";
import type { Schema, Schemas } from "./schema.ts";

export interface Diagnostic {
  /** Zero-based. */
  line: number;
  /** The part of the line to mark. If it is empty or not found, the whole line is marked. */
  text: string;
  message: string;
}

interface ParsedDocument {
  firstLine: number;
  objects: unknown[];
  /** Undefined for JSON, and after a syntax error. */
  root?: YamlNode;
  /** The lines are relative to `firstLine`. */
  errors: Diagnostic[];
}

/** The type and the metadata come first. The writer sorts all other keys. */
export function toYaml({ apiVersion, kind, metadata, ...rest }: KubeObject): string {
  return Object.entries({ apiVersion, kind, metadata, ...rest })
    .flatMap(([key, value]) => (value === undefined ? [] : write({ [key]: value })))
    .join("");
}

/** Returns the objects of all documents, with Lists flattened. Throws on the first error. */
export function fromYaml(text: string): KubeObject[] {
  const values = readDocuments(text).flatMap(({ firstLine, objects, errors: [error] }) => {
    if (error !== undefined) throw new Error(texts.editor.atLine(firstLine + error.line + 1, error.message));
    return objects;
  });
  if (values.length === 0 || !values.every(isKubeObject)) throw new Error(texts.editor.notAnObject);
  return values;
}

/** Reports syntax errors, duplicate keys, unknown fields and values of the wrong type. */
export async function lintManifest(
  text: string,
  schemasOf: (apiVersion: string) => Promise<Schemas | undefined>,
): Promise<Diagnostic[]> {
  const diagnostics: Diagnostic[] = [];
  for (const { firstLine, root, errors } of readDocuments(text)) {
    const fields = new Map((root ? entriesOf(root) : []).map(([key, value]) => [key.text, value.text]));
    const schemas = await schemasOf(fields.get("apiVersion") ?? "");
    const schema = schemas?.at(fields.get("kind") ?? "", []);
    const misfits = schemas && schema && root ? checkAgainstSchema(schemas, schema, root) : [];
    for (const each of [...errors, ...misfits]) diagnostics.push({ ...each, line: firstLine + each.line });
  }
  return diagnostics;
}

function readDocuments(text: string): ParsedDocument[] {
  let nextLine = 0;
  return splitDocuments(text).map((document) => {
    const firstLine = nextLine;
    nextLine += document.text.split("\n").length - 1;
    try {
      const objects = objectsOf(document);
      if (document.isJson) return { firstLine, objects, errors: [] };
      const root = parseFirstDocument(new Tokens(new Source(document.text)));
      return { firstLine, objects, root, errors: [...duplicateKeys(root)] };
    } catch (error) {
      if (!(error instanceof YamlError)) throw error;
      const { line, problem } = error.detail ?? { line: 1, problem: errorMessage(error) };
      return { firstLine, objects: [], errors: [{ line: line - 1, text: "", message: problem }] };
    }
  });
}

function isKubeObject(value: unknown): value is KubeObject {
  const { apiVersion, kind, metadata } = isObject(value) ? value : {};
  return typeof apiVersion === "string" && typeof kind === "string" && isObject(metadata);
}

/** The reader keeps only the last of such keys, so a missing "---" would drop an object. A merged key may be overridden. */
function* duplicateKeys(node: YamlNode): Generator<Diagnostic> {
  const seen = new Set<string>();
  for (const [{ line, text }] of entriesOf(node)) {
    if (seen.has(text)) yield { line, text, message: texts.editor.duplicateKey(text) };
    seen.add(text);
  }
  if (node.type !== "alias") for (const child of node.children) yield* duplicateKeys(child);
}

function* checkAgainstSchema(schemas: Schemas, schema: Schema, node: YamlNode): Generator<Diagnostic> {
  const actualType = schemaTypeOf(node);
  const expectedType = schema.type === "integer" ? "number" : schema.type;
  const isIntOrString = schema.format === "int-or-string" && actualType === "number";
  if (actualType && expectedType && actualType !== expectedType && !isIntOrString)
    return yield { line: node.line, text: node.text, message: texts.editor.wrongType(schema.type!) };
  if (node.type === "sequence" && schema.items)
    for (const item of node.children) yield* checkAgainstSchema(schemas, schemas.resolve(schema.items), item);
  const isClosed =
    schema.properties && !schema.additionalProperties && !schema["x-kubernetes-preserve-unknown-fields"];
  for (const [{ line, text }, value] of entriesOf(node)) {
    const field = schemas.field(schema, text);
    if (field !== undefined) yield* checkAgainstSchema(schemas, field, value);
    else if (isClosed) yield { line, text, message: texts.editor.unknownField(text) };
  }
}

/** Returns undefined for null and for an alias. */
function schemaTypeOf(node: YamlNode): string | undefined {
  if (node.type === "alias") return undefined;
  if (node.type === "mapping") return "object";
  if (node.type === "sequence") return "array";
  const value = resolveScalar(node);
  return value === null ? undefined : typeof value === "bigint" ? "number" : typeof value;
}

/** Returns the keys and values of a mapping, except merge keys and aliases. */
function entriesOf({ type, children }: YamlNode): [YamlNode, YamlNode][] {
  if (type !== "mapping") return [];
  return children.flatMap((key, index): [YamlNode, YamlNode][] =>
    index % 2 === 1 || key.type === "alias" || key.text === "<<" ? [] : [[key, children[index + 1]!]],
  );
}
