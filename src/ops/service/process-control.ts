/**
 * Starts and stops the node in the background, and determines whether it is running, restarting or failed. With or
 * without systemd, the node's PID is stored in DATA/trivet.pid and its last exit in DATA/restarts.
 */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as v from "valibot";
import { findRootProcesses } from "#lib/host/process-identity.ts";
import { sendSignal, sharesNamespace, waitForProcessExit } from "#lib/host/processes.ts";
import { removeDurably } from "#lib/host/files.ts";
import type { NodeProcess } from "#lib/host/pid-file.ts";
import { processFromPidFile, writePidFile as writeProcess } from "#lib/host/pid-file.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import type { ServiceManager } from "./service-manager.ts";
import { requireNotSuperseded } from "./superseded.ts";
import { findSupervisor, supervisor } from "./supervisor.ts";
import { hasUnit, systemctl, systemd, isSystemdAvailable } from "./systemd.ts";
import { unitName } from "./systemd-units.ts";

/** Makes a running worker or witness renew its certificate immediately. */
export const renewalSignal = "SIGUSR2";
/** Announces a host shutdown. The node terminates its pods and then exits. */
export const shutdownSignal = "SIGPWR";
/**
 * Makes a node withdraw from fencing, as the first step of a stop. A withdrawal needs a quorum, so when a whole cluster
 * stops, all nodes must withdraw before the first one exits.
 */
export const withdrawalSignal = "SIGURG";
/** How long a node may take to stop gracefully. */
export const stopTimeoutMs = 30_000;

/** The content of DATA/restarts. `ends` counts the unexpected exits since the node last ran for a full minute. */
const restartsSchema = v.object({
  ends: v.number(),
  /** The last exit code, or 128 plus the signal number. */
  code: v.number(),
  /** The Unix time of the last exit. */
  atSeconds: v.number(),
  /** The backoff between that exit and the next start. */
  pauseSeconds: v.number(),
});
export type Restarts = v.InferOutput<typeof restartsSchema>;

export type RunState =
  | { phase: "running" | "starting" | "stopped" }
  /** The node exited unexpectedly. A failed node is not restarted. */
  | { phase: "restarting" | "failed"; lastExit: Restarts };

export function runState(dataDir: string): RunState {
  if (findNode(dataDir) !== undefined) return { phase: "running" };
  const isActive = serviceManagerOf(dataDir).isActive();
  const lastExit = readRestarts(dataDir);
  if (lastExit === undefined) return { phase: isActive ? "starting" : "stopped" };
  return { phase: isActive ? "restarting" : "failed", lastExit };
}

/** Returns whether the node is running, starting or about to be restarted. */
export function isStarted(dataDir: string): boolean {
  return !["stopped", "failed"].includes(runState(dataDir).phase);
}

/** Returns the service manager that runs the node, or that last ran it. */
export function serviceManagerOf(dataDir: string): ServiceManager {
  return findSupervisor(dataDir) === undefined && hasUnit(dataDir) ? systemd(dataDir) : supervisor(dataDir);
}

/** Returns the node's process, or undefined if it is not running. */
export function findNode(dataDir: string): NodeProcess | undefined {
  return processFromPidFile(nodePidPath(dataDir));
}

/** Returns undefined if the node is not running. Its version may differ from this command's. */
export function runningVersion(dataDir: string): string | undefined {
  return findNode(dataDir)?.version;
}

/** Returns undefined if the node has not exited unexpectedly since it was started. */
export function readRestarts(dataDir: string): Restarts | undefined {
  try {
    return tryParseJson(restartsSchema, readFileSync(restartsPath(dataDir)));
  } catch {
    return undefined;
  }
}

/** Called by the node itself when it starts. */
export function writePidFile(dataDir: string): void {
  writeProcess(nodePidPath(dataDir), process.pid);
  removeDurably(retiredMarkPath(dataDir));
}

