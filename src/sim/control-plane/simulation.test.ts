import assert from "node:assert/strict";
import { test } from "node:test";
import { controlPlaneFaults, findControlPlaneFault } from "./deliberate-faults.ts";
import { ControlPlaneSimulation } from "./simulation.ts";

test("the control plane keeps its invariants under faults, and converges after them", async () => {
  for (const seed of [2, 4]) {
    try {
      await new ControlPlaneSimulation(seed).run();
    } catch (error) {
      throw new Error(`replay with npm run sim -- --kind control-plane --seed ${seed} --trace`, {
        cause: error,
      });
    }
  }
});

test("a seed replays exactly", async () => {
  const [first, second] = [new ControlPlaneSimulation(5), new ControlPlaneSimulation(5)];
  assert.deepEqual(await first.run(), await second.run());
});

/** A seed takes seconds, so the search starts at one that is known to detect the fault. */
const firstSeeds: Readonly<Record<string, number>> = {
  "controllers do not see their own writes": 3,
  "a PodDisruptionBudget allows one disruption too many": 2,
};

test("deliberate faults are found", async (t) => {
  for (const name of [
    "writes of former leaders are accepted",
    "controllers do not see their own writes",
    "a Deployment exceeds maxSurge",
    "a StatefulSet does not wait for its pods",
    "a Job counts a finished pod twice",
    "a PodDisruptionBudget allows one disruption too many",
    "quotas are counted from the cache",
    "pending device allocations are not tracked",
  ]) {
    await t.test(name, async () => {
      assert.notEqual(
        await findControlPlaneFault(controlPlaneFaults[name]!, 10, firstSeeds[name]),
        undefined,
      );
    });
  }
});

test("detects a ClusterIP that two API servers both allocate", async () => {
  const found = await findControlPlaneFault(
    controlPlaneFaults["a ClusterIP is allocated based only on the cache"]!,
    10,
  );
  assert.match(found?.message ?? "", /both have/);
});
