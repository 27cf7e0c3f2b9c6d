/** Invokes upstream's `e2e.test` for `npm run conformance`, through Ginkgo's CLI if the suite's directory has it. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, mkdtempDisposableSync, openSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { run } from "../harness/harness.ts";
import { nodeCount } from "./cluster.ts";
import type { Options } from "./options.ts";
import { parseReport } from "./report.ts";
import type { Report } from "./report.ts";
import type { TestSet } from "./test-sets.ts";

/** Linux limits one argument to 128 KiB. */
const namesPerFlag = 100;
/** Their setup panics if a create keeps failing, as after a lost response. Ginkgo then discards every result. */
const panicsOnLeaderKill = "Servers with support for API chunking";

/** Names the selected tests. These are dry runs, so that a wrong selection fails before the cluster starts. */
export async function listTests(
  { suite, focus, skip, killIntervalMs }: Options,
  sets: readonly TestSet[],
): Promise<string[]> {
  const names = new Set<string>();
  using scratch = mkdtempDisposableSync(join(tmpdir(), "trivet-dry-run-"));
  for (const [index, set] of sets.entries()) {
    const path = join(scratch.path, `${index}.json`);
    const flags = [
      "dry-run",
      "no-color",
      `json-report=${path}`,
      `label-filter=${set.labels}`,
      `focus=${focus ?? "."}`,
      ...[...(set.skip ?? []), skip].filter(Boolean).map((pattern) => `skip=${pattern}`),
      ...(killIntervalMs === undefined ? [] : [`skip=${panicsOnLeaderKill}`]),
    ].map((flag) => `--ginkgo.${flag}`);
    const { stdout, stderr } = await run(suite.binary, [...flags, ...(set.suiteFlags ?? [])]);
    if (!existsSync(path)) {
      const [cause] = /^panic: .*/m.exec(stderr) ?? [(stderr || stdout).trim().slice(0, 500)];
      throw new Error(`failed to list the tests of ${suite.binary}: ${cause}`);
    }
    // Ginkgo would select the tests that match either focus, instead of both.
    const setFocus = new RegExp(set.focus ?? "");
    for (const { name } of parseReport(readFileSync(path, "utf8")).tests)
      if (setFocus.test(name)) names.add(name);
  }
  return [...names].toSorted();
}

interface ClusterAccess {
  kubeconfig: string;
  /** Wraps a command line, if the cluster is in another network namespace. */
  inNetwork?: (program: string, ...args: string[]) => [string, string[]];
}

/** Runs the selected tests against a cluster, and resolves with whether the run passed. */
export type RunTests = (cluster: ClusterAccess) => Promise<boolean>;

interface TestRun extends ClusterAccess {
  sets: readonly TestSet[];
  names: readonly string[];
  directory: string;
}

/** Runs each named test once. Ginkgo runs the serial tests after the parallel ones. */
export async function runTests(
  { suite, procs, deadlineMs }: Options,
  { sets, names, directory, kubeconfig, inNetwork = (program, ...args) => [program, args] }: TestRun,
): Promise<Report> {
  if (deadlineMs !== undefined && deadlineMs <= Date.now())
    throw new Error("the time limit expired before the first test. Raise --time-limit.");
  const flags = [
    ...focusFlags(names),
    "no-color",
    "timeout=24h",
    "silence-skips",
    "json-report=report.json",
    // Intercepted output is lost with a process that panics.
    "output-interceptor-mode=none",
    "v",
  ];
  // Without --num-nodes, only the first process counts the nodes, and the others skip multi-node tests.
  const suiteFlags = [
    `--kubeconfig=${kubeconfig}`,
    `--num-nodes=${nodeCount}`,
    "--provider=skeleton",
    "--disable-log-dump",
    ...sets.flatMap((set) => set.suiteFlags ?? []),
  ];
  const args =
    suite.ginkgo === undefined
      ? flags.map((flag) => `--ginkgo.${flag}`)
      : [
          ...flags.map((flag) => `--${flag}`),
          `--procs=${Math.min(procs, names.length)}`,
          `--output-dir=${directory}`,
          suite.binary,
          "--",
        ];
  const logPath = join(directory, "e2e.log");
  const log = openSync(logPath, "w");
  const child = spawn(...inNetwork(suite.ginkgo ?? suite.binary, ...args, ...suiteFlags), {
    cwd: directory,
    env: { ...process.env, NO_PROXY: "*", PATH: `${suite.directory}:${process.env["PATH"]}` },
    stdio: ["ignore", log, log],
    detached: true,
  });
  closeSync(log);
  const timer =
    deadlineMs === undefined ? undefined : setTimeout(interrupt, deadlineMs - Date.now(), child.pid!);
  await once(child, "exit");
  clearTimeout(timer);
  const reportPath = join(directory, "report.json");
  if (!existsSync(reportPath)) throw new Error(`the suite exited without a report. See ${logPath}.`);
  return parseReport(readFileSync(reportPath, "utf8"));
}

/** After a second signal, Ginkgo skips the tests' cleanup and only writes its report. Two equal signals could merge. */
function interrupt(processGroup: number): void {
  console.log("the time limit has expired");
  for (const signal of ["SIGINT", "SIGTERM"]) process.kill(-processGroup, signal);
}

/** Ginkgo matches a focus against the suite's description followed by the test's name. */
function* focusFlags(names: readonly string[]): Iterable<string> {
  for (let start = 0; start < names.length; start += namesPerFlag) {
    const literals = names.slice(start, start + namesPerFlag).map((name) => `\\Q${name}\\E`);
    yield `focus=^Kubernetes e2e suite (?:${literals.join("|")})$`;
  }
}
