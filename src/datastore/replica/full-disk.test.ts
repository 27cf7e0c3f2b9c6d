/**
 * Tests replicas whose disk fills up during each kind of write: a vote, the store, and log compaction. No acknowledged
 * write is lost, no failed write is acknowledged, and freeing up space is enough to recover.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { ManualWorld } from "./manual-world.test-support.ts";

const put = (key: string, bytes = 10) => putTransaction(key, new Uint8Array(bytes));

async function startCluster(count: number, keptLogBytes = 1 << 20): Promise<ManualWorld> {
  const world = new ManualWorld(6, { config: { memberId: "", keptLogBytes } });
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  for (let at = 1; at < count; at++) await world.join();
  const roles = Array.from({ length: count }, () => "voter").join(" ");
  await world.until(() => world.roles() === roles, roles);
  return world;
}

function machineOf(world: ManualWorld, at: number) {
  return world.hosts[at] ?? assert.fail();
}

/** Writes through a node until a write fails. Returns the number of acknowledged writes. */
async function writeUntilFull(
  world: ManualWorld,
  at: number,
  prefix: string,
  bytes: number,
): Promise<number> {
  for (let count = 0; count < 200; count++) {
    try {
      await world.during(world.node(at).backend.transact(put(`${prefix}${count}`, bytes)));
    } catch (error) {
      assert.ok(error instanceof StatusError);
      assert.match(error.message, /disk is full|timed out/);
      return count;
    }
  }
  return assert.fail("the disk was never full");
}

async function countKeys(world: ManualWorld, at: number, prefix: string): Promise<number> {
  const request = { key: prefix, end: `${prefix}~`, countOnly: true };
  return (await world.during(world.node(at).backend.range(request))).count;
}

function equalStates(world: ManualWorld): boolean {
  const [first, ...others] = world.hosts.flatMap(({ node }) =>
    node === undefined ? [] : [node.replica.store.position],
  );
  return others.every(({ index, checksum }) => index === first?.index && checksum === first.checksum);
}

test("a voter does not vote until it has space to persist the vote, and no data is lost", async () => {
  const world = await startCluster(3);
  await world.during(world.node(0).backend.transact(put("/a")));
  await world.run(1000);
  const leader = world.leader();
  const [full = -1, other = -1] = [0, 1, 2].filter((at) => at !== leader);
  machineOf(world, full).disk.failWrites = true;
  const before = world.node(full).replica.log.hardState;
  world.kill(leader);
  await world.run(10_000);
  assert.equal(world.leader(), -1, "one vote of three is not enough");
  assert.deepEqual(world.node(full).replica.log.hardState, before);
  assert.match(world.node(full).status().writeProblem ?? "", /disk is full/);
  // The power cut loses the pending vote, which is safe because the vote was never sent.
  world.kill(full);
  machineOf(world, full).disk.powerCut();
  machineOf(world, full).state.loseUnflushed();
  machineOf(world, full).disk.failWrites = false;
  world.start(full);
  await world.until(() => world.leader() >= 0, "a leader once there is free space");
  await world.during(world.node(other).backend.transact(put("/b")));
  assert.equal(await countKeys(world, full, "/"), 2);
  world.start(leader);
  await world.until(() => equalStates(world), "equal states");
});

test("a leader with a full store transfers leadership, and catches up once it has space", async () => {
  const world = await startCluster(3);
  const full = world.leader();
  const other = (full + 1) % 3;
  machineOf(world, full).state.full = true;
  let written = 0;
  for (; world.leader() === full && written < 100; written++)
    await world.during(world.node(other).backend.transact(put(`/f${written}`, 4000)));
  await world.until(() => world.leader() >= 0 && world.leader() !== full, "another leader");
  assert.match(world.node(full).status().writeProblem ?? "", /disk is full/);
  for (const end = written + 20; written < end; written++)
    await world.during(world.node(other).backend.transact(put(`/f${written}`, 4000)));
  machineOf(world, full).state.full = false;
  await world.until(() => equalStates(world), "equal states");
  assert.equal(world.node(full).status().writeProblem, undefined);
  assert.equal(await countKeys(world, full, "/f"), written);
});

