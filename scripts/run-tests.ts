/**
 * Runs a tier of tests, and lists the skipped tests with their reasons.
 *
 *   node scripts/run-tests.ts unit|smoke|e2e|slow [--install] [--coverage] [--NODE-FLAG=VALUE ...] [GROUP|FOLDER|FILE ...]
 *
 * `--install` first installs the programs that the tests need. If TRIVET_ALLOWED_SKIPS is set, to a comma-separated
 * list of keys of `needs`, a test that is skipped for any other reason fails the run.
 */
import { spawnSync } from "node:child_process";
import { mkdtempDisposableSync, mkdtempSync, readdirSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { interruptedExitCode, runOnTestHosts } from "./test-host.ts";
import { cliTools } from "./test-programs/clients.ts";
import {
  formatSkips,
  readReport,
  reporterFlags,
  splitArguments,
  formatSummary,
  unexpectedSkips,
} from "./test-runner/reports.ts";
import { selectFiles, SelectionError, tierNames } from "./test-runner/tiers.ts";
import type { Tier } from "./test-runner/tiers.ts";

interface Runner {
  flags: readonly string[];
  /** How many files run in parallel, each in a lane that takes the next file when it is free. */
  lanes: number;
  /** Runs one command for each lane, and returns the highest exit code. */
  run(commands: readonly string[][]): Promise<number> | number;
}

const isRoot = process.getuid?.() === 0;
const ownImports = `--import=${import.meta.resolve("#main/own-imports.ts")}`;
const coverageFlags = [
  "--experimental-test-coverage",
  `--test-reporter=${import.meta.dirname}/test-runner/coverage-reporter.ts`,
  "--test-reporter-destination=stdout",
];

/** These files start first, so that no lane ends long after the others. */
const longest =
  /upgrade|keys|machines?\.|tutorial|wireguard|roles|outcomes|workloads|single-node|recovery|dashboard|eviction|sequences/;

// Tests wait for much of their time, so there are more of them than cores.
const unit: Runner = {
  flags: [`--test-concurrency=${2 * availableParallelism()}`],
  lanes: 1,
  run: runLocally,
};
const endToEnd: Runner = {
  flags: ["--test-concurrency=1", "--test-timeout=1800000"],
  lanes: isRoot ? Math.min(3, availableParallelism() + 1) : 1,
  run: isRoot ? runOnTestHosts : runLocally,
};
/** These clusters have up to eight nodes, so each needs a core of its own. */
const scenarios: Runner = {
  ...endToEnd,
  flags: ["--test-concurrency=1", "--test-timeout=7200000"],
  lanes: Math.min(endToEnd.lanes, availableParallelism()),
};
const soak: Runner = { ...scenarios, lanes: 1 };
/** The guests are isolated already, and building them needs the network. */
const machines: Runner = { flags: ["--test-concurrency=2"], lanes: 1, run: runLocally };
/** A machine runs one cluster of guests at a time. */
const guests: Runner = { ...machines, flags: ["--test-concurrency=1"] };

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
  const parsed = splitArguments(args.filter((arg) => arg !== "--install"));
  const flags = parsed.flags.flatMap((flag) => (flag === "--coverage" ? coverageFlags : [flag]));
  const files = selectFiles(tier, parsed.files);
  if (args.includes("--install") && !install(tier, files)) return 1;

  process.env["TRIVET_TEST_TIER"] = tier;
  // V8 does not count the blocks of code that comes from the compile cache.
  if (!args.includes("--coverage"))
    process.env["NODE_COMPILE_CACHE"] = `${import.meta.dirname}/../node_modules/.cache/tests`;
  if (tier === "e2e" || tier === "slow") process.env["PATH"] = `${cliTools.path("")}:${process.env["PATH"]}`;

  using reports = mkdtempDisposableSync(join(tmpdir(), "trivet-reports-"));
  let code = 0;
  for (const [runner, batch] of Map.groupBy(files, (file) => runnerOf(tier, file)))
    if (code !== interruptedExitCode)
      code = Math.max(code, await runFiles(runner, flags, batch, reports.path));
  return Math.max(code, reportSkips(reports.path));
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
  return runLocally(commands) === 0;
}

function runnerOf(tier: Tier, file: string): Runner {
  if (/\/(replicated|guests)\/.*\.slow\.ts$/.test(file)) return guests;
  if (file.endsWith(".slow.ts")) return file.includes("/machines/") ? machines : soak;
  if (tier === "slow") return scenarios;
  return tier === "unit" ? unit : endToEnd;
}

function runLocally(commands: readonly string[][]): number {
  return Math.max(
    ...commands.map(([program = "", ...args]) => spawnSync(program, args, { stdio: "inherit" }).status ?? 1),
  );
}

async function runFiles(
  runner: Runner,
  userFlags: string[],
  files: string[],
  reports: string,
): Promise<number> {
  const flags = [ownImports, "--disable-warning=ExperimentalWarning", ...runner.flags, ...userFlags];
  const lanes = Math.min(runner.lanes, files.length);
  if (lanes === 1) {
    const reporting = reporterFlags(mkdtempSync(join(reports, "run-")), { isLive: true });
    return runner.run([[process.execPath, "--test", ...flags, ...reporting, ...files]]);
  }
  const queue = files.toSorted((a, b) => Number(longest.test(b)) - Number(longest.test(a)));
  const lane = [process.execPath, `${import.meta.dirname}/test-runner/lane.ts`, reports, ...flags, ...queue];
  const code = await runner.run(
    Array.from({ length: lanes }, (_, index) =>
      index < availableParallelism() ? lane : [...lane, "--when-idle"],
    ),
  );
  process.stdout.write(
    formatSummary(files.map((file) => readReport(join(reports, encodeURIComponent(file))))),
  );
  return code;
}

/** Returns the exit code. */
function reportSkips(reports: string): number {
  const skips = readdirSync(reports).flatMap((name) => readReport(join(reports, name)).skips);
  console.log(skips.length > 0 ? `\nSkipped tests:\n${formatSkips(skips)}` : "\nNo test was skipped.");
  const unexpected = unexpectedSkips(skips, process.env["TRIVET_ALLOWED_SKIPS"]);
  if (unexpected.length === 0) return 0;
  console.error(
    `\nFailed, because TRIVET_ALLOWED_SKIPS does not allow these skips:\n${formatSkips(unexpected)}`,
  );
  return 1;
}
