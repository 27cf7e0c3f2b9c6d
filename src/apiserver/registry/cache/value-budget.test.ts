import assert from "node:assert/strict";
import { test } from "node:test";
import type { KeyValue } from "#lib/backend/backend.ts";
import { secret } from "#kube/kinds/core/secret.ts";
import { ObjectCodec } from "./entry.ts";
import { ResourceCache } from "./resource-cache.ts";
import { ValueBudget } from "./value-budget.ts";

const codec = new ObjectCodec(secret);
const prefix = "/registry/secrets/";

function start(limitBytes: number) {
  const budget = new ValueBudget(limitBytes);
  const cache = new ResourceCache(codec, prefix, { budget, isEvictable: () => true });
  const stored = new Map<string, KeyValue>();
  let modRevision = 0;
  const put = (name: string, sizeBytes: number, value?: Buffer): void => {
    const metadata = { name, uid: name, labels: { name } };
    value ??= codec.encode({ metadata, type: "Opaque", data: { a: "x".repeat(sizeBytes) } });
    const kv = {
      key: prefix + name,
      value,
      modRevision: ++modRevision,
      createRevision: 1,
      version: 1,
      lease: "0",
    };
    const previous = stored.get(name);
    stored.set(name, kv);
    cache.apply({ type: "put", kv, ...(previous && { previous }) });
  };
  const isResident = (name: string): boolean => cache.find(prefix + name)?.resident !== undefined;
  return { budget, cache, stored, put, isResident };
}

test("large values and a stream of writes do not evict an object that clients request", () => {
  const { budget, cache, put, isResident } = start(900_000);
  put("requested", 1000);
  put("small", 1000);
  for (let number = 0; number < 20; number++) put(`large-${number}`, 100_000);
  assert.deepEqual(["small", "large-0", "large-19"].map(isResident), [true, false, true]);
  for (let number = 0; number < 100; number++) {
    cache.findServed(`${prefix}requested`);
    put(`medium-${number % 50}`, 20_000);
    assert.ok(budget.usedBytes <= 900_000);
  }
  assert.deepEqual(["small", "requested"].map(isResident), [false, true]);
});

test("past values leave memory with the history, and all values with the cache", () => {
  const { budget, cache, put } = start(900_000);
  put("a", 1000);
  const oneValueBytes = budget.usedBytes;
  put("a", 1000);
  cache.expireHistory(2);
  assert.equal(budget.usedBytes, oneValueBytes);
  cache.close();
  assert.equal(budget.usedBytes, 0);
});

test("an evicted entry keeps its labels and fields, and a corrupt one affects only itself", () => {
  const { cache, put } = start(0);
  put("corrupt", 0, Buffer.from(`${codec.headText}"metadata":{"name":`));
  put("a", 10);
  const entry = cache.find(`${prefix}a`)!;
  assert.deepEqual(
    [entry.resident, entry.labels, entry.field("type"), entry.summary.uid],
    [undefined, { name: "a" }, "Opaque", "a"],
  );
  assert.throws(() => cache.find(`${prefix}corrupt`)?.labels, SyntaxError);
});

test("watches end if an event lacks the value that was evicted", () => {
  const { cache, stored, put } = start(0);
  put("a", 10);
  const calls: string[] = [];
  cache.watch({ onEvent: () => calls.push("event"), onBroken: () => calls.push("broken") });
  cache.subscribe(({ type }) => calls.push(type));
  cache.apply({ type: "delete", kv: { ...stored.get("a")!, modRevision: 2 } });
  assert.deepEqual(
    [calls, cache.size, cache.rangeAt(1, prefix, `${prefix}z`)],
    [["broken", "DELETED"], 0, undefined],
  );
});
