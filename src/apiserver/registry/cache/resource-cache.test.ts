import assert from "node:assert/strict";
import { test } from "node:test";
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
