import assert from "node:assert/strict";
import { test } from "node:test";
import { Entry } from "#apiserver/registry/cache/entry.ts";
import type { ObjectCodec } from "#apiserver/registry/cache/entry.ts";
import { residentOf } from "#apiserver/registry/cache/evictable-entry.ts";
import type { LoadEntries } from "#apiserver/registry/versions.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import { listBody, StreamedList } from "./list-body.ts";

const resource = { custom: false, conversion: undefined } as Resource;
const head = (revision: number): string => `{"metadata":{"resourceVersion":"${revision}"},"items":[`;
const load: LoadEntries = async (batch) => batch.map(residentOf);

function entries(count: number, sizeBytes: number) {
  const all = Array.from({ length: count }, (_, index) => {
    const item = Buffer.from(JSON.stringify({ index, filler: "x".repeat(sizeBytes) }));
    return new Entry({} as ObjectCodec, { key: "", namespace: "", name: "" }, item, 1);
  });
  return { entries: all, load };
}

async function next(body: AsyncIterator<Uint8Array>, count: number): Promise<Uint8Array[]> {
  const chunks: Uint8Array[] = [];
  while (chunks.length < count) {
    const { done, value } = await body.next();
    if (done === true) break;
    chunks.push(value);
  }
  return chunks;
}

const parse = (chunks: readonly Uint8Array[]): { metadata: object; items: { index: number }[] } =>
  JSON.parse(Buffer.concat(chunks).toString()) as ReturnType<typeof parse>;

test("short and empty lists are a single buffer", () => {
  for (const count of [0, 1, 3]) {
    const body = listBody(head(7), resource, entries(count, 10));
    assert.ok(Buffer.isBuffer(body));
    assert.equal(parse([body]).items.length, count);
  }
});

test("concurrent readers of a long list share the item chunks but have separate list metadata", async () => {
  const all = entries(3000, 1000);
  const [first, second] = [listBody(head(7), resource, all), listBody(head(8), resource, all)];
  assert.ok(first instanceof StreamedList && second instanceof StreamedList);
  const [ahead, behind] = [first[Symbol.asyncIterator](), second[Symbol.asyncIterator]()];
  const early = await next(ahead, 3);
  const slow = await next(behind, 2);
  assert.equal(slow[1], early[1], "readers must share the buffer");
  const [left, right] = [
    [...early, ...(await next(ahead, Infinity))],
    [...slow, ...(await next(behind, Infinity))],
  ];
  const indexes = all.entries.map((_, index) => index);
  assert.deepEqual(
    parse(left).items.map(({ index }) => index),
    indexes,
  );
  assert.deepEqual(
    [parse(left).metadata, parse(right).metadata],
    [{ resourceVersion: "7" }, { resourceVersion: "8" }],
  );
  assert.deepEqual(parse(right).items, parse(left).items);
});
