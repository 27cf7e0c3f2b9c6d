/** Starts and stops the process that tells the API's clients why a paused cluster does not serve them. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { processFromPidFile, writePidFile } from "#lib/host/pid-file.ts";
import { sendSignal, waitForProcessExit } from "#lib/host/processes.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import { pausedMessage } from "./pause-mark.ts";

const exitTimeoutMs = 5_000;

/** `dataDir` belongs to a stopped control-plane node, whose port and certificate the process uses. */
export function pauseNoticeCommand(dataDir: string, message: string): [string, ...string[]] {
  return [process.execPath, join(import.meta.dirname, "pause-notice-process.ts"), dataDir, message];
}

/** Resolves when the process listens or has failed. A failure is harmless: clients see a refused connection. */
export async function startPauseNotice(dataDir: string): Promise<void> {
  await stopPauseNotice(dataDir);
  const [program, ...args] = pauseNoticeCommand(dataDir, pausedMessage);
  const child = await startProcess(program, args, {
    detached: true,
    stdio: ["ignore", "ignore", "ignore", "pipe"],
  });
  child.unref();
  writePidFile(pidPath(dataDir), child.pid!);
  await text(child.stdio[3] as Readable);
}

export async function stopPauseNotice(dataDir: string): Promise<void> {
  const find = () => processFromPidFile(pidPath(dataDir));
  sendSignal(find()?.pid, "SIGKILL");
  await waitForProcessExit(() => find() !== undefined, exitTimeoutMs);
  rmSync(pidPath(dataDir), { force: true });
}

function pidPath(dataDir: string): string {
  return join(dataDir, "pause-notice.pid");
}
