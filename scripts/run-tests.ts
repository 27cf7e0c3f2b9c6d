/**
 * Runs the tests, and ends by saying what was skipped and what would bring it.
 *
 *   node scripts/run-tests.ts unit|e2e|all|machines|packages [--FLAG=OF-NODE ...] [FILE ...]
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { readIfThere } from "#cluster/files.ts";
import { commandLines } from "./clients.ts";
import { runOnTestHosts } from "./test-host.ts";

interface Suite {
  files: string;
  flags: readonly string[];
  /** NAME=VALUE */
  environment: readonly string[];
  /** Into how many lanes its files are dealt, which run side by side. */
  lanes: number;
  /** A program for each lane. Gives the worst exit code. */
  run(programs: readonly string[][]): Promise<number> | number;
}

const isRoot = process.getuid?.() === 0;
const compileCache = `NODE_COMPILE_CACHE=${import.meta.dirname}/../node_modules/.cache/tests`;

const unit: Suite = {
  files: "src/**/*.test.ts",
  flags: ["--test-concurrency=4"],
  environment: [compileCache],
  lanes: 1,
  run: runHere,
};
const e2e: Suite = {
  files: "e2e/**/*.test.ts",
  flags: ["--test-concurrency=1", "--test-timeout=1800000"],
  environment: [compileCache, `PATH=${commandLines.path("")}:${process.env["PATH"]}`],
  // They wait for much of their time. Each lane has a host of its own, and a core's share of the machine.
  lanes: isRoot ? Math.min(2, availableParallelism()) : 1,
  run: isRoot ? runOnTestHosts : runHere,
};
const packages: Suite = { ...e2e, files: "e2e/packages/*.roots.ts", lanes: 1 };
const machines: Suite = {
  files: "e2e/machines/debian-*.ts",
  flags: ["--test-concurrency=2"],
  environment: [],
  lanes: 1,
  run: runHere,
};
const choices = new Map([
  ["unit", [unit]],
  ["e2e", [e2e]],
  ["all", [unit, e2e]],
  ["machines", [machines]],
  ["packages", [packages]],
]);

function runHere(programs: readonly string[][]): number {
  return Math.max(
    ...programs.map(([command = "", ...args]) => spawnSync(command, args, { stdio: "inherit" }).status ?? 1),
  );
}

/** The first lane reports as it goes, the others when all have ended. */
async function runSuite(suite: Suite, given: readonly string[], reports: string): Promise<number> {
  const { flags = [], files = [suite.files] } = Object.groupBy(given, (each) =>
    each.startsWith("-") ? "flags" : "files",
  );
  const count = files.includes(suite.files) ? suite.lanes : Math.min(suite.lanes, files.length);
  const lanes = Array.from({ length: count }, (_, index) => ({
    shard: `${index + 1}/${count}`,
    directory: mkdtempSync(join(reports, "lane-")),
  }));
  const code = await suite.run(
    lanes.map(({ shard, directory }, index) => [
      "env",
      ...suite.environment,
      process.execPath,
      "--test",
      ...suite.flags,
      `--test-shard=${shard}`,
      "--test-reporter=spec",
      `--test-reporter-destination=${index === 0 ? "stdout" : join(directory, "report")}`,
      `--test-reporter=${import.meta.dirname}/skip-reporter.ts`,
      `--test-reporter-destination=${join(directory, "skipped")}`,
      ...flags,
      ...files,
    ]),
  );
  for (const { directory } of lanes) process.stdout.write(readIfThere(join(directory, "report")) ?? "");
  return code;
}

const [choice = "", ...given] = process.argv.slice(2);
const suites = choices.get(choice);
if (suites === undefined) {
  console.error(`no tests are named "${choice}": there are ${[...choices.keys()].join(", ")}`);
  process.exit(2);
}
const reports = mkdtempSync(join(tmpdir(), "trivet-reports-"));
try {
  for (const suite of suites) {
    process.exitCode = await runSuite(suite, given, reports);
    if (process.exitCode !== 0) break;
  }
  const skipped = readdirSync(reports)
    .map((name) => readIfThere(join(reports, name, "skipped")) ?? "")
    .join("");
  if (skipped !== "") process.stdout.write(`\nSkipped, and what would bring it:\n${skipped}`);
  else if (process.exitCode === 0) console.log("\nNo test was skipped.");
} finally {
  rmSync(reports, { recursive: true });
}
