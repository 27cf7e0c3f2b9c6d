/**
 * Runs a tier of tests, and lists the most expensive files and the skipped tests.
 *
 *   node scripts/run-tests.ts unit|smoke|e2e|slow [--install] [--coverage] [--record-times]
 *     [--NODE-FLAG=VALUE ...] [GROUP|FOLDER|FILE ...]
 *
 * `--install` first installs the programs that the tests need. If TRIVET_ALLOWED_SKIPS is set, to a comma-separated
 * list of keys of `needs`, a test that is skipped for any other reason fails the run.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { interruptedExitCode, runOnTestHosts } from "./test-host.ts";
import { cliTools } from "./test-programs/clients.ts";
import { canHidePrograms, runWithDeclaredPrograms } from "./test-runner/declared-programs.ts";
import {
  formatSkips,
  readReport,
  reportDirectory,
  splitArguments,
  formatSummary,
  unexpectedSkips,
} from "./test-runner/reports.ts";
import type { Skip } from "./test-runner/skip-reporter.ts";
import { selectFiles, SelectionError, tierNames } from "./test-runner/tiers.ts";
import type { Tier } from "./test-runner/tiers.ts";
import { formatLargest, readRecordedTimes, recordTimes, schedule } from "./test-runner/times.ts";

interface Runner {
  /** How many files run in parallel, each in a lane that takes the next file when it is free. */
  lanes: number;
  /** Each lane gets a test host. Those without a core of their own start a file only while CPU time is unused. */
  usesTestHosts: boolean;
  timeoutMs?: number;
}

const isRoot = process.getuid?.() === 0;
const cores = availableParallelism();
const nodeFlags = [
  `--import=${import.meta.resolve("#main/own-imports.ts")}`,
  "--disable-warning=ExperimentalWarning",
];
const ownFlags = ["--install", "--coverage", "--record-times"];

// Tests wait for much of their time, so there are more of them than cores.
const unit: Runner = { lanes: 2 * cores, usesTestHosts: false };
const endToEnd: Runner = {
  lanes: isRoot ? Math.min(6, 3 * cores) : 1,
  usesTestHosts: isRoot,
  timeoutMs: 1_800_000,
};
/** These clusters have up to eight nodes, so each needs a core of its own. */
const scenarios: Runner = { ...endToEnd, lanes: Math.min(endToEnd.lanes, 3, cores), timeoutMs: 7_200_000 };
const soak: Runner = { ...scenarios, lanes: 1 };
/** The guests are isolated already, and building them needs the network. */
const machines: Runner = { lanes: 2, usesTestHosts: false };
/** A machine runs one cluster of guests at a time. */
const guests: Runner = { ...machines, lanes: 1 };

try {
  process.exitCode = await main(process.argv[2], process.argv.slice(3));
} catch (error) {
  if (!(error instanceof SelectionError)) throw error;
  console.error(error.message);
  process.exitCode = 2;
}

async function main(name: string | undefined, args: string[]): Promise<number> {
  const tier = tierNames.find((each) => each === name);
  if (tier === undefined)
    throw new SelectionError(`unknown test tier "${name}": use ${tierNames.join(", ")}`);
  const { flags, files: names } = splitArguments(args.filter((arg) => !ownFlags.includes(arg)));
  const files = selectFiles(tier, names);
  if (args.includes("--install") && !install(tier, files)) return 1;

  const isBasic = tier === "unit" || tier === "smoke";
  const isNested = process.env["TRIVET_TEST_TIER"] !== undefined;
  process.env["TRIVET_TEST_TIER"] = tier;
  if (isBasic && canHidePrograms && !isNested) {
    const again = [process.execPath, ...process.execArgv, import.meta.filename, tier];
    return runWithDeclaredPrograms([...again, ...args.filter((arg) => arg !== "--install")]);
  }
  if (args.includes("--coverage")) return measureCoverage(flags, files);

  process.env["NODE_COMPILE_CACHE"] = `${import.meta.dirname}/../node_modules/.cache/tests`;
  if (!isBasic) process.env["PATH"] = `${cliTools.path("")}:${process.env["PATH"]}`;
  using reports = mkdtempDisposableSync(join(tmpdir(), "trivet-reports-"));
  using commands = mkdtempDisposableSync(join(tmpdir(), "trivet-commands-"));
  if (tier === "e2e" && isRoot) process.env["TRIVET_TEST_COMMANDS"] = commands.path;

  let code = 0;
  for (const [runner, batch] of Map.groupBy(files, (file) => runnerOf(tier, file)))
    if (code !== interruptedExitCode)
      code = Math.max(code, await runFiles(runner, flags, batch, reports.path));

  const results = new Map(files.map((file) => [file, readReport(reportDirectory(reports.path, file))]));
  const measured = new Map([...results].flatMap(([file, { times }]) => (times ? [[file, times]] : [])));
  if (files.length > 1) process.stdout.write(formatLargest(measured) + formatSummary([...results.values()]));
  if (args.includes("--record-times")) recordTimes(measured);
  return Math.max(code, reportSkips([...results.values()].flatMap(({ skips }) => skips)));
}

