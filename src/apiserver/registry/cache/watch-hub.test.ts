import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { configMap } from "#kube/kinds/core/config-map.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { pageBytes } from "#lib/backend/pages.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { ObjectCodec } from "./entry.ts";
import { WatchHub } from "./watch-hub.ts";

const codec = new ObjectCodec(configMap);
const prefix = "/registry/configmaps/";
const logger = { debug() {}, info() {}, warn: assert.fail, error: assert.fail };

test("watch history is kept for at least one minute and at most two", async (context) => {
  const backend = new MemoryBackend();
  const clock = new SimulatedClock();
  const hub = new WatchHub({ backend, clock, logger });
  context.after(() => hub.close());
  const cache = hub.addCache(codec, prefix);
  await hub.start();
  const put = async (name: string): Promise<number> => {
    const value = codec.encode({ metadata: { name } });
    await backend.transact(putTransaction(prefix + name, value));
    return hub.waitForNewest();
  };
  const advanceTo = (seconds: number) => clock.runUntil(seconds * 1000, () => 0);
  const namesSince = (revision: number) => cache.since(revision)?.map(({ entry }) => entry.name);

  const start = hub.revision;
  const first = await put("first");
  await advanceTo(59);
  const second = await put("second");
  assert.deepEqual(namesSince(start), ["first", "second"]);

  await advanceTo(118);
  assert.equal(namesSince(start), undefined, "a watch from here must be replayed from the store");
  assert.deepEqual(namesSince(first), ["second"]);

  await advanceTo(179);
  assert.equal(namesSince(first), undefined);
  assert.deepEqual(namesSince(second), [], "a watch that missed nothing still resumes from the cache");
  assert.equal(cache.size, 2);

  const { timers } = clock;
  await advanceTo(600);
  assert.equal(clock.timers, timers, "an empty history needs no timer");
});

test("loading reads each value once, in bounded pages, although its revision is compacted", async (context) => {
  const backend = new MemoryBackend();
  const sizeBytes = 300_000;
  const put = (key: string) =>
    backend.transact(
      putTransaction(key, codec.encode({ metadata: { name: "a" }, data: { a: "x".repeat(sizeBytes) } })),
    );
  for (const name of "abcdefghijkl") await put(prefix + name);
  await put("/registry/example.com/widgets/a");
  const read: string[] = [];
  const range = backend.range.bind(backend);
  backend.range = async (request) => {
    const result = await range(request);
    const values = result.kvs.filter(({ value }) => value.length > 0);
    assert.ok(values.length <= Math.ceil(pageBytes / sizeBytes), `a page has ${values.length} values`);
    read.push(...values.map(({ key }) => key.slice(prefix.length)));
    if (read.length === 4 && values.length > 0) await backend.compact((await put(`${prefix}a`)).revision);
    return result;
  };
  const hub = new WatchHub({
    backend,
    clock: new SimulatedClock(),
    logger,
    cacheBytes: 3 * sizeBytes + 9000,
  });
  context.after(() => hub.close());
  const cache = hub.addCache(codec, prefix, () => true);
  await hub.start();
  assert.equal(read.join(""), "abcdaefghijkl");
  assert.deepEqual([cache.size, cache.find(`${prefix}a`)?.revision], [12, hub.revision]);
  assert.ok(hub.budget.usedBytes < 2 * sizeBytes);
  assert.ok(cache.scan("").filter(({ resident }) => resident).length <= 1);
});
