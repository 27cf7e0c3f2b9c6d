/** Parses and validates the command line of `npm run conformance`. */
import { accessSync, constants, globSync, realpathSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { Command, InvalidArgumentError } from "commander";
import { parseGoDurationMs } from "#lib/base/duration.ts";
import { needsGuests, testSets } from "./test-sets.ts";
import type { SetName } from "./test-sets.ts";

export interface Suite {
  directory: string;
  binary: string;
  /** Without Ginkgo's CLI, the tests run in one process. */
  ginkgo: string | undefined;
  imageArchives: string[];
}

export interface Options {
  suite: Suite;
  sets: SetName[];
  focus?: string;
  skip?: string;
  procs: number;
  killIntervalMs?: number;
  idleMs?: number;
  /** When the tests are interrupted, in milliseconds since the epoch. */
  deadlineMs?: number;
  /** The results directory of an earlier run. */
  resume?: string;
  output: string;
}

/** The suite runs in a sandbox, the "test host", which mounts its own directories over these. */
const hiddenDirectories = /^\/(run|var\/lib|var\/log)(\/|$)/;
const setNames = Object.keys(testSets).join(", ");
const maxProcs = 64;
const maxDurationMs = 24 * 3_600_000;

/** Prints the error and exits with code 2 if an argument is invalid. */
export function parseOptions(args: readonly string[]): Options {
  const command = new Command("npm run conformance --")
    .description(
      "Run Kubernetes' end-to-end suite against a lab of three nodes. See docs/reference/conformance.md.",
    )
    .requiredOption("--suite <dir>", "directory with e2e.test, ginkgo, kubectl and image archives", findSuite)
    .option("--set <names>", `comma-separated sets of tests: ${setNames}`, parseSets, ["conformance"])
    .option("--focus <regexp>", "run only the tests of the sets whose names match")
    .option("--skip <regexp>", "skip the tests whose names match")
    .option("--procs <count>", "number of parallel test processes", parseProcs, 7)
    .option("--kill-leader <interval>", "kill the leader's process at this interval, such as 30s", durationMs)
    .option("--idle <duration>", "after the tests, wait this long and report memory again", durationMs)
    .option("--time-limit <duration>", "interrupt the tests this long after the start", durationMs)
    .option("--resume <dir>", "continue the run that wrote this results directory", visiblePath)
    .option("--output <dir>", "where each run creates its results directory", visiblePath, "/var/tmp")
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
    .parse(args, { from: "user" });
  const { set, killLeader, idle, timeLimit, ...options } = command.opts<
    Options & { set: SetName[]; killLeader?: number; idle?: number; timeLimit?: number }
  >();
  const guestSet = set.find(needsGuests);
  if (guestSet !== undefined && (set.length > 1 || (killLeader ?? idle) !== undefined))
    command.error(
      `error: ${guestSet} does not use a lab. Run it without other sets, --kill-leader and --idle.`,
    );
  return {
    ...options,
    sets: set,
    ...(timeLimit !== undefined && { deadlineMs: Date.now() + timeLimit }),
    ...(killLeader !== undefined && { killIntervalMs: killLeader }),
    ...(idle !== undefined && { idleMs: idle }),
  };
}

function parseSets(text: string): SetName[] {
  const names = [...new Set(text.split(","))];
  if (names.every((name): name is SetName => Object.hasOwn(testSets, name))) return names;
  throw new InvalidArgumentError(`The sets are ${setNames}.`);
}

function findSuite(path: string): Suite {
  const directory = visiblePath(path);
  const binary = findExecutable(directory, "e2e.test");
  if (binary === undefined)
    throw new InvalidArgumentError(
      "The directory has no executable e2e.test. See docs/reference/conformance.md.",
    );
  const archives = globSync("{,*/}*.{tar,tar.gz,tgz}", { cwd: directory }).toSorted();
  const imageArchives = archives.map((name) => join(directory, name));
  return { directory, binary, ginkgo: findExecutable(directory, "ginkgo"), imageArchives };
}

function findExecutable(directory: string, name: string): string | undefined {
  const path = join(directory, name);
  try {
    accessSync(path, constants.X_OK);
    return path;
  } catch {
    return undefined;
  }
}

/** Resolves a directory against the one in which the user ran npm. */
function visiblePath(path: string): string {
  const absolute = resolve(process.env["INIT_CWD"] ?? "", path);
  if (statSync(absolute, { throwIfNoEntry: false })?.isDirectory() !== true)
    throw new InvalidArgumentError("No such directory.");
  const real = realpathSync(absolute);
  if (hiddenDirectories.test(real))
    throw new InvalidArgumentError("The test host cannot see /run, /var/lib or /var/log. Use /var/tmp.");
  return real;
}

function parseProcs(text: string): number {
  const count = Number(text);
  if (Number.isInteger(count) && count >= 1 && count <= maxProcs) return count;
  throw new InvalidArgumentError(`Expected a whole number from 1 to ${maxProcs}.`);
}

/** A bare number is in seconds. */
function durationMs(text: string): number {
  try {
    const ms = parseGoDurationMs(/^\d+$/.test(text) ? `${text}s` : text);
    if (ms >= 1_000 && ms <= maxDurationMs) return ms;
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
  }
  throw new InvalidArgumentError("Expected a duration from 1s to 24h, such as 30s or 10m.");
}
