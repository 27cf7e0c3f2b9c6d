/**
 * One of several processes that work through the same list of test files, each on its own test host. A lane claims a
 * file by creating its directory in REPORTS, and prints the file's report in one piece when it has finished.
 *
 *   node scripts/test-runner/lane.ts REPORTS [--when-idle] [--NODE-FLAG=VALUE ...] FILE ...
 *
 * With `--when-idle`, the lane claims a file only while the other lanes leave CPU time unused.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { hasIdleCpu } from "./idle-cpu.ts";
import { readReport, reporterFlags, reportUnfinished, splitArguments } from "./reports.ts";

const loadSampleMs = 5000;

const [reports = "", ...args] = process.argv.slice(2);
const { flags, files } = splitArguments(args.filter((arg) => arg !== "--when-idle"));
/** Node applies this limit to each test. A file that leaves a handle open after its last test would never end. */
const timeoutMs = Number(flags.findLast((flag) => flag.startsWith("--test-timeout="))?.split("=")[1] ?? 0);

for (const file of files) {
  const directory = join(reports, encodeURIComponent(file));
  if (args.includes("--when-idle")) await waitUntilIdleOrClaimed(directory);
  if (!claim(directory)) continue;
  const startedMs = performance.now();
  const argv = ["--test", ...flags, ...reporterFlags(directory, { isLive: false }), file];
  const { status, error } = spawnSync(process.execPath, argv, { stdio: "inherit", timeout: timeoutMs });
  if (status !== 0 || error !== undefined) process.exitCode = 1;
  if (error !== undefined) reportUnfinished(directory, `✖ ${file} did not finish: ${error.message}`);
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  process.stdout.write(`\n${file} (${seconds} s)\n${readReport(directory).tests}`);
}

async function waitUntilIdleOrClaimed(directory: string): Promise<void> {
  while (!existsSync(directory)) if (await hasIdleCpu(loadSampleMs)) return;
}

function claim(directory: string): boolean {
  try {
    mkdirSync(directory);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
}
