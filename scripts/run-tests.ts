/**
 * Runs the tests, and ends by saying what was skipped and what would bring it.
 *
 *   node scripts/run-tests.ts unit|e2e|all|machines|packages [--FLAG=OF-NODE ...] [FILE ...]
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { commandLines } from "./clients.ts";
import { runOnTestHost } from "./test-host.ts";

interface Suite {
  files: string;
  flags: readonly string[];
  /** NAME=VALUE */
  environment: readonly string[];
  run(argv: readonly string[]): Promise<number> | number;
}

const unit: Suite = {
  files: "src/**/*.test.ts",
  flags: ["--test-concurrency=4"],
  environment: ["NODE_COMPILE_CACHE=node_modules/.cache/tests"],
  run: runHere,
};
const e2e: Suite = {
  files: "e2e/**/*.test.ts",
  flags: ["--test-concurrency=1", "--test-timeout=1800000"],
  environment: [`PATH=${commandLines.path("")}:${process.env["PATH"]}`],
  run: process.getuid?.() === 0 ? runOnTestHost : runHere,
};
const packages: Suite = { ...e2e, files: "e2e/packages/*.roots.ts" };
const machines: Suite = {
  files: "e2e/machines/debian-*.ts",
  flags: ["--test-concurrency=2"],
  environment: [],
  run: runHere,
};
const choices = new Map([
  ["unit", [unit]],
  ["e2e", [e2e]],
  ["all", [unit, e2e]],
  ["machines", [machines]],
  ["packages", [packages]],
]);

function runHere([command = "", ...args]: readonly string[]): number {
  return spawnSync(command, args, { stdio: "inherit" }).status ?? 1;
}

function commandOf(suite: Suite, given: readonly string[], skippedFile: string): string[] {
  const { flags = [], files = [suite.files] } = Object.groupBy(given, (each) =>
    each.startsWith("-") ? "flags" : "files",
  );
  const reporters = [
    "--test-reporter=spec",
    "--test-reporter-destination=stdout",
    `--test-reporter=${import.meta.dirname}/skip-reporter.ts`,
    `--test-reporter-destination=${skippedFile}`,
  ];
  return [
    "env",
    ...suite.environment,
    process.execPath,
    "--test",
    ...suite.flags,
    ...reporters,
    ...flags,
    ...files,
  ];
}

const [choice = "", ...given] = process.argv.slice(2);
const suites = choices.get(choice);
if (suites === undefined) {
  console.error(`no tests are named "${choice}": there are ${[...choices.keys()].join(", ")}`);
  process.exit(2);
}
const reports = mkdtempSync(join(tmpdir(), "trivet-skipped-"));
try {
  for (const [index, suite] of suites.entries()) {
    process.exitCode = await suite.run(commandOf(suite, given, join(reports, String(index))));
    if (process.exitCode !== 0) break;
  }
  const skipped = readdirSync(reports)
    .map((name) => readFileSync(join(reports, name), "utf8"))
    .join("");
  if (skipped !== "") process.stdout.write(`\nSkipped, and what would bring it:\n${skipped}`);
  else if (process.exitCode === 0) console.log("\nNo test was skipped.");
} finally {
  rmSync(reports, { recursive: true });
}
