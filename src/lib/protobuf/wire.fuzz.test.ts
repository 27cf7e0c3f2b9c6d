/** Compares the reader with a plain BigInt implementation on generated input. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { anyBytes, fuzzOptions, mutated } from "#lib/testing/fuzz.test-support.ts";
import { ProtobufError, readFields, WireReader, wireTypes } from "./reader.ts";
import type { WireField } from "./reader.ts";
import { Proto3Writer } from "./writer.ts";

const number = fc.oneof(fc.integer({ min: 1, max: 20 }), fc.integer({ min: 1, max: 2 ** 29 - 1 }));
const message = fc
  .array(fc.tuple(number, fc.oneof(fc.bigInt(0n, 2n ** 64n - 1n), anyBytes)), { maxLength: 5 })
  .map((fields) => {
    const out = new Proto3Writer(16);
    for (const [field, value] of fields)
      if (typeof value === "bigint") out.decimal(field, String(value));
      else out.bytes(field, value);
    return out.finish();
  });

test("the reader accepts the same messages as the reference, and reads the same values", async () => {
  await fc.assert(
    fc.property(fc.oneof(mutated(message), anyBytes), anyBytes, (bytes, around) => {
      // The surrounding bytes expose a read beyond the bounds of a nested message.
      const reader = new WireReader(
        Buffer.concat([around, bytes, around]),
        around.length,
        around.length + bytes.length,
      );
      const fields = referenceFields(bytes);
      if (fields === undefined) {
        assert.throws(() => {
          while (reader.next()) reader.skip();
        }, ProtobufError);
        return;
      }
      assert.deepEqual([...readFields(bytes)], fields);
      for (const field of fields) {
        assert.ok(reader.next());
        assert.equal(reader.field, field.number);
        if (field.wireType === wireTypes.varint) assert.equal(reader.unsignedDecimal(), String(field.value));
        else if (field.wireType === wireTypes.delimited) assert.deepEqual(reader.bytes(), field.bytes);
        else reader.skip();
      }
      assert.equal(reader.next(), false);
    }),
    fuzzOptions(3000),
  );
});

test("a message written in place equals an embedded one at each size of the length prefix", () => {
  for (const size of [0, 127, 128, 16_383, 16_384, 2 ** 21 - 1, 2 ** 21]) {
    const content = Buffer.alloc(size, "abc");
    const nested = new Proto3Writer().message(1, (out) => out.raw(content));
    assert.ok(nested.finish().equals(new Proto3Writer().bytes(1, content).finish()));
  }
});

/** Returns undefined for an invalid message. */
function referenceFields(input: Buffer): WireField[] | undefined {
  let at = 0;
  function take(count: number): Buffer {
    if (at + count > input.length) throw new RangeError("truncated");
    return input.subarray(at, (at += count));
  }
  function varint(shift = 0n): bigint {
    if (shift === 70n) throw new RangeError("overflow");
    const byte = BigInt(take(1)[0]!);
    return BigInt.asUintN(64, ((byte & 127n) << shift) | (byte < 128n ? 0n : varint(shift + 7n)));
  }
  const fields: WireField[] = [];
  try {
    while (at < input.length) {
      const tag = Number(varint());
      if (tag < 8 || tag >= 2 ** 32) return undefined;
      const field: WireField = { number: tag >>> 3, wireType: tag % 8, bytes: Buffer.alloc(0), value: 0n };
      if (field.wireType === 0) field.value = varint();
      else if (field.wireType === 1) field.value = take(8).readBigUInt64LE();
      else if (field.wireType === 2) field.bytes = take(Number(varint()));
      else if (field.wireType === 5) field.value = BigInt(take(4).readUInt32LE());
      else return undefined;
      fields.push(field);
    }
    return fields;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}