/**
 * This marker exists from the removal of the node's package until the next start. It allows a purge to delete the data.
 */
export function retiredMarkPath(dataDir: string): string {
  return join(dataDir, "retired");
}

export function removePidFile(dataDir: string): void {
  rmSync(nodePidPath(dataDir), { force: true });
}

/** Starts the node without waiting for it. Does nothing if it is already started. */
export async function startNode(
  dataDir: string,
  launcher: string,
  manager = isSystemdAvailable() ? systemd : supervisor,
): Promise<"started" | "running"> {
  requireNotSuperseded(dataDir);
  if (isStarted(dataDir)) return "running";
  rmSync(restartsPath(dataDir), { force: true });
  await manager(dataDir).start(launcher);
  return "started";
}

/** Stops the node gracefully, and kills it after the timeout. The node stays stopped, even after a reboot. */
export async function stopNode(dataDir: string, timeoutMs: number): Promise<"stopped" | "not running"> {
  const wasStarted = isStarted(dataDir);
  await serviceManagerOf(dataDir).stop(timeoutMs);
  // A node that is still running was started in the foreground.
  for (const signal of ["SIGTERM", "SIGKILL"] as const) {
    sendSignal(findNode(dataDir)?.pid, signal);
    await waitForProcessExit(() => findNode(dataDir) !== undefined, timeoutMs);
  }
  removePidFile(dataDir);
  rmSync(restartsPath(dataDir), { force: true });
  return wasStarted ? "stopped" : "not running";
}

/** Stops a node whose PID file was moved or deleted with its data directory. Its supervisor then exits too. */
export async function stopLostNode(dataDir: string, timeoutMs: number): Promise<void> {
  const ending = ["", "serve", "--data-dir", dataDir, "--no-create"].join("\0");
  const find = (): number[] =>
    findRootProcesses((args) => args.join("\0").endsWith(ending)).filter((pid) =>
      sharesNamespace(pid, "mnt"),
    );
  for (const signal of ["SIGTERM", "SIGKILL"] as const) {
    for (const pid of find()) sendSignal(pid, signal);
    await waitForProcessExit(() => find().length > 0, timeoutMs);
  }
}

/** Signals the node to terminate its pods and exit. After `timeoutMs`, stops the node regardless of its pods. */
export async function shutDownNode(dataDir: string, timeoutMs: number): Promise<"stopped" | "not running"> {
  const wasStarted = isStarted(dataDir);
  const pid = findNode(dataDir)?.pid;
  sendSignal(pid, shutdownSignal);
  await waitForProcessExit(() => pid !== undefined && findNode(dataDir)?.pid === pid, timeoutMs);
  await stopUntilBoot(dataDir);
  return wasStarted ? "stopped" : "not running";
}

/** Returns once the node has stopped and is starting. After a power loss in between, the node starts at boot. */
export async function restartNode(dataDir: string, launcher: string): Promise<void> {
  await stopUntilBoot(dataDir);
  await startNode(dataDir, launcher);
}

/** Stops the node, but leaves its systemd unit enabled. */
async function stopUntilBoot(dataDir: string): Promise<void> {
  if (findSupervisor(dataDir) === undefined && hasUnit(dataDir) && systemd(dataDir).isActive()) {
    systemctl("stop", unitName(dataDir));
    rmSync(restartsPath(dataDir), { force: true });
  } else if (isStarted(dataDir)) await stopNode(dataDir, stopTimeoutMs);
}

/** Stops a node that cannot start, and keeps its last exit so that its phase is "failed". */
export async function markFailed(dataDir: string, lastExit: Restarts): Promise<void> {
  await stopNode(dataDir, stopTimeoutMs);
  writeFileSync(restartsPath(dataDir), `${JSON.stringify(lastExit)}\n`);
}

function nodePidPath(dataDir: string): string {
  return join(dataDir, "trivet.pid");
}

function restartsPath(dataDir: string): string {
  return join(dataDir, "restarts");
}
