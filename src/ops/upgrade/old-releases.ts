/**
 * Runs this release's checks for 0.5.0, which does not call `upgrade-check`. While it stages a release, it runs that
 * release's `version` command, with the output in `DATA_DIR/releases/log`. If that fails, the upgrade stops and shows the
 * last line. Delete this file when 0.5.0 is no longer the previous release.
 */
import { appendFileSync, readlinkSync, statSync } from "node:fs";
import { commandLineOf } from "#lib/host/processes.ts";
import { describeRisks } from "./plan.ts";
import { checkRelease } from "./release-checks.ts";

export async function checkWhileStaged(): Promise<void> {
  const dataDir = /^(.+)\/releases\/log$/.exec(readlinkSync("/proc/self/fd/1"))?.[1];
  const caller = commandLineOf(process.ppid);
  // Otherwise the caller is `upgrade-step`, for a command on another node, which checks the cluster there.
  if (dataDir === undefined || !caller.includes("upgrade")) return;
  const { risks, notes } = await checkRelease(dataDir, caller.includes("--cluster"));
  if (risks.length > 0 && !caller.includes("--force")) throw new Error(describeRisks(risks));
  showToUser([...risks.map((each) => `warning: ${each}`), ...notes.map((each) => `note: ${each}`)]);
}

/**
 * The command shows no output of a `version` that succeeds, so this writes to the command's own terminal or pipe. A
 * socket cannot be opened again, and the command would overwrite what is appended to a file.
 */
function showToUser(lines: readonly string[]): void {
  const stderr = `/proc/${process.ppid}/fd/2`;
  const target = statSync(stderr, { throwIfNoEntry: false });
  if (lines.length > 0 && (target?.isCharacterDevice() || target?.isFIFO()))
    appendFileSync(stderr, `\n${lines.map((each) => `  ${each}\n`).join("")}`);
}
