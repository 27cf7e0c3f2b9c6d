/** Tests elections with members whose last log write is unreadable. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { planRecovery } from "#cluster/recovery/recovery.ts";
import { StatusError } from "#lib/base/errors.ts";
import { ManualWorld } from "../manual-world.test-support.ts";

const value = Buffer.from("the acknowledged value");

/** Writes a value while `absent` are down, and then cuts the power of the others. */
async function writeAndLosePower(absent: number[]): Promise<ManualWorld> {
  const world = new ManualWorld(7);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  for (const _ of [1, 2]) await world.join();
  await world.until(() => world.roles() === "voter voter voter", "three voters");
  await world.run(1000);
  for (const at of absent) world.kill(at);
  const success = [{ type: "put", key: "/k", value } as const];
  await world.during(world.node(0).backend.transact({ compare: [], success, failure: [] }));
  for (const at of [0, 1, 2]) if (!absent.includes(at)) world.kill(at);
  return world;
}

function corruptLastWrite(world: ManualWorld, at: number): void {
  for (const { bytes } of world.hosts[at]!.disk.files.values()) bytes[bytes.indexOf(value)]! ^= 1;
}

async function countAfterElection(world: ManualWorld): Promise<number[]> {
  await world.until(
    () => world.hosts.every(({ node }) => node?.status().highlyAvailable),
    "high availability",
  );
  const results = await world.during(
    Promise.all([0, 1, 2].map((at) => world.node(at).backend.range({ key: "/k" }))),
  );
  await world.run(1000);
  for (const at of [0, 1, 2]) assert.equal(world.node(at).replica.log.isTailInDoubt, false);
  return results.map(({ count }) => count);
}

test("a member that may have lost a write elects no leader until the member with that write is back", async () => {
  const world = await writeAndLosePower([2]);
  corruptLastWrite(world, 1);
  world.start(2);
  for (const _ of ["start", "restart"]) {
    world.start(1);
    await world.run(10_000);
    assert.equal(world.leader(), -1);
    assert.equal(
      planRecovery([1, 2].map((at) => world.node(at).survey())).lostVoters,
      1,
      "recover is allowed",
    );
    world.kill(1);
  }
  for (const at of [0, 1]) world.start(at);
  assert.throws(() => planRecovery([0, 1, 2].map((at) => world.node(at).survey())), /nothing to recover/);
  assert.deepEqual(await countAfterElection(world), [1, 1, 1]);
});

test("a voter that does not report the end of its log is no evidence that nothing was lost", async () => {
  const world = await writeAndLosePower([2]);
  corruptLastWrite(world, 1);
  world.start(2);
  world.start(1).replica.rpc.call = () => Promise.reject(new StatusError("NotImplemented", "unknown method"));
  await world.run(10_000);
  assert.deepEqual([world.leader(), world.node(1).replica.log.isTailInDoubt], [-1, true]);
});

test("it does not vote for a shorter log if the member with the write fails again", async () => {
  const world = await writeAndLosePower([2]);
  corruptLastWrite(world, 1);
  for (const at of [0, 1, 2]) world.start(at);
  await world.until(
    () => world.node(1).replica.raftStatus.term > 0 && world.node(1).replica.lastContactMs.size === 2,
    "responses",
  );
  await world.run(100);
  world.kill(0);
  await world.run(10_000);
  assert.equal(world.leader(), -1);
  world.start(0);
  assert.deepEqual(await countAfterElection(world), [1, 1, 1]);
});

test("members elect a leader if a power cut has torn the last write of all three", async () => {
  const world = await writeAndLosePower([]);
  for (const at of [0, 1, 2]) {
    corruptLastWrite(world, at);
    world.start(at);
    assert.ok(world.node(at).replica.log.isTailInDoubt);
  }
  assert.deepEqual(await countAfterElection(world), [0, 0, 0]);
});
