/** Tests the quota and the history's budget on replicas with simulated disks and memory. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { isQuotaError } from "#lib/backend/transaction.ts";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { MemoryStateDirectory } from "#datastore/store/state-directory.ts";
import type { Store } from "#datastore/store/store.ts";
import { addUsage } from "#datastore/store/usage.ts";
import { ManualWorld } from "../manual-world.test-support.ts";
import type { HostCapacity } from "../types.ts";
import { assessQuota, quotaWarnings } from "./limits.ts";

const mebibyte = 2 ** 20;
const large: HostCapacity = { diskBytes: 2 ** 37, freeBytes: 2 ** 36, memoryBytes: 2 ** 33 };

/** A member without a capacity is like one of the previous release. The test may change the capacities. */
async function startCluster(...capacities: (HostCapacity | undefined)[]) {
  const configs = capacities.map((capacity) => ({ measureHost: () => capacity && { ...capacity } }));
  const world = new ManualWorld(6, { config: { memberId: "", ...configs[0] }, targets: { standbys: 0 } });
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  for (const config of configs.slice(1, 3)) await world.join({}, config);
  await world.until(
    () =>
      world.roles().startsWith(
        capacities
          .slice(0, 3)
          .map(() => "voter")
          .join(" "),
      ),
    "the voters",
  );
  for (const config of configs.slice(3)) await world.join({}, config);
  await world.run(1500);
  const put = (at: number, key: string, sizeBytes: number, obeysQuota = true) =>
    world.during(
      world.node(at).backend.transact({ ...putTransaction(key, new Uint8Array(sizeBytes)), obeysQuota }),
    );
  const remove = (at: number, key: string) =>
    world.during(
      world
        .node(at)
        .backend.transact({ compare: [], success: [{ type: "delete", key }], failure: [], obeysQuota: true }),
    );
  return {
    world,
    put,
    remove,
    warnings: (at: number) => quotaWarnings(world.node(at).status().quota).join("\n"),
  };
}

test("past the smallest member's quota, only writes that add data are refused, until data is deleted", async () => {
  const { world, put, remove, warnings } = await startCluster(large, undefined, {
    ...large,
    diskBytes: 400_000,
  });
  await put(0, "/a", 70_000);
  assert.equal(warnings(0), "");
  await put(1, "/b", 20_000);
  assert.match(
    warnings(1),
    /at 90% .* will be refused at 100%; delete objects, or give node n2 a larger disk$/,
  );
  await put(2, "/c", 20_000);
  for (const at of [0, 1, 2]) {
    await assert.rejects(put(at, "/new", 1), isQuotaError);
    await assert.rejects(put(at, "/a", 70_001), /database space exceeded: .* 110% of its quota/);
    await put(at, "/a", 70_000);
    await put(at, `/own-${at}`, 1, false);
  }
  assert.match(warnings(0), /are refused/);

  // The member must be able to return, so its limit outlasts the leader that it has reported to.
  world.kill(2);
  await world.during(world.node(0).admin("transferLeadership"));
  await world.run(2000);
  await assert.rejects(put(1, "/new", 1), isQuotaError);
  await remove(0, "/a");
  await put(0, "/new", 1);
  await world.run(500);
  assert.deepEqual(world.node(0).replica.store.position, world.node(1).replica.store.position);
});

test("concurrent writes exceed the quota by one write at most", async () => {
  const { world } = await startCluster({ ...large, diskBytes: 400_000 });
  const write = (_: unknown, at: number) =>
    world.node(0).backend.transact({ ...putTransaction(`/${at}`, new Uint8Array(30_000)), obeysQuota: true });
  const results = await world.during(Promise.allSettled(Array.from({ length: 20 }, write)));
  assert.equal(results.filter(({ status }) => status === "fulfilled").length, 4);
});

test("a spare's writes obey the quota too", async () => {
  const small = { ...large, diskBytes: 4000 };
  const { world, put, warnings } = await startCluster(large, large, large, small);
  assert.equal(world.roles(), "voter voter voter spare");
  await put(3, "/a", 2000);
  await assert.rejects(put(3, "/b", 1), isQuotaError);
  await put(3, "/own", 1, false);
  await world.until(() => /are refused/.test(warnings(3)), "the warning");
});

