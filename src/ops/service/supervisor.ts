/** Runs the node without systemd, under a detached `supervise.sh` whose PID is stored in DATA/supervisor.pid. */
import { closeSync, existsSync, openSync, rmSync } from "node:fs";
import { join } from "node:path";
import { waitForProcessExit, sendSignal } from "#lib/host/processes.ts";
import { readRotatedLog } from "#lib/host/rotate-log.ts";
import type { NodeProcess } from "#lib/host/pid-file.ts";
import { processFromPidFile, writePidFile } from "#lib/host/pid-file.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import type { ServiceManager } from "./service-manager.ts";
import { superviseScript } from "./service-manager.ts";

const bytesPerLine = 1024;

export function supervisor(dataDir: string): ServiceManager {
  const logPath = join(dataDir, "trivet.log");
  const isActive = (): boolean => findSupervisor(dataDir) !== undefined;
  return {
    logLocation: logPath,
    isActive,
    async start(launcher) {
      const log = openSync(logPath, "a", 0o600);
      const child = await startProcess("/bin/sh", [superviseScript, launcher, dataDir], {
        detached: true,
        stdio: ["ignore", log, log],
        cwd: "/",
      }).finally(() => closeSync(log));
      child.unref();
      writePidFile(pidPath(dataDir), child.pid!);
    },
    async stop(timeoutMs) {
      const found = findSupervisor(dataDir);
      if (found !== undefined) {
        // The supervisor forwards the signal. Its process group includes the node, but not containerd.
        sendSignal(found.pid, "SIGTERM");
        if (!(await waitForProcessExit(isActive, timeoutMs))) sendSignal(-found.pid, "SIGKILL");
      }
      rmSync(pidPath(dataDir), { force: true });
    },
    readLog: (count) =>
      existsSync(logPath)
        ? readRotatedLog(logPath, count * bytesPerLine)
            .trimEnd()
            .split("\n")
            .slice(-count)
        : [],
  };
}

export function findSupervisor(dataDir: string): NodeProcess | undefined {
  return processFromPidFile(pidPath(dataDir));
}

function pidPath(dataDir: string): string {
  return join(dataDir, "supervisor.pid");
}
