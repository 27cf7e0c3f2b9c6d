/**
 * Runs the processes that connect a lab to the machine's network. Each has its own cgroup next to those of the hosts,
 * so that it can be found after a crash, and is never mistaken for another process after a reboot.
 */
import { mkdir, open, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { startProcess } from "#lib/host/subprocess.ts";
import { createCgroups, hostCgroups, killCgroups, processesOf } from "./cgroups.ts";
import type { LabState } from "./state.ts";

export type Daemon = "internet" | "notice" | "ports";

/** When a daemon is ready, it writes to this file descriptor and closes it. */
export const readyFd = 3;

export function isDaemonRunning(lab: LabState, daemon: Daemon): boolean {
  return processesOf(lab.id, daemon).length > 0;
}

/** Replaces the daemon if it runs, and resolves when it is ready. Rejects with its last line of output if it exits. */
export async function startDaemon(lab: LabState, daemon: Daemon, argv: readonly string[]): Promise<void> {
  await stopDaemon(lab, daemon);
  await createCgroups(lab.id, daemon);
  await mkdir(join(lab.dir, "logs"), { recursive: true });
  const logFile = join(lab.dir, "logs", `${daemon}.log`);
  await using log = await open(logFile, "w");
  const joins = hostCgroups(lab.id, daemon).map((path) => `echo $$ > '${path}/cgroup.procs'`);
  const child = await startProcess("sh", ["-ec", [...joins, 'exec "$@"'].join("\n"), "sh", ...argv], {
    cwd: "/",
    detached: true,
    stdio: ["ignore", log.fd, log.fd, "pipe"],
  });
  child.unref();
  if ((await text(child.stdio[readyFd] as Readable)) !== "") return;
  await stopDaemon(lab, daemon);
  throw new Error((await readFile(logFile, "utf8")).trim().split("\n").at(-1) || `${argv[0]} exited`);
}

export function stopDaemon(lab: LabState, daemon: Daemon): Promise<void> {
  return killCgroups(lab.id, daemon);
}