test("1 GiB of memory allows 1 GB of Secrets or custom resources, but not of pods or tiny objects", () => {
  const capacity = { ...large, memoryBytes: 900 * mebibyte };
  const fits = (prefix: string, sizeBytes: number): boolean => {
    const one = { dataBytes: 0, memoryBytes: 0 };
    addUsage(one, `/registry/${prefix}/shop/name`, sizeBytes, 1);
    const count = 1e9 / sizeBytes;
    const usage = { dataBytes: one.dataBytes * count, memoryBytes: one.memoryBytes * count };
    const members = [{ name: "n", role: "voter" as const, online: true, witness: false, capacity }];
    return quotaWarnings(assessQuota(members, usage)).length === 0;
  };
  for (const prefix of ["secrets", "configmaps", "example.com/widgets"])
    assert.deepEqual(
      [fits(prefix, 1e6), fits(prefix, 20_000), fits(prefix, 500)],
      [true, true, false],
      prefix,
    );
  for (const prefix of [
    "pods",
    "storage.trivet.dev/volumes",
    "apiextensions.k8s.io/customresourcedefinitions",
  ])
    assert.equal(fits(prefix, 1e6), false, prefix);
});

test("the last space of a quorum's disks is kept for deletions, but one full disk refuses nothing", async () => {
  const capacities = [{ ...large }, { ...large }, { ...large }];
  const { world, put, remove, warnings } = await startCluster(...capacities);
  capacities[1]!.freeBytes = mebibyte;
  await world.run(1500);
  await put(0, "/a", 100);
  capacities[2]!.freeBytes = mebibyte;
  await world.run(1500);
  await assert.rejects(put(0, "/a", 100), /disk is full/);
  assert.match(warnings(1), /accepts only deletions/);
  await put(0, "/own", 100, false);
  await remove(0, "/a");
  capacities[2]!.freeBytes = large.freeBytes;
  await world.run(1500);
  await put(1, "/a", 100);
});

test("history beyond its budget is compacted early", async () => {
  const { world, put } = await startCluster({ ...large, freeBytes: 40 * mebibyte });
  const { store } = world.node(0).replica;
  for (let count = 0; count < 60; count++) await put(0, "/busy", 100_000);
  await world.run(3000);
  assert.ok(store.compactRevision <= 1, "the latest seconds stay");
  await world.run(10_000);
  assert.ok(store.historyBytes > 2 * mebibyte && store.historyBytes <= 4 * mebibyte, `${store.historyBytes}`);
});

test("on a nearly full disk, a compaction frees its value files without further writes", async () => {
  const { world, put } = await startCluster({ ...large, freeBytes: 40 * mebibyte });
  const { replica } = world.node(0);
  for (let count = 0; count < 30; count++) await put(0, "/busy", 3000);
  const sizeBytes = replica.store.databaseBytes;
  await world.during(replica.compact(replica.store.revision));
  await world.until(() => replica.store.databaseBytes < sizeBytes - 60_000, "free space", 5000);
});

test("the pages that deletions have freed in the database count as free space, and are used", async () => {
  const capacity = { ...large };
  const { world, put, remove } = await startCluster(capacity);
  const { replica } = world.node(0);
  for (let count = 0; count < 3; count++) await put(0, "/inline", mebibyte);
  capacity.freeBytes = 31 * mebibyte;
  await world.run(1000);
  await assert.rejects(put(0, "/a", 3000), /disk is full/);
  await remove(0, "/inline");
  await world.during(replica.compact(replica.store.revision));
  await world.run(1500);
  const { databaseBytes } = replica.store;
  await put(0, "/a", 3000);
  assert.equal(replica.store.databaseBytes, databaseBytes);
});

test("the measured sizes equal those of a reopened store, after any writes, compactions and rollbacks", () => {
  const step = fc.record({
    action: fc.constantFrom("put", "put", "put", "delete", "compact", "fail"),
    key: fc.constantFrom("/registry/pods/a", "/registry/secrets/a", "\0\u00e9"),
    sizeBytes: fc.constantFrom(0, 10, 3000),
  });
  const sizesOf = ({ usage, storedBytes }: Store) => ({ usage, storedBytes });
  const property = fc.property(fc.array(step, { minLength: 10 }), (steps) => {
    const state = new MemoryStateDirectory();
    const store = state.open();
    for (const { action, key, sizeBytes } of steps) {
      const transaction = putTransaction(key, new Uint8Array(sizeBytes));
      if (action === "delete") transaction.success = [{ type: "delete", key }];
      const command =
        action === "compact"
          ? ({ type: "compact", revision: store.revision } as const)
          : ({ type: "transact", transaction } as const);
      const apply = () => store.apply(store.position.index + 1, 1, { ...command, timeMs: 0 });
      if (action === "fail") assert.throws(() => store.batch(() => (apply(), assert.fail())));
      else store.batch(apply);
      store.compactStep(2);
    }
    store.commit();
    assert.deepEqual(sizesOf(store), sizesOf(state.open()));
  });
  fc.assert(property, { numRuns: 30 });
});
