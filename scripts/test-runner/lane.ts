/**
 * One of several processes that work through the same list of test files. A lane claims a file by creating its directory
 * in REPORTS, and prints the file's report in one piece when it has finished.
 *
 *   node scripts/test-runner/lane.ts REPORTS [OPTION ...] [--NODE-FLAG=VALUE ...] FILE ...
 *
 *   --on-test-host  the lane has a test host to itself
 *   --when-idle     claim a file only while the other lanes leave CPU time unused
 *   --live          print each test when it ends
 */
import { spawnSync } from "node:child_process";
import { closeSync, existsSync, mkdirSync, openSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { hasCode } from "#lib/base/errors.ts";
import { hasIdleCpu } from "./idle-cpu.ts";
import { readReport, reportDirectory, reporterFlags, splitArguments, writeOutcome } from "./reports.ts";
import { usedCpuSeconds } from "./times.ts";

const options = ["--on-test-host", "--when-idle", "--live"];
const loadSampleMs = 3000;

const [reports = "", ...args] = process.argv.slice(2);
const [isOnTestHost = false, waitsForIdle, isLive] = options.map((each) => args.includes(each));
const { flags, files } = splitArguments(args.filter((arg) => !options.includes(arg)));
/** Node applies this limit to each test. A file that leaves a handle open after its last test would never end. */
const timeoutMs = Number(flags.findLast((flag) => flag.startsWith("--test-timeout="))?.split("=")[1] ?? 0);

for (let file; (file = await nextFile()) !== undefined;) {
  const directory = reportDirectory(reports, file);
  if (claim(directory)) runFile(file, directory);
}

async function nextFile(): Promise<string | undefined> {
  for (let mayStart = !waitsForIdle; ; mayStart = await isIdle()) {
    const file = files.find((each) => !existsSync(reportDirectory(reports, each)));
    if (file === undefined || mayStart) return file;
  }
}

/** A sample during which another lane has started a file does not show the load of that file. */
async function isIdle(): Promise<boolean> {
  const claimed = readdirSync(reports).length;
  return (await hasIdleCpu(loadSampleMs)) && readdirSync(reports).length === claimed;
}

function claim(directory: string): boolean {
  try {
    mkdirSync(directory);
    return true;
  } catch (error) {
    if (hasCode(error, "EEXIST")) return false;
    throw error;
  }
}

function runFile(file: string, directory: string): void {
  const output = isLive ? "inherit" : openSync(join(directory, "report"), "a");
  const [startedMs, cpuBefore] = [performance.now(), usedCpuSeconds(isOnTestHost)];
  // `node --test` would add a process for each file.
  const { status, signal, error } = spawnSync(
    process.execPath,
    [...flags, ...reporterFlags(directory), file],
    {
      stdio: ["ignore", output, output],
      timeout: timeoutMs,
    },
  );
  const wallSeconds = (performance.now() - startedMs) / 1000;
  const cpuSeconds = usedCpuSeconds(isOnTestHost) - cpuBefore;
  if (output !== "inherit") closeSync(output);

  const failure = error
    ? `did not finish: ${error.message}`
    : status !== 0 && `exited with ${signal ?? status}`;
  if (failure) process.exitCode = 1;
  writeOutcome(directory, { wallSeconds, cpuSeconds, failure: failure ? `✖ ${file} ${failure}` : "" });
  const heading = `${file} (${wallSeconds.toFixed(1)} s, ${cpuSeconds.toFixed(1)} s of CPU time)`;
  process.stdout.write(`\n${heading}\n${readReport(directory).tests}`);
}
