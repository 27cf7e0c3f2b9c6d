import assert from "node:assert/strict";
import { test } from "node:test";
import { ExpiringMap } from "./expiring-map.ts";

test("the size follows the rate of new keys, however long they keep coming", () => {
  const map = new ExpiringMap<number>(4096, (setMs) => setMs + 100);
  for (let nowMs = 0; nowMs < 3000; nowMs++) {
    assert.equal(map.get(`key-${nowMs}`, nowMs), undefined);
    map.set(`key-${nowMs}`, nowMs);
    assert.equal(map.size, Math.min(nowMs + 1, 101));
  }
});

test("an expired entry is not returned, even if an older entry is still needed", () => {
  const map = new ExpiringMap<number>(10, (expiresMs) => expiresMs);
  map.set("long", 100);
  map.set("short", 10);
  assert.deepEqual([map.get("short", 10), map.get("short", 11), map.get("long", 11)], [10, undefined, 100]);
});

test("a full map evicts the least recently set entry", () => {
  const map = new ExpiringMap<string>(2, () => Infinity);
  for (const key of ["a", "b", "a", "c"]) map.set(key, key);
  assert.deepEqual([map.get("a", 0), map.get("b", 0), map.get("c", 0)], ["a", undefined, "c"]);
});
