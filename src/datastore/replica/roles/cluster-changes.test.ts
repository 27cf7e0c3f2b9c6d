import assert from "node:assert/strict";
import { test } from "node:test";
import { ManualWorld } from "../manual-world.test-support.ts";

test("membership changes that arrive together do not overwrite each other", async () => {
  const world = new ManualWorld(1);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  const add = (name: string): Promise<unknown> =>
    world.node(0).admin("addMember", { name, address: `${name}:1`, apiAddress: "", failureDomain: "" });
  await world.during(Promise.all([add("a"), add("b")]));
  assert.equal((await world.node(0).members()).length, 3);
});