function install(tier: Tier, files: readonly string[]): boolean {
  const commands: string[][] = [];
  const node = [process.execPath, ...process.execArgv];
  const setUp = (script: string, ...args: string[]): void =>
    void commands.push([...node, `${import.meta.dirname}/../e2e/setup/${script}`, ...args]);
  const platforms = files.filter((file) => /platforms\/[^/]*\.slow\.ts$/.test(file));
  const packages = files.filter((file) => /packages\/.*\.slow\.ts$/.test(file));
  if (platforms.length < files.length) setUp("install-test-packages.ts", tier);
  if (platforms.length > 0) setUp("install-platforms.ts", ...platforms);
  if (packages.length > 0) setUp("install-clean-roots.ts", ...packages);
  return commands.every(
    ([program = "", ...args]) => spawnSync(program, args, { stdio: "inherit" }).status === 0,
  );
}

function runnerOf(tier: Tier, file: string): Runner {
  if (/\/(replicated|guests)\/.*\.slow\.ts$/.test(file)) return guests;
  if (file.endsWith(".slow.ts")) return file.includes("/machines/") ? machines : soak;
  if (tier === "slow") return scenarios;
  return tier === "unit" ? unit : endToEnd;
}

/** V8 does not count the blocks of code that comes from the compile cache, so this run has none. */
function measureCoverage(flags: readonly string[], files: readonly string[]): number {
  const reporters = ["spec", `${import.meta.dirname}/test-runner/coverage-reporter.ts`].flatMap((each) => [
    `--test-reporter=${each}`,
    "--test-reporter-destination=stdout",
  ]);
  const argv = ["--test", "--experimental-test-coverage", `--test-concurrency=${unit.lanes}`, ...reporters];
  return (
    spawnSync(process.execPath, [...nodeFlags, ...argv, ...flags, ...files], { stdio: "inherit" }).status ?? 1
  );
}

/** Returns the highest exit code. */
async function runFiles(runner: Runner, flags: string[], files: string[], reports: string): Promise<number> {
  const { usesTestHosts, timeoutMs } = runner;
  const recorded = readRecordedTimes();
  const length = Math.min(runner.lanes, files.length);
  const lanes = Array.from({ length }, (_, index) => {
    const hasCore = index < cores || !usesTestHosts;
    return [
      `${import.meta.dirname}/test-runner/lane.ts`,
      reports,
      ...(usesTestHosts ? ["--on-test-host"] : []),
      ...(hasCore ? [] : ["--when-idle"]),
      ...(length === 1 ? ["--live"] : []),
      ...nodeFlags,
      ...(timeoutMs === undefined ? [] : [`--test-timeout=${timeoutMs}`]),
      ...flags,
      ...schedule(files, recorded, { hasCore }),
    ];
  });
  if (usesTestHosts) return runOnTestHosts(lanes.map((args) => [process.execPath, ...args]));
  const exits = lanes.map((args) => once(spawn(process.execPath, args, { stdio: "inherit" }), "exit"));
  return Math.max(...(await Promise.all(exits)).map(([code]) => (code as number | null) ?? 1));
}

/** Returns the exit code. */
function reportSkips(skips: readonly Skip[]): number {
  console.log(skips.length > 0 ? `\nSkipped tests:\n${formatSkips(skips)}` : "\nNo test was skipped.");
  const unexpected = unexpectedSkips(skips, process.env["TRIVET_ALLOWED_SKIPS"]);
  if (unexpected.length === 0) return 0;
  console.error(
    `\nFailed, because TRIVET_ALLOWED_SKIPS does not allow these skips:\n${formatSkips(unexpected)}`,
  );
  return 1;
}
