/**
 * Tests that a confirmed membership change is durable: the new configuration works without the old members, even after
 * every node has lost power.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ManualWorld } from "./manual-world.test-support.ts";

test("the last voter leads alone after a power cut if the others were removed or demoted", async () => {
  const world = await startCluster(3, "voter voter voter");
  const leader = world.leader();
  const [removed = -1, demoted = -1] = [0, 1, 2].filter((at) => at !== leader);
  await remove(world, removed);
  world.kill(demoted);
  powerCut(world, leader);
  world.start(leader);
  await world.until(() => world.leader() === leader, "a leader without the removed one", 10_000);
});

test("the remaining voters elect a leader after a power cut while the removed voter stays down", async () => {
  const world = await startCluster(4, "voter voter voter standby");
  await world.run(1000);
  const leader = world.leader();
  const removed = [0, 1, 2].find((at) => at !== leader) ?? -1;
  await remove(world, removed);
  const rest = [0, 1, 2, 3].filter((at) => at !== removed);
  for (const at of rest) powerCut(world, at);
  // The former leader stays down, so the others must have persisted the change themselves.
  for (const at of rest) if (at !== leader) world.start(at);
  await world.until(() => world.leader() >= 0, "a leader without the removed one", 10_000);
});

test("a replaced voter is not needed after a power cut", async () => {
  const world = await startCluster(4, "voter voter voter standby");
  await world.run(1000);
  const leader = world.leader();
  const unresponsive = [0, 1, 2].find((at) => at !== leader) ?? -1;
  world.kill(unresponsive);
  const decided = () => world.node(leader).status().decisions.at(-1)?.reason === "VoterReplaced";
  await world.until(decided, "the swap", 30_000);
  const rest = [0, 1, 2, 3].filter((at) => at !== unresponsive);
  for (const at of rest) powerCut(world, at);
  for (const at of rest) if (at !== leader) world.start(at);
  await world.until(() => world.leader() >= 0, "a leader without the silent one", 10_000);
});

async function startCluster(count: number, roles: string): Promise<ManualWorld> {
  const world = new ManualWorld(5);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  for (let at = 1; at < count; at++) {
    await world.join();
    // Among members that join together, their random IDs would decide which ones vote.
    if (at === 2) await world.until(() => world.roles() === "voter voter voter", "three voters");
  }
  await world.until(() => world.roles() === roles, roles);
  return world;
}

/** Removes a member and kills it as soon as the removal is confirmed. */
async function remove(world: ManualWorld, at: number): Promise<void> {
  const { id } = world.hosts[at]?.member ?? assert.fail();
  let done = false;
  void world
    .node(world.leader())
    .admin("removeMember", id)
    .then(() => (done = true));
  await world.until(() => done, "the removal");
  world.kill(at);
}

function powerCut(world: ManualWorld, at: number): void {
  const machine = world.hosts[at] ?? assert.fail();
  world.kill(at);
  machine.disk.powerCut();
  machine.state.loseUnflushed();
}
