/**
 * Tests that the scrubber finds corruption in unread data, and that the repair depends on the other members' health.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { FatalError } from "#lib/base/errors.ts";
import { testLogger } from "../cluster.test-support.ts";
import { DiscardLimiter, CorruptionHandler } from "./corruption-handler.ts";
import { ManualWorld } from "../manual-world.test-support.ts";
import { Scrubber } from "./scrubber.ts";
import type { RoleMember } from "../roles/role-view.ts";

const put = (key: string, bytes = 10) => putTransaction(key, new Uint8Array(bytes).fill(1));
const corruptionSql = "UPDATE history SET value = x'00', place = NULL WHERE key = '/victim'";

async function startCluster(roles: string): Promise<ManualWorld> {
  const world = new ManualWorld(7);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  for (let at = 1; at < roles.split(" ").length; at++) await world.join();
  await world.until(() => world.roles() === roles, roles);
  for (const key of ["/a", "/victim", "/z"]) await world.during(world.node(0).backend.transact(put(key)));
  await world.run(1000);
  // Commit, so that the row to corrupt is on disk.
  for (const at of world.hosts.keys()) world.node(at).replica.store.commit();
  return world;
}

/** Corrupts a row while the replica is stopped. The restart starts a scrub that would otherwise be a day away. */
function corruptRow(world: ManualWorld, at: number): void {
  world.kill(at);
  world.hosts[at]?.state.corrupt(corruptionSql);
  world.start(at);
}

async function countKey(world: ManualWorld, at: number, key: string): Promise<number> {
  return (await world.during(world.node(at).backend.range({ key, serializable: true }))).count;
}

const isCorrupt = (error: Error | undefined) => error instanceof FatalError && error.kind === "corrupt";

test("a member of three discards its corrupt store even if no client reads the row", async () => {
  const world = await startCluster("voter voter voter");
  corruptRow(world, 1);
  await world.until(() => world.node(1).replica.stopped, "the corrupt replica to stop");
  assert.ok(isCorrupt(world.hosts[1]?.fatal[0]));
  assert.equal(await countKey(world, 0, "/victim"), 1);
});

test("a corrupt member keeps running while the quorum depends on it, and reads the row from another member", async () => {
  const world = await startCluster("voter voter voter");
  world.kill(2);
  corruptRow(world, 1);
  await world.run(60_000);
  assert.ok(world.node(1).replica.scrubber.progress.corrupt > 0);
  assert.deepEqual(world.hosts[1]?.fatal, []);
  await world.during(world.node(1).backend.transact(put("/b")));
  assert.equal(await countKey(world, 1, "/a"), 1);
  assert.equal(await countKey(world, 1, "/victim"), 1);
  world.isolated.add(0);
  await assert.rejects(countKey(world, 1, "/victim"), {
    reason: "ServiceUnavailable",
    message: /is corrupt/,
  });
  world.isolated.delete(0);
  world.start(2);
  await world.until(() => world.node(1).replica.stopped, "the corrupt replica to stop", 180_000);
  assert.ok(isCorrupt(world.hosts[1]?.fatal[0]));
  assert.equal(await countKey(world, 2, "/victim"), 1);
});

test("two members with the same corrupt row both serve it from the third", async () => {
  const world = await startCluster("voter voter voter");
  for (const at of [0, 1]) corruptRow(world, at);
  await world.until(() => world.leader() >= 0, "a leader");
  const read = (at: number) =>
    world.during(world.node(at).backend.range({ key: "/", end: "0", paged: true }));
  const intact = await read(2);
  assert.equal(intact.count, 3);
  for (const at of [0, 1]) assert.deepEqual(await read(at), intact);
});

test("the only voter hands over to its standby before it discards its corrupt store", async () => {
  const world = await startCluster("voter standby");
  corruptRow(world, 0);
  await world.until(() => world.node(0).replica.stopped, "the corrupt replica to stop");
  assert.ok(isCorrupt(world.hosts[0]?.fatal[0]));
  await world.until(() => world.leader() === 1, "the other's leadership");
  assert.equal(await countKey(world, 1, "/victim"), 1);
  await world.during(world.node(1).backend.transact(put("/b")));
});

test("a single node serves all but the corrupt row, and a watch that reaches the row fails", async () => {
  const world = await startCluster("voter");
  corruptRow(world, 0);
  await world.run(30_000);
  const { scrubber, store } = world.node(0).replica;
  assert.deepEqual(world.hosts[0]?.fatal, []);
  assert.equal(scrubber.progress.corrupt, 1);
  assert.equal(scrubber.progress.passes, 1);
  let ended: Error | undefined;
  const watched: string[] = [];
  world.node(0).backend.watch(
    { key: "/", end: "0", fromRevision: 2 },
    {
      onEvents: (events) => watched.push(...events.map(({ kv }) => kv.key)),
      onEnd: (error) => (ended = error),
    },
  );
  await world.until(() => ended !== undefined, "the end of the watch");
  assert.match(String(ended), /the datastore is corrupt/);
  await world.during(world.node(0).backend.transact(put("/b")));
  assert.equal(await countKey(world, 0, "/b"), 1);
  assert.equal(store.revision, 5);
  await world.run(3_700_000);
  assert.equal(scrubber.progress.corrupt, 2, "the next pass runs after about an hour");
});

