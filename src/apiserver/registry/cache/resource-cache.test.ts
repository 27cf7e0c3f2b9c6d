import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { configMap } from "#kube/kinds/core/config-map.ts";
import { ObjectCodec } from "./entry.ts";
import { ResourceCache } from "./resource-cache.ts";

const codec = new ObjectCodec(configMap);
const prefix = "/registry/configmaps/";

/** Updates one object repeatedly. Returns the length of the history after each update. */
function historyLengths(sizeBytes: number, updates: number): number[] {
  const cache = new ResourceCache(codec, prefix);
  const value = codec.encode({ metadata: { name: "a" }, data: { text: "x".repeat(sizeBytes) } });
  let floor = 0;
  return Array.from({ length: updates }, (_, index) => {
    const modRevision = index + 1;
    const kv = { key: `${prefix}a`, value, modRevision, createRevision: 1, version: modRevision, lease: "0" };
    cache.apply({ type: "put", kv });
    while (cache.since(floor) === undefined) floor++;
    assert.equal(cache.since(floor)?.length, modRevision - floor, "the history has no gap");
    return modRevision - floor;
  });
}

test("the history keeps 1,024 to 2,047 events of objects of the usual size", () => {
  const lengths = historyLengths(6000, 3500).slice(1024);
  assert.deepEqual([Math.min(...lengths), Math.max(...lengths)], [1024, 2047]);
});

test("the history keeps 4 to 8 MiB of large objects", () => {
  const lengths = historyLengths(1_000_000, 40).slice(10);
  assert.deepEqual([Math.min(...lengths), Math.max(...lengths)], [4, 8]);
});

test("a range at an earlier revision is the range that the cache had then", async () => {
  const name = fc.constantFrom("a/1", "a/2", "b/1", "b/2", "c/1");
  const changes = fc.array(fc.tuple(fc.constantFrom("put", "delete"), name), { maxLength: 30 });
  await fc.assert(
    fc.property(changes, name, name, (list, first, last) => {
      const cache = new ResourceCache(codec, prefix);
      const [start, end] = [prefix + first, prefix + last];
      const value = codec.encode({ metadata: { name: "a" } });
      const seen = list.map(([type, key], index) => {
        const modRevision = index + 1;
        cache.apply({
          type,
          kv: { key: prefix + key, value, modRevision, createRevision: 1, version: 1, lease: "0" },
        });
        return cache.list("").filter((each) => each.key >= start && each.key < end);
      });
      for (const [index, entries] of seen.entries())
        assert.deepEqual(cache.rangeAt(index + 1, start, end), entries);
      cache.expireHistory(list.length);
      if (cache.lastChange > 0) assert.equal(cache.rangeAt(cache.lastChange - 1, start, end), undefined);
    }),
  );
});
