import assert from "node:assert/strict";
import { test } from "node:test";
import type { Schema } from "#kube/kinds/schema.ts";
import type { CustomResourceDefinition } from "./crd.ts";
import { schemaWarnings } from "./schema-warnings.ts";
import { validateValue } from "./validate-value.ts";

function messages(value: unknown, schema: Schema, old?: unknown): string[] {
  return validateValue(value, schema, "n", old).map(({ message }) => message.replace(/^[^:]*: [^:]*: /, ""));
}

test("numbers must be in range for their type and format, unless they are unchanged", () => {
  const int32: Schema = { type: "integer", format: "int32" };
  assert.deepEqual(messages(-(2 ** 31), int32), []);
  assert.deepEqual(messages(2 ** 31, int32), [
    "Checked value must be of type integer with format int32 in n",
  ]);
  assert.deepEqual(messages(2 ** 31, int32, 2 ** 31), []);
  assert.deepEqual(messages(1e19, { type: "integer", format: "int64" }), [
    'n in body must be of type int64: "float64"',
    "Checked value must be of type integer with format int64 in n",
  ]);
  assert.deepEqual(messages(1.5, { type: "integer" }), [
    'n in body must be of type integer: "number"',
    "Checked value must be of type integer (default format) in n",
  ]);
  assert.equal(messages(3.5e38, { type: "number", format: "float" }).length, 1);
  assert.deepEqual(messages(3.5e38, { type: "number", format: "double" }), []);
});

test("validates the k8s-long-name and k8s-short-name formats", () => {
  assert.deepEqual(messages("a.b", { type: "string", format: "k8s-long-name" }), []);
  assert.deepEqual(messages("a.b", { type: "string", format: "k8s-short-name" }), [
    'n in body must be of type k8s-short-name: "a.b"',
  ]);
});

test("warns about a newly added format that is not defined for its type, and about a set of objects", () => {
  const createCrd = (properties: Record<string, Schema>) =>
    ({ spec: { versions: [{ schema: { openAPIV3Schema: { properties } } }] } }) as CustomResourceDefinition;
  const old = {
    a: { type: "integer", format: "uint8" },
    b: { type: "string", format: "date-time" },
  } as const;
  const updated = { ...old, c: { type: "array", items: { type: "string", format: "int32" } } } as const;
  assert.deepEqual(schemaWarnings(createCrd(old)), ['unrecognized format "uint8"']);
  assert.deepEqual(schemaWarnings(createCrd(updated), createCrd(old)), ['unrecognized format "int32"']);

  const set = { type: "array", "x-kubernetes-list-type": "set", items: { type: "object" } } as const;
  const withSets = createCrd({ ...old, d: set, e: set, f: { ...set, items: { type: "string" } } });
  assert.deepEqual(schemaWarnings(withSets, createCrd(old)), [
    'x-kubernetes-list-type: set for items of type "object" is not supported by server-side apply or CEL validation rules',
  ]);
});

test("a list of type map that is only reordered counts as unchanged", () => {
  const list: Schema = { type: "array", maxItems: 1, items: { type: "object" } };
  const keyed: Schema = { ...list, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["k"] };
  const count = (inner: Schema, ...items: object[]): number =>
    messages(
      { items },
      { type: "object", minProperties: 2, properties: { items: inner } },
      { items: [{ k: 1 }, { k: 2 }] },
    ).length;
  assert.equal(count(keyed, { k: 2 }, { k: 1 }), 0);
  assert.equal(count(keyed, { k: 2 }, { k: 1, more: true }), 2);
  assert.equal(count(list, { k: 2 }, { k: 1 }), 2);
});
