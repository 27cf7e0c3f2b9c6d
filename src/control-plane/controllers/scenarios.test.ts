/**
 * Runs the golden scenarios in `testdata/CONTROLLER.txt`. UPDATE_GOLDEN=1 regenerates the output after each "----" and
 * leaves the commands unchanged. `scenario.test-support.ts` describes the format.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { controllersFor } from "#control-plane/manager/control-loops.ts";
import type { ManagerOptions } from "#control-plane/manager/options.ts";
import { assertGolden } from "#lib/testing/golden.test-support.ts";
import type { Controller } from "./controller.ts";
import { int64Limits, setEveryInt64 } from "./extreme-integers.test-support.ts";
import { runScenarios } from "./scenario.test-support.ts";
import { World } from "./transcript.test-support.ts";

const minScenarios = 3;

const options = {
  clusterCidr: "10.42.0.0/16",
  serviceCidr: "10.43.0.0/16",
  trust: { rootCa: () => "(the authority)" },
  nodeName: "node-a",
  certificates: {},
} as ManagerOptions;

function controllers(): Controller[] {
  return controllersFor(options, 7);
}

for (const { name } of controllers()) {
  const path = join(import.meta.dirname, "testdata", `${name}.txt`);
  test(`${name} matches its golden scenarios`, () => {
    assert.ok(existsSync(path), `${name} has no scenario file`);
    const recorded = readFileSync(path, "utf8");
    const titles = recorded.split("\n").filter((line) => line.startsWith("# "));
    assert.ok(titles.length >= minScenarios, `${name} has only ${titles.length} scenarios`);
    const actual = runScenarios(recorded, () => controllers().find((each) => each.name === name)!);
    assertGolden(path, actual);
  });

  test(`${name} plans with every int64 at its limits`, () => {
    const create = () => controllers().find((each) => each.name === name)!;
    for (const limit of int64Limits)
      runScenarios(readFileSync(path, "utf8"), () => withShadow(create(), create(), limit));
  });
}

/** Before each of the controller's plans, runs the shadow on a copy of the world in which every int64 is `limit`. */
function withShadow(controller: Controller, shadow: Controller, limit: bigint): Controller {
  const plan: Controller["plan"] = (view, key, nowMs, ...rest) => {
    const copy = Object.assign(new World(), { nowMs, respond: (view as World).respond });
    for (const resource of view.resources()) {
      copy.list(resource);
      for (const object of view.list(resource)) setEveryInt64(copy.put(resource, object), limit);
    }
    assert.doesNotMatch(copy.runOnce(shadow, key).join("\n"), /NaN/);
    return controller.plan(view, key, nowMs, ...rest);
  };
  const { name, triggers, writes, reads, initialKeys } = controller;
  return { name, triggers, writes, plan, ...(reads && { reads }), ...(initialKeys && { initialKeys }) };
}
