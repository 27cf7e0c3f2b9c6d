/** Tests role changes on complete replicas with a fake clock. roles.test.ts tests the planner alone. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { ManualWorld } from "../manual-world.test-support.ts";
import type { MemberRecord } from "../types.ts";

const put = (key: string) => putTransaction(key, new Uint8Array(10));

/** Starts one machine per member and waits until the cluster has the given roles. */
async function startCluster(
  members: Partial<MemberRecord>[],
  roles: string,
  seed = 11,
): Promise<ManualWorld> {
  const world = new ManualWorld(seed);
  world.bootstrap(members[0]);
  await world.until(() => world.leader() === 0, "the first leader");
  for (const member of members.slice(1)) {
    await world.join(member);
    await world.run(3000);
  }
  await world.until(() => world.leader() >= 0 && world.roles() === roles, `the roles ${roles}`);
  return world;
}

function reasons(world: ManualWorld): (string | undefined)[] {
  return world
    .node(world.leader())
    .status()
    .decisions.map(({ reason }) => reason);
}

function id(world: ManualWorld, at: number): string {
  return world.hosts[at]?.member.id ?? "";
}

/** Stops a node gracefully, as on SIGTERM. */
async function stop(world: ManualWorld, at: number): Promise<void> {
  await world.during(world.node(at).stop());
  const machine = world.hosts[at];
  if (machine !== undefined) Object.assign(machine, { node: undefined, events: undefined });
}

const regular: Partial<MemberRecord> = {};
const witness: Partial<MemberRecord> = { witness: true };

test("a leader that stops gracefully transfers leadership in one term, without an election timeout", async () => {
  const world = await startCluster([regular, regular, regular], "voter voter voter");
  const old = world.leader();
  const other = (old + 1) % 3;
  const { term } = world.node(old).status();
  let longestGapMs = 0;
  let lastMs = world.clock.monotonicMs();
  let running = true;
  const writing = (async () => {
    for (let at = 0; running; at++) {
      await world.node(other).backend.transact(put(`/gap/${at}`));
      longestGapMs = Math.max(longestGapMs, world.clock.monotonicMs() - lastMs);
      lastMs = world.clock.monotonicMs();
    }
  })();
  await world.run(100);
  await stop(world, old);
  await world.run(500);
  running = false;
  await world.during(writing);
  assert.equal(world.node(world.leader()).status().term, term + 1);
  assert.ok(longestGapMs <= 100, `a gap of ${longestGapMs} ms`);
});

test("an idle leader always has a successor while the other voters respond", async () => {
  const world = await startCluster([regular, regular, regular], "voter voter voter");
  const { replica } = world.node(world.leader());
  for (let passed = 0; passed < 2000; passed += 10) {
    await world.run(10);
    assert.notEqual(replica.bestSuccessor(), undefined, `after ${passed} ms`);
  }
});

test("when the voter of two nodes stops gracefully, the nodes swap roles", async () => {
  const world = await startCluster([regular, regular], "voter standby");
  await world.run(2000);
  await stop(world, 0);
  await world.until(() => world.leader() === 1, "the other leads", 2000);
  assert.deepEqual(world.node(1).replica.confState.voters.length, 1);
  await world.during(world.node(1).backend.transact(put("/alone")));
  assert.ok(reasons(world).includes("HandedOver"));
  world.start(0);
  await world.run(5000);
  assert.equal(world.roles(), "standby voter");
});

test("the only voter of two nodes can be removed", async () => {
  const world = await startCluster([regular, regular], "voter standby");
  await world.run(2000);
  await world.during(world.node(1).admin("removeMember", id(world, 0)));
  world.kill(0);
  await world.during(world.node(1).backend.transact(put("/left")));
  const { members } = world.node(1).status();
  assert.deepEqual(
    members.map(({ name, role }) => [name, role]),
    [["n1", "voter"]],
  );
});

test("the only voter cannot be removed while no member can take over", async () => {
  const world = await startCluster([regular, regular], "voter standby");
  world.kill(1);
  await world.run(5000);
  for (const method of ["checkRemoval", "removeMember"] as const)
    await assert.rejects(
      world.during(world.node(0).admin(method, id(world, 0))),
      /no other node is ready to take over/,
    );
  await world.during(world.node(0).backend.transact(put("/still")));
});

test("the check of a removal agrees with the removal, whichever member is down, and changes nothing", async () => {
  for (const down of [undefined, 1, 2])
    for (const removed of [0, 1, 2]) {
      const world = await startCluster([regular, regular, regular], "voter voter voter");
      if (down !== undefined) world.kill(down);
      await world.run(5000);
      const outcome = (method: "checkRemoval" | "removeMember") =>
        world.during(world.node(0).admin(method, id(world, removed))).then(
          () => "accepted",
          (error: Error) => error.message,
        );
      const checked = await outcome("checkRemoval");
      assert.equal(world.node(0).replica.confState.voters.length, 3);
      assert.equal(checked, await outcome("removeMember"), `down ${down}, removed ${removed}`);
    }
});

test("the only voter can be removed shortly after its standby has restarted", async () => {
  const world = await startCluster([regular, regular], "voter standby");
  world.kill(1);
  await world.run(5000);
  world.start(1);
  await world.run(3000);
  await world.during(world.node(1).admin("removeMember", id(world, 0)));
  world.kill(0);
  await world.during(world.node(1).backend.transact(put("/left")));
});

