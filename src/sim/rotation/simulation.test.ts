import assert from "node:assert/strict";
import { test } from "node:test";
import { keyUseAt } from "#cluster/pki/phases.ts";
import { planRotation } from "#cluster/rotation/plan.ts";
import { RotationSimulation } from "./simulation.ts";
import type { RotationSimulationOptions } from "./simulation.ts";

const runSeeds = (options?: RotationSimulationOptions) =>
  Array.from({ length: 100 }, (_, seed) => new RotationSimulation(seed, options).run());

test("rotations finish and cut off no running node, with each fault in each phase", () => {
  const faults = new Set(runSeeds().flatMap((report) => report.faults));
  for (const phase of ["accept", "sign", "refresh", "retire", "rekey"])
    for (const fault of ["crash", "leader crash", "power cut"])
      assert.ok(faults.has(`${fault} in ${phase}`), `no seed had a ${fault} in ${phase}`);
});

const bugs: [string, RegExp, RotationSimulationOptions][] = [
  [
    "the leader waits only for the voters",
    /are cut off|rejects the token|old keys can read/,
    {
      plan: (view, ...rest) =>
        planRotation({ ...view, nodes: view.nodes.filter((each) => each.isVoter) }, ...rest),
    },
  ],
  [
    "pods get half the time to reread their tokens",
    /rejects the token/,
    { plan: (view, times, nowMs) => planRotation(view, times, 2 * nowMs) },
  ],
  [
    "secrets are replaced before the old keys are retired",
    /old keys can read/,
    {
      plan: (view, ...rest) => ({
        ...planRotation(view, ...rest),
        ...(view.position.phase === "retire" && { step: { type: "replace", secret: "data key" } }),
      }),
    },
  ],
  [
    "nodes sign as soon as they have the new keys",
    /are cut off/,
    { keyUse: (position) => ({ ...keyUseAt(position), signer: position.generation }) },
  ],
  [
    "pods' tokens are replaced while some API servers sign with the old key",
    /rejects the token/,
    { keyUse: (position) => ({ ...keyUseAt(position), podTokens: keyUseAt(position).tokenSigner }) },
  ],
  [
    "a lock-out signs tokens with the new key before it retires the old one",
    /gives new credentials/,
    { keyUse: (position) => ({ ...keyUseAt(position), tokenSigner: keyUseAt(position).signer }) },
  ],
];
for (const [name, violation, options] of bugs)
  test(`a deliberate fault is found: ${name}`, () => assert.throws(() => runSeeds(options), violation));
