/**
 * Runs the scenarios in `testdata`. Each block of commands is followed by `----` and its recorded output.
 * `UPDATE_GOLDEN=1` rewrites only that output; the `expect` commands and the invariants are still checked.
 * `testing/scenario.ts` describes the language.
 */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import test from "node:test";
import { assertGolden } from "#lib/testing/golden.test-support.ts";
import { Scenario } from "./testing/scenario.ts";

const directory = join(import.meta.dirname, "testdata");

for (const name of readdirSync(directory).sort()) {
  const path = join(directory, name);
  const recorded = readFileSync(path, "utf8");
  const title = /^# (.*)$/m.exec(recorded)?.[1] ?? "";
  test(`scenario ${name.replace(".txt", "")}: ${title}`, () => {
    const actual = runScenario(recorded);
    assertGolden(path, actual);
  });
}

/** Runs a scenario and returns its text with the actual output. */
function runScenario(text: string): string {
  const scenario = new Scenario();
  const blocks = text.trimEnd().split(/\n\n+/);
  return `${blocks.map((block) => runBlock(scenario, block)).join("\n\n")}\n`;
}

function runBlock(scenario: Scenario, block: string): string {
  const lines = block.split("\n");
  const end = lines.indexOf("----");
  const commands = end < 0 ? lines : lines.slice(0, end);
  const output: string[] = [];
  for (const line of commands) {
    if (line.startsWith("#")) continue;
    try {
      output.push(...scenario.run(line));
    } catch (error) {
      throw new Error(`${line}: ${(error as Error).message}\nafter\n${output.join("\n")}`, { cause: error });
    }
  }
  return [...commands, ...(output.length > 0 ? ["----", ...output] : [])].join("\n");
}
