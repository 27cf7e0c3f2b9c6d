import assert from "node:assert/strict";
import { test } from "node:test";
import { ManualWorld } from "../manual-world.test-support.ts";

test("all members see offers to hold the virtual IP until they expire or are withdrawn", async () => {
  const world = new ManualWorld(3);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "the first leader");
  await world.join();
  await world.join();
  const offers = (at: number) =>
    world
      .node(at)
      .status()
      .members.flatMap(({ standsForApi }, index) => (standsForApi ? index : []))
      .join();
  const untilAllSee = (expected: string) =>
    world.until(() => [0, 1, 2].every((at) => offers(at) === expected), `offers from "${expected}"`);
  assert.equal(offers(0), "");
  world.node(0).membership.offerToHoldVirtualIp(600_000);
  world.node(1).membership.offerToHoldVirtualIp(600_000);
  world.node(2).membership.offerToHoldVirtualIp(2500);
  await untilAllSee("0,1,2");
  await untilAllSee("0,1");
  world.node(0).membership.offerToHoldVirtualIp(0);
  await untilAllSee("1");
  world.kill(1);
  await world.until(() => offers(2) === "", "a dead member's offer to expire");
});