test("two nodes and a witness survive the loss of either node", async () => {
  for (const victim of [0, 1]) {
    const world = await startCluster([regular, regular, witness], "voter voter voter", 20 + victim);
    await world.run(1000);
    world.kill(victim);
    const other = 1 - victim;
    await world.until(() => world.leader() === other, "the other node leads", 10_000);
    await world.during(world.node(other).backend.transact(put("/survived")));
    world.start(victim);
    await world.until(() => world.node(other).status().failuresToQuorumLoss === 1, "all are back");
  }
});

test("an elected witness immediately transfers leadership to another voter", async () => {
  const world = await startCluster([regular, regular, witness], "voter voter voter");
  await world.during(world.node(0).admin("transferLeadership", id(world, 2)));
  await world.until(() => [0, 1].includes(world.leader()), "a node leads that is not a witness", 1000);
  world.kill(world.leader());
  await world.run(60_000);
  assert.ok([0, 1].includes(world.leader()), "the one that is left leads");
  // The witness still does not lead after the killed node returns.
  world.start([0, 1].find((at) => world.hosts[at]?.node === undefined) ?? -1);
  await world.run(5000);
  assert.notEqual(world.leader(), 2);
});

test("witnesses never outnumber the voters that can lead", async () => {
  const world = await startCluster([regular, witness, witness], "voter standby standby");
  await world.run(40_000);
  assert.equal(world.roles(), "voter standby standby");
  await world.join();
  await world.until(
    () =>
      world
        .roles()
        .split(" ")
        .filter((role) => role === "voter").length === 3,
    "three voters",
  );
  assert.equal(world.roles().split(" ")[3], "voter");
});

test("voters spread to a new failure domain after the rebalance delay", async () => {
  const world = await startCluster(
    ["a", "a", "b", "c"].map((failureDomain) => ({ failureDomain })),
    "voter voter voter standby",
  );
  const since = world.clock.monotonicMs();
  await world.until(() => world.roles().endsWith("voter"), "the swap", 90_000);
  assert.ok(world.clock.monotonicMs() - since > 15_000, "the swap waits for the rebalance delay");
  assert.equal(
    world
      .roles()
      .split(" ")
      .filter((role) => role === "voter").length,
    3,
  );
  assert.equal(world.roles().split(" ")[2], "voter");
  await world.run(1000);
  const decided = reasons(world).length;
  await world.run(300_000);
  assert.equal(reasons(world).length, decided, "the roles stay stable");
});

test("a replaced voter returns as a standby and is not promoted while it flaps", async () => {
  const world = await startCluster([regular, regular, regular, regular], "voter voter voter standby");
  const flapping = (world.leader() + 1) % 3;
  for (let round = 0; round < 8; round++) {
    world.kill(flapping);
    await world.run(14_000);
    world.start(flapping);
    await world.run(8_000);
  }
  assert.equal(world.roles().split(" ")[flapping], "standby");
  const before = reasons(world);
  assert.equal(before.filter((reason) => reason === "VoterReplaced").length, 1);
  // Another voter dies right after the return. The flapping member must first stay online for a while.
  const leader = world.leader();
  const dying = [0, 1, 2, 3].find((at) => at !== leader && at !== flapping) ?? -1;
  world.kill(dying);
  await world.run(20_000);
  assert.equal(world.roles().split(" ")[flapping], "standby");
  await world.until(() => world.roles().split(" ")[flapping] === "voter", "the eventual promotion", 400_000);
});

test("a new leader does not replace members that it had no contact with as a follower", async () => {
  const world = await startCluster([regular, regular, regular, regular], "voter voter voter standby");
  await world.run(60_000);
  const before = reasons(world).length;
  for (let round = 0; round < 3; round++) {
    const next = (world.leader() + 1) % 3;
    await world.during(world.node(world.leader()).admin("transferLeadership", id(world, next)));
    await world.run(20_000);
  }
  assert.equal(reasons(world).length, before);
});

test("the desired number of voters is cluster-wide, and the count stays odd while it changes", async () => {
  const world = await startCluster(
    [regular, regular, regular, regular, regular, regular],
    "voter voter voter standby standby standby",
  );
  const seen = new Set<number>();
  const hasVoters = (count: number) => () => {
    const { voters, votersOutgoing } = world.node(world.leader()).replica.confState;
    if (votersOutgoing.length === 0) seen.add(voters.length);
    return voters.length === count && votersOutgoing.length === 0;
  };
  await world.during(world.node(2).admin("setVoters", 5));
  await world.until(hasVoters(5), "five voters");
  assert.equal(world.node(5).status().voterTarget, 5);
  await world.during(world.node(2).admin("setVoters", 3));
  await world.until(hasVoters(3), "three voters again");
  assert.deepEqual(
    [...seen].toSorted((a, b) => a - b),
    [3, 5],
  );
  await assert.rejects(world.during(world.node(2).admin("setVoters", 4)), /3, 5 or 7 voters, not 4/);
});

test("a standby replaces a removed voter in the same change; without a standby, three voters shrink to one", async () => {
  const world = await startCluster([regular, regular, regular, regular], "voter voter voter standby");
  const seen = new Set<number>();
  const remove = async (at: number) => {
    let done = false;
    void world
      .node(world.leader())
      .admin("removeMember", id(world, at))
      .then(() => (done = true));
    await world.until(() => {
      const { voters, votersOutgoing } = world.node(world.leader()).replica.confState;
      if (votersOutgoing.length === 0) seen.add(voters.length);
      return done;
    }, "the removal");
    world.kill(at);
  };
  await world.run(1000);
  const leader = world.leader();
  const [first = -1, second = -1] = [0, 1, 2].filter((at) => at !== leader);
  await remove(first);
  assert.deepEqual([...seen], [3]);
  await remove(second);
  assert.deepEqual([...seen], [3, 1]);
  await world.during(world.node(world.leader()).backend.transact(put("/left")));
});
