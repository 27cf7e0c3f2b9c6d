import assert from "node:assert/strict";
import { test } from "node:test";
import { decode, encode } from "dns-packet";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { fuzzOptions, mutated } from "#lib/testing/fuzz.test-support.ts";
import { optRecord, readQuery } from "./message.ts";
import type { Query } from "./message.ts";
import { readAnyBody, readTypicalBody } from "./query-body.ts";

const longest = [63, 63, 63, 61].map((length) => "x".repeat(length)).join(".");
const queries = ["Web.shop.svc.cluster.local", "a", longest].flatMap((name) =>
  [[], [optRecord(true)], [optRecord(false)]].map((additionals) =>
    encode({ questions: [{ type: name === "a" ? "AAAA" : "A", name }], additionals }),
  ),
);

test("the fast path decodes a typical query like the library", () => {
  for (const query of queries) assert.deepEqual(readTypicalBody(query), readAnyBody(query));
});

test("the fast path decodes a mutated or truncated query like the library, or declines it", async () => {
  const change = fc.tuple(fc.nat(), fc.nat(255));
  await fc.assert(
    fc.property(
      fc.constantFrom(...queries),
      fc.array(change, { maxLength: 2 }),
      fc.nat(3),
      (query, changes, cut) => {
        const bytes = Buffer.from(query.subarray(0, query.length - (cut === 3 ? changes.length * 3 : 0)));
        for (const [at, byte] of changes) bytes[at % bytes.length] = byte;
        const fastResult = readTypicalBody(bytes);
        if (fastResult !== undefined) assert.deepEqual(fastResult, readAnyBody(bytes));
      },
    ),
    { numRuns: 2000 },
  );
});

test("the records of a query are skipped, so that compressed names cannot multiply its cost", () => {
  // Each record's name points to the previous one, and its data would be an invalid SOA.
  const [query] = queries;
  const withRecords = (count: number): Buffer => {
    const records = Array.from({ length: count }, (_, at) => {
      const pointer = 0xc000 + (at === 0 ? 12 : query!.length + 12 * (at - 1));
      return Buffer.of(pointer >> 8, pointer & 255, 0, 6, 0, 1, 0, 0, 0, 0, 0, 0);
    });
    const bytes = Buffer.concat([query!, ...records]);
    bytes.writeUInt16BE(count, 8);
    return bytes;
  };
  assert.deepEqual(readAnyBody(withRecords(1000)), readAnyBody(query!));
  assert.equal(readAnyBody(withRecords(1000).subarray(0, -1)), "FORMERR");
});

test("a query is routed by the name that an upstream server will read", async () => {
  const check = (bytes: Buffer): void => {
    const query = readQuery(bytes);
    if (query === undefined || "rejectWith" in query) return;
    const header = encode({ id: 0x0161, questions: [query.question] }).subarray(0, 12);
    assert.deepEqual(decode(Buffer.concat([header, query.questionBytes])).questions, [query.question]);
  };
  // The name is a pointer to the ID, which the forwarder replaces.
  check(Buffer.of(1, 0x62, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0xc0, 0, 0, 1, 0, 1));
  await fc.assert(fc.property(mutated(fc.constantFrom(...queries)), check), fuzzOptions(2000));
});

test("a query that waits for its answer does not retain the bytes that arrived with it", () => {
  const query = readQuery(Buffer.concat([queries[0]!, Buffer.alloc(60_000)])) as Query;
  assert.equal(query.questionBytes.buffer.byteLength, query.questionBytes.length);
});
