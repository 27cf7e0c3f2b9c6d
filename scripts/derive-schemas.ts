/**
 * Generates the files in src/kube/kinds/schema for Trivet's Kubernetes version:
 * - definitions.json from OpenAPI v3, without descriptions and with properties in Go field order. The source is the
 *   document that `--openapi` names, or else the recorded documents.
 *   An `allOf` with a single reference becomes a plain `$ref` next to its default.
 * - protobuf.json and go-types.json from the Go types in binaries built with that version of `k8s.io/api`.
 *
 * Usage: node scripts/derive-schemas.ts [--openapi FILE] BINARY...
 * Each type is taken from the first binary that contains it.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { listRecordings, readRecording } from "#lib/testing/golden.test-support.ts";
import { readStructs } from "./go-types/go-binary.ts";
import { definitionName, factsOf, jsonFields, messageOf, stringsMessage } from "./go-types/go-facts.ts";

type Json = Record<string, unknown>;

const { values, positionals: binaries } = parseArgs({
  options: { openapi: { type: "string" } },
  allowPositionals: true,
});
const documents =
  values.openapi === undefined
    ? listRecordings("facts/openapi-v3/").map(readRecording)
    : [readFileSync(values.openapi, "utf8")];

const structs = new Map(
  binaries
    .toReversed()
    .flatMap((binary) => [...readStructs(binary, "k8s.io/")])
    .map(([name, fields]) => [definitionName(name), fields]),
);

const definitions = new Map<string, Json>();
for (const text of documents) {
  const document = JSON.parse(text) as {
    components?: { schemas?: Record<string, Json> };
  };
  for (const [name, schema] of Object.entries(document.components?.schemas ?? {}))
    definitions.set(name, withKindsOf(definitions.get(name), inGoOrder(name, flatten(schema) as Json)));
}

/** These types are sent as protobuf, but are missing from kube-apiserver's OpenAPI. */
const undocumented = /metrics\.v1(beta1)?\.(Node|Pod)MetricsList$|meta\.v1\.PartialObjectMetadataList$/;
const messages = new Map([[stringsMessage, "1 items *s"]]);
for (const name of structs.keys()) if (definitions.has(name) || undocumented.test(name)) addMessage(name);

const facts = [...messages.keys()].map((name) => [name, factsOf(structs, name)] as const);
write("definitions.json", definitions);
write("protobuf.json", messages);
write("go-types.json", new Map(facts.filter(([, each]) => Object.keys(each).length > 0)));

/** Each document lists a shared type, such as DeleteOptions, under its own group version only, so the lists are merged. */
function withKindsOf(earlier: Json | undefined, schema: Json): Json {
  const key = "x-kubernetes-group-version-kind";
  const kinds = [earlier?.[key] ?? [], schema[key] ?? []].flat();
  const distinct = new Map(kinds.map((kind) => [JSON.stringify(kind), kind]));
  return distinct.size === 0 ? schema : { ...schema, [key]: [...distinct.values()] };
}

/** Adds the message and every message that it references. */
function addMessage(name: string): void {
  if (messages.has(name)) return;
  const message = messageOf(structs.get(name) ?? []);
  messages.set(name, message);
  for (const [inner] of message.matchAll(/io\.k8s\.[\w.-]+/g)) addMessage(inner);
}

/** Writes one line per entry, so that diffs between Kubernetes versions are readable. */
function write(file: string, entries: ReadonlyMap<string, unknown>): void {
  const lines = [...entries.keys()].sort().map((name) => `"${name}":${JSON.stringify(entries.get(name))}`);
  writeFileSync(join(import.meta.dirname, "../src/kube/kinds/schema", file), `{\n${lines.join(",\n")}\n}\n`);
  console.log(`${file}: ${lines.length} entries`);
}

function inGoOrder(name: string, schema: Json): Json {
  const properties = schema["properties"] as Json | undefined;
  if (properties === undefined) return schema;
  const order = jsonFields(structs, name).map(([field]) => field);
  const unknown = Object.keys(properties).find((field) => !order.includes(field));
  if (unknown !== undefined)
    throw new Error(`Go field ${name}.${unknown} not found: list a binary of this Kubernetes version first`);
  return { ...schema, properties: Object.fromEntries(order.map((field) => [field, properties[field]])) };
}

function flatten(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(flatten);
  if (typeof value !== "object" || value === null) return value;
  const result: Json = {};
  for (const [key, each] of Object.entries(value)) {
    // Drop only description strings: a property may itself be named "description".
    if (key === "description" && typeof each === "string") continue;
    if (key === "allOf" && Array.isArray(each) && each.length === 1) Object.assign(result, flatten(each[0]));
    else result[key] = flatten(each);
  }
  return result;
}
