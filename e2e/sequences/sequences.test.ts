/** Runs two of the sweep's sequences, and the shortest forms of those that have found a fault. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { skipUnlessRoot } from "../harness/harness.ts";
import { generateSteps } from "./generate.ts";
import { parseSteps, stepKinds } from "./model.ts";
import { runSequence } from "./run.ts";

const seeds = [28, 42];

const regressions = {
  "a control-plane node that a recovery has dropped is locked out as such":
    "up n1 schedule, join n2 control-plane, recover n2, lock-out n1",
  "backups survive a rotation, and a restore names the nodes that joined after its backup":
    "up n1 daily, join n2 control-plane, rotate n1 immediate, restore n1 plain, backup n1, restore n1 plain",
  "a removed node that still has a quorum of its own is told to rejoin":
    "up n1 daily, join n2 control-plane, recover n2, remove n1, return n1",
  "a lost node is told what to run if the survivor has moved since the recovery":
    "up n1 daily, join n2 control-plane, recover n2, address n2, return n1",
  "a node that a take-over cannot reach is told to rejoin":
    "up n1 daily, power-loss n1, restore n2 take-over, return n1",
  "a restore after a recovery reuses no revision, so a worker notices that its Node is gone":
    "up n1 schedule, join n2 control-plane, join n3 control-plane, join n4 worker, recover n1, return n2, restore n2 take-over",
  "a worker is told what to run if the control plane has moved, or has removed it and rotated its keys":
    "up n1 daily, join n2 worker, address n1, power-loss n2, remove n2, rotate n1 immediate, return n2",
};

test("the sweep's seeds take every kind of step at least ten times", () => {
  const steps = Array.from({ length: 100 }, (_, index) => generateSteps(index + 1).slice(-8)).flat();
  for (const kind of stepKinds) assert.ok(steps.filter((each) => each.kind === kind).length >= 10, kind);
});

// Every running lab uses CPU, so more of them at once would only lengthen each one.
describe("sequences", { skip: skipUnlessRoot, concurrency: 3 }, () => {
  for (const seed of seeds) test(`seed ${seed}`, () => runSequence(`seed ${seed}`, generateSteps(seed)));
  for (const [title, steps] of Object.entries(regressions))
    test(title, () => runSequence(title, parseSteps(steps)));
});
