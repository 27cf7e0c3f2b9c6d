/**
 * Restarts the node during an upgrade, in the same way that it was started: through systemd, through Trivet's
 * supervisor script, or directly with a log file, as `trivet lab` does.
 */
import { openSync, statSync } from "node:fs";
import { readTail } from "#lib/host/file-tail.ts";
import { waitForProcessExit } from "#lib/host/processes.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import type { TrialNode } from "./trial.ts";
import {
  findNode,
  serviceManagerOf,
  readRestarts,
  restartNode,
  stopNode,
  stopTimeoutMs,
} from "#ops/service/process-control.ts";
import { exitCauseFromLog, explainExit } from "#ops/service/restarts.ts";

type Restarter = Pick<TrialNode, "restart" | "exitReason">;

const tailBytes = 32_768;

/** A node whose output goes to a terminal or a pipe is restarted in the background. */
export function createRestarter(dataDir: string, launcher: string): Restarter {
  const output = `/proc/${findNode(dataDir)?.pid}/fd/2`;
  if (!serviceManagerOf(dataDir).isActive() && statSync(output, { throwIfNoEntry: false })?.isFile())
    return directRestarter(dataDir, launcher, openSync(output, "a"));
  return {
    restart: () => restartNode(dataDir, launcher),
    exitReason() {
      const lastExit = readRestarts(dataDir);
      return lastExit && explainExit(dataDir, lastExit.code);
    },
  };
}

function directRestarter(dataDir: string, launcher: string, log: number): Restarter {
  let child: ChildProcess | undefined;
  const isRunning = (): boolean => child?.exitCode === null && child.signalCode === null;
  return {
    async restart() {
      await stopNode(dataDir, stopTimeoutMs);
      // Also kill the previous child, which may have hung before writing its PID file.
      child?.kill("SIGKILL");
      await waitForProcessExit(isRunning, stopTimeoutMs);
      const args = [launcher, "serve", "--data-dir", dataDir, "--no-create"];
      child = await startProcess("/bin/sh", args, { detached: true, stdio: ["ignore", log, log] });
      child.unref();
    },
    exitReason() {
      if (child === undefined || isRunning()) return undefined;
      if (child.exitCode === null) return `the process was killed by ${child.signalCode}`;
      return exitCauseFromLog(child.exitCode, readTail(`/proc/self/fd/${log}`, tailBytes).split("\n"));
    },
  };
}
