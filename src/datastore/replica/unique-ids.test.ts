/** Tests two consensus requirements that the Raft core cannot enforce: read IDs and member IDs are never reused. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ManualWorld } from "./manual-world.test-support.ts";
import { LinearizableReads } from "./linearizable-reads.ts";

test("each ReadIndex attempt has its own ID, and a late response to an earlier attempt is ignored (etcd#21399)", async () => {
  const world = new ManualWorld(3);
  const contexts: string[] = [];
  const reads = new LinearizableReads(
    world.clock,
    "first run",
    () => true,
    (context) => contexts.push(context),
  );
  let resolved = false;
  void reads.read(5000).then(() => (resolved = true));
  reads.startRound();
  await world.run(400);
  reads.tick(0, 0);
  assert.equal(contexts.length, 2, "the first attempt timed out");
  assert.equal(new Set(contexts).size, 2);
  reads.onReadState(contexts[0] ?? "", 1, 1);
  await world.run(0);
  assert.equal(resolved, false);
  reads.onReadState(contexts[1] ?? "", 1, 1);
  await world.run(0);
  assert.equal(resolved, true);
  const other = new LinearizableReads(
    world.clock,
    "second run",
    () => true,
    (context) => contexts.push(context),
  );
  void other.read(5000).catch(() => undefined);
  other.startRound();
  assert.equal(new Set(contexts).size, 3, "IDs are not reused after a restart");
  other.close();
});

test("a removed member gets a new ID when it joins again", async () => {
  const world = new ManualWorld(9);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  const record = { name: "n", address: "n:1", apiAddress: "", failureDomain: "" };
  const seen = new Set<string>();
  for (let time = 0; time < 3; time++) {
    const grant = (await world.during(world.node(0).admin("addMember", record))) as {
      member: { id: string };
    };
    seen.add(grant.member.id);
    await world.during(world.node(0).admin("removeMember", grant.member.id));
  }
  assert.equal(seen.size, 3);
});
