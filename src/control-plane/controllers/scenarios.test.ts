/**
 * Runs the golden scenarios in `testdata/CONTROLLER.txt`. UPDATE_GOLDEN=1 regenerates the output after each "----" and
 * leaves the commands unchanged. `scenario.test-support.ts` describes the format.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { controllersFor } from "#control-plane/manager/control-loops.ts";
import type { ManagerOptions } from "#control-plane/manager/options.ts";
import type { Controller } from "./controller.ts";
import { runScenarios } from "./scenario.test-support.ts";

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
    if (process.env["UPDATE_GOLDEN"] === "1") writeFileSync(path, actual);
    else assert.equal(actual, recorded);
  });
}