test("a single node with a full store rejects writes, and keeps acknowledged writes across a power cut", async () => {
  const world = await startCluster(1);
  machineOf(world, 0).state.full = true;
  const acknowledged = await writeUntilFull(world, 0, "/f", 4000);
  await assert.rejects(world.during(world.node(0).backend.transact(put("/refused"))), /disk is full/);
  assert.equal((await world.during(world.node(0).backend.status())).ready, false);
  const read = await world.during(world.node(0).backend.range({ key: "/f0", serializable: true }));
  assert.equal(read.kvs.length, Math.min(acknowledged, 1));
  world.kill(0);
  machineOf(world, 0).disk.powerCut();
  machineOf(world, 0).state.loseUnflushed();
  world.start(0);
  await world.run(3000);
  machineOf(world, 0).state.full = false;
  await world.until(() => world.node(0).status().ready, "readiness");
  assert.ok((await countKeys(world, 0, "/f")) >= acknowledged);
  await world.during(world.node(0).backend.transact(put("/after")));
});

test("the start waits instead of failing if the disk is too full to reset the log after a snapshot", async () => {
  const world = await startCluster(1);
  world.kill(0);
  const { disk, state } = machineOf(world, 0);
  // Simulate a snapshot that has just been installed: the store is ahead of the log.
  disk.files.clear();
  const store = state.open();
  store.batch(() => store.setMeta("received", String(store.position.index)));
  store.commit();
  disk.failWrites = true;
  world.start(0);
  await world.run(3000);
  assert.match(world.node(0).status().writeProblem ?? "", /disk is full/);
  disk.failWrites = false;
  await world.until(() => world.node(0).status().ready, "readiness");
  await world.during(world.node(0).backend.transact(put("/after")));
});

test("a membership change that hits a full store is applied only once", async () => {
  const world = await startCluster(1);
  await world.join();
  await world.until(() => world.roles() === "voter standby", "the standby");
  machineOf(world, 0).state.full = true;
  await writeUntilFull(world, 0, "/f", 4000);
  const removed = world.node(0).admin("removeMember", machineOf(world, 1).member.id);
  removed.catch(() => undefined);
  await world.run(4000);
  machineOf(world, 0).state.full = false;
  await world.during(removed.catch(() => undefined));
  await world.during(world.node(0).admin("removeMember", machineOf(world, 1).member.id));
  assert.deepEqual(world.node(0).replica.confState.learners, []);
  await world.during(world.node(0).backend.transact(put("/after")));
});

for (const failWrites of [false, true])
  test(`the log is compacted as soon as a full disk has space again (${failWrites ? "all writes fail" : "files cannot grow"})`, async () => {
    const world = await startCluster(1, 64 << 10);
    const { disk, state } = machineOf(world, 0);
    for (let at = 0; at < 30; at++) await world.during(world.node(0).backend.transact(put(`/a${at}`, 4000)));
    disk[failWrites ? "failWrites" : "full"] = true;
    const acknowledged = await writeUntilFull(world, 0, "/f", 4000);
    const { firstIndex } = world.node(0).replica.log;
    await world.run(10_000);
    assert.deepEqual(machineOf(world, 0).fatal, []);
    assert.equal(await countKeys(world, 0, "/a"), 30);
    disk.full = disk.failWrites = false;
    await world.until(() => world.node(0).status().writeProblem === undefined, "free space", 2000);
    for (let at = 0; at < 30; at++) await world.during(world.node(0).backend.transact(put(`/b${at}`, 4000)));
    await world.run(10_000);
    const { log } = world.node(0).replica;
    assert.ok(log.firstIndex >= firstIndex + 30, `the log begins at ${log.firstIndex}`);
    world.kill(0);
    disk.powerCut();
    state.loseUnflushed();
    world.start(0);
    await world.until(() => world.node(0).status().ready, "readiness");
    assert.equal(await countKeys(world, 0, "/a"), 30);
    assert.ok((await countKeys(world, 0, "/f")) >= acknowledged);
    assert.equal(await countKeys(world, 0, "/b"), 30);
  });
