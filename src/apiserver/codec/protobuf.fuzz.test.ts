/** Protobuf bodies generated from the field tables of every built-in kind, with extreme values and corruption. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { exactNumber } from "#lib/base/exact-json.ts";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { anyBytes, fuzzOptions, mutated } from "#lib/testing/fuzz.test-support.ts";
import { messageFields } from "#kube/kinds/protobuf.ts";
import type { MessageField } from "#kube/kinds/protobuf.ts";
import { schemaNames } from "#kube/kinds/schemas.ts";
import { jsonSchemaProps } from "#kube/kinds/special-definitions.ts";
import { WireWriter } from "#lib/protobuf/writer.ts";
import { decodeProtobufBody } from "./protobuf.ts";

const integer = fc.oneof(fc.nat(2), fc.integer(), fc.maxSafeInteger());
const text = fc.oneof(fc.string(), fc.constantFrom("__proto__", "constructor", "{}", '{"a":[1]}'));
const concat = (parts: Uint8Array[]) => Buffer.concat(parts);
/** Fills messages without a field table, such as times and quantities. */
const anyField = fc
  .tuple(fc.integer({ min: 1, max: 3 }), fc.constantFrom("i", "s", "y"))
  .chain(([number, type]) => valueOf(number, type, 0));

test("any message decodes to plain JSON or is a bad request", async () => {
  const names = [...schemaNames].filter((name) => messageFields(name) !== undefined);
  const input = fc
    .oneof(
      { weight: 4, arbitrary: fc.constantFrom(...names) },
      { weight: 1, arbitrary: fc.constant(jsonSchemaProps) },
    )
    .chain((name) => fc.tuple(fc.constant(name), fc.oneof(messageOf(name, 3), mutated(messageOf(name, 3)))));
  await fc.assert(
    fc.property(input, ([name, raw]) => check(name, new WireWriter().bytes(2, raw).finish())),
    fuzzOptions(2000),
  );
});

test("any envelope decodes to plain JSON or is a bad request", async () => {
  const name = "io.k8s.api.coordination.v1.Lease";
  const type = new WireWriter().string(1, "coordination.k8s.io/v1").string(2, "Lease").finish();
  const envelope = messageOf(name, 3).map((raw) => new WireWriter().bytes(1, type).bytes(2, raw).finish());
  await fc.assert(
    fc.property(fc.oneof(mutated(envelope), anyBytes), (bytes) => check(name, bytes)),
    fuzzOptions(500),
  );
});

test("recursive schemas cannot exhaust the stack", () => {
  const numbers = new Map([...messageFields(jsonSchemaProps)!].map(([number, { name }]) => [name, number]));
  for (const [name, inner] of [
    ["not"],
    ["allOf"],
    ["properties", 2],
    ["items", 1],
    ["additionalProperties", 2],
  ] as const) {
    let raw: Uint8Array = new Uint8Array();
    for (let depth = 0; depth < 3000; depth++) {
      if (inner !== undefined) raw = new WireWriter().bytes(inner, raw).finish();
      raw = new WireWriter().bytes(numbers.get(name)!, raw).finish();
    }
    assert.throws(
      () => decode(jsonSchemaProps, new WireWriter().bytes(2, raw).finish()),
      /exceeded max depth/,
    );
  }
});

function decode(name: string, envelope: Uint8Array): unknown {
  return decodeProtobufBody(concat([Buffer.from("k8s\0"), envelope]), () => name);
}

function check(name: string, envelope: Uint8Array): void {
  try {
    assertJson(decode(name, envelope));
  } catch (error) {
    if (!(error instanceof StatusError && error.code === 400)) throw error;
  }
}

function assertJson(value: unknown): void {
  if (typeof value === "string") {
    if (/^\d{4}-\d\d-\d\dT/.test(value)) assert.match(value, /:\d\d(\.\d{6})?Z$/);
  } else if (typeof value === "object" && value !== null) {
    assert.ok(Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype);
    for (const member of Object.values(value)) assertJson(member);
  } else if (typeof value === "bigint") assert.equal(exactNumber(value), value);
  else assert.ok(value === null || typeof value === "boolean" || Number.isFinite(value), "not a JSON value");
}

function messageOf(name: string, depth: number): fc.Arbitrary<Uint8Array> {
  if (depth === 0) return fc.constant(new Uint8Array());
  const fields = [...(messageFields(name) ?? [])];
  const field =
    fields.length === 0 ? anyField : fc.constantFrom(...fields).chain((each) => fieldOf(...each, depth - 1));
  return fc.array(field, { maxLength: 4 }).map(concat);
}

function fieldOf(number: number, { type, form }: MessageField, depth: number): fc.Arbitrary<Uint8Array> {
  if (form !== "map") return valueOf(number, type, depth);
  return fc
    .tuple(valueOf(1, "s", 0), valueOf(2, type, depth))
    .map((entry) => new WireWriter().bytes(number, concat(entry)).finish());
}

function valueOf(number: number, type: string, depth: number): fc.Arbitrary<Uint8Array> {
  if (type === "s") return text.map((value) => new WireWriter().string(number, value).finish());
  if (type === "d") return fc.double().map((value) => new WireWriter().double(number, value).finish());
  if (type === "i" || type === "b")
    return integer.map((value) => new WireWriter().integer(number, value).finish());
  const content: fc.Arbitrary<Uint8Array> = type === "y" ? anyBytes : messageOf(type, depth);
  return content.map((bytes) => new WireWriter().bytes(number, bytes).finish());
}
