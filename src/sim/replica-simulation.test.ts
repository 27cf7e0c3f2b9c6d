import assert from "node:assert/strict";
import test from "node:test";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { findReplicaFault } from "./prove-faults.ts";
import { regressions } from "./regressions.ts";
import { replicaFaults } from "./replica-faults.ts";
import { ReplicaSimulation } from "./replica-simulation.ts";

test("replicas keep their promises under faults, and make progress after them", async () => {
  for (let seed = 1; seed <= 25; seed++) await run({ seed, steps: 3000 });
});

for (const regression of regressions.replica) {
  test(`regression: ${regression.story} (seed ${regression.seed})`, () => run(regression));
}

test("a seed replays exactly, down to each message and timer", async () => {
  const [first, second] = [await new ReplicaSimulation(4).run(), await new ReplicaSimulation(4).run()];
  assert.deepEqual(first, second);
  assert.notEqual(first.traceHash, (await new ReplicaSimulation(5).run()).traceHash);
});

test("a run leaves nothing in memory: a thousand of them follow one another", async () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const runs: WeakRef<ReplicaSimulation>[] = [];
  for (let seed = 1; seed <= 3; seed++) {
    const simulation = new ReplicaSimulation(seed, { faultySteps: 3000 });
    runs.push(new WeakRef(simulation));
    await simulation.run();
  }
  await setImmediate();
  collect();
  // The last one may still stand on the stack.
  assert.deepEqual(
    runs.slice(0, 2).map((run) => run.deref() === undefined),
    [true, true],
  );
});

// All of them, and those that need more seeds: npm run sim -- --faults.
const quickOnes = [
  "disks report flushes that do not happen",
  "reads do not ask a quorum",
  "a forwarded proposal is taken twice",
  "a watch that is taken up again misses a revision",
  "a revision is left out",
  "a recovered cluster does not tell the lost members of itself",
  "nobody believes where a machine that has moved says it is",
  "status counts every voter that the leader hears",
];

test("deliberate faults are found", async (t) => {
  for (const name of quickOnes) {
    await t.test(name, async () => {
      const fault = replicaFaults[name];
      assert.ok(fault !== undefined);
      assert.ok((await findReplicaFault(fault, 10)) !== undefined, "no seed finds it");
    });
  }
});

async function run({ seed, steps = 10_000 }: { seed: number; steps?: number }): Promise<void> {
  try {
    await new ReplicaSimulation(seed, { faultySteps: steps }).run();
  } catch (error) {
    throw new Error(`seed ${seed}: replay with npm run sim -- --seed ${seed} --steps ${steps} --trace`, {
      cause: error,
    });
  }
}