test("a corrupt log segment is discarded once the store has its entries", async () => {
  const world = await startCluster("voter");
  for (let at = 0; at < 40; at++) await world.during(world.node(0).backend.transact(put(`/k${at}`, 4000)));
  world.kill(0);
  // After the restart, the first pass has not reached the log yet.
  world.start(0);
  const [first, second] = world.node(0).replica.log.closedSegments;
  assert.ok(first !== undefined && second !== undefined);
  const { disk } = world.hosts[0]!;
  disk.files.get(second.name)!.bytes[5000]! ^= 1;
  const { log } = world.node(0).replica;
  await world.until(() => log.firstIndex > second.lastIndex, "the segment to be discarded");
  assert.deepEqual(world.hosts[0]?.fatal, []);
  world.kill(0);
  world.start(0);
  await world.until(() => world.node(0).status().ready, "readiness");
  assert.equal(await countKey(world, 0, "/k39"), 1);
});

test("the scrubber slows down under load and runs one pass a day", () => {
  let nowMs = 0;
  const steps: number[] = [];
  const store = {
    position: { index: 0 },
    *scrub() {
      for (let step = 0; step < 50; step++) {
        steps.push(nowMs);
        yield { rows: 10, errors: [] };
      }
    },
  };
  const scrubber = new Scrubber({
    clock: { monotonicMs: () => nowMs },
    state: { store },
    log: { closedSegments: [] },
  } as never);
  const advance = (ms: number, entriesPerTick: number): number => {
    const before = steps.length;
    for (const end = nowMs + ms; nowMs < end; nowMs += 50) {
      store.position.index += entriesPerTick;
      scrubber.tick();
    }
    return steps.length - before;
  };
  assert.equal(advance(1000, 0), 20);
  assert.equal(advance(9000, 100), 0);
  assert.equal(advance(10_000, 100), 1);
  assert.equal(advance(10_000, 1), 29, "the rest");
  assert.deepEqual(scrubber.progress, { rows: 500, segments: 0, passes: 1, corrupt: 0 });
  assert.equal(advance(86_300_000, 1), 0);
  assert.equal(advance(100_000, 1), 50);
});

test("members may discard their data one at a time, and only if a caught-up quorum remains", () => {
  const member = (id: string, overrides: object = {}) =>
    ({ id, name: id, role: "voter", silentMs: 100, caughtUp: true, ...overrides }) as RoleMember;
  const mayDiscard = (...members: RoleMember[]): boolean => new DiscardLimiter().allow("a", members, 0);
  const [a, b, c] = [member("a"), member("b"), member("c")];
  assert.equal(mayDiscard(a, b, c), true);
  assert.equal(mayDiscard(a), false);
  assert.equal(mayDiscard(a, b), false, "one of two votes is not a quorum");
  assert.equal(mayDiscard(a, member("b", { role: "standby" })), false, "a standby does not vote");
  assert.equal(mayDiscard(member("a", { role: "standby" }), b), true);
  assert.equal(mayDiscard(a, b, member("c", { silentMs: 1500 })), false);
  assert.equal(mayDiscard(a, b, member("c", { caughtUp: false })), false);
  const limiter = new DiscardLimiter();
  const five = [a, b, c, member("d"), member("e")];
  assert.equal(limiter.allow("a", five, 1000), true);
  assert.equal(limiter.allow("b", five, 20_000), false);
  assert.equal(limiter.allow("a", five, 20_000), true, "the same member may retry");
  assert.equal(limiter.allow("b", five, 90_000), true);
});

test("a corrupt store is not discarded if a snapshot has replaced it", async () => {
  const timers: (() => void)[] = [];
  const discarded: string[] = [];
  let copy = {};
  const handler = new CorruptionHandler({
    clock: { setTimer: (_: number, callback: () => void) => timers.push(callback) } as never,
    logger: testLogger("copy"),
    mayDiscardData: () => Promise.resolve(true),
    handOver: () => Promise.resolve(),
    isStopped: () => false,
    currentStore: () => copy,
    discard: ({ message }) => discarded.push(message),
  });
  handler.report(new Error("first"));
  handler.report(new Error("again"));
  assert.equal(timers.length, 1);
  copy = {};
  timers.shift()?.();
  await new Promise(setImmediate);
  assert.deepEqual([discarded.length, timers.length], [0, 0]);
  handler.report(new Error("the new one too"));
  timers.shift()?.();
  await new Promise(setImmediate);
  assert.deepEqual(discarded, ["the new one too"]);
});

test("only one of two corrupt members discards its data at a time", async () => {
  const world = await startCluster("voter voter voter");
  world.kill(1);
  world.kill(2);
  for (const at of [1, 2]) world.hosts[at]?.state.corrupt(corruptionSql);
  for (const at of [1, 2]) world.start(at);
  await world.run(600_000);
  assert.equal(world.hosts.flatMap(({ fatal }) => fatal).length, 1);
});
