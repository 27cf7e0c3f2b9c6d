/**
 * Pauses and resumes a whole lab. The node processes are stopped, and everything else on the hosts is frozen. Pods
 * therefore keep their memory, and no lease, toleration or fencing deadline is running when the clocks jump. The pause
 * is recorded first and erased last, so `resumeLab` works after an interruption or a reboot.
 */
import { existsSync } from "node:fs";
import { waitUntil } from "#lib/async/wait.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { freezeCgroup, requireFreezer, thawCgroup } from "#lib/host/freezer.ts";
import { pauseNoticeCommand } from "#ops/service/pause-notice.ts";
import { stopTimeoutMs, withdrawalSignal } from "#ops/service/process-control.ts";
import { cgroupOf } from "./cgroups.ts";
import { labSummary } from "./cluster.ts";
import { installContexts } from "./contexts.ts";
import { startDaemon, stopDaemon } from "./daemons.ts";
import { Lab, openLab } from "./lab.ts";
import { lockLab } from "./locks.ts";
import { labCommand } from "./names.ts";
import { findProcess } from "./node-process.ts";
import { identifyProcess, isAlive, signal, waitForExit } from "./processes.ts";
import { waitForCluster } from "./readiness.ts";
import { allOrFirstError } from "./restart.ts";
import type { StartOptions } from "./restart.ts";
import { pausedMessage, requireState, saveState, updateState } from "./state.ts";
import type { LabState, Pause } from "./state.ts";

const withdrawalTimeoutMs = 10_000;

/**
 * Pauses the lab, or finishes an interrupted pause. `whileFrozen` runs before any other command can change the lab.
 * The caller must hold the lab's pause lock.
 */
export async function freezeLab(
  dir: string,
  { program }: StartOptions,
  whileFrozen?: (state: LabState) => Promise<void>,
): Promise<void> {
  await using _lock = await lockLab(dir, "exclusive");
  const state = await requireState(dir);
  if (state.restoring !== undefined) throw new Error(pausedMessage(state));
  if (state.pause === undefined && state.hosts.some(({ init }) => isAlive(init))) {
    state.pause = planPause(state);
    await saveState(state);
  }
  await stopNodes(state, program.dataDir);
  await Promise.all(state.hosts.map(({ name }) => freezeCgroup(cgroupOf(state.id, name))));
  await whileFrozen?.(state);
}

/** Answers the clients of a paused lab's kubeconfig. Without this, they see a refused connection. */
export async function announcePause(state: LabState, { program, progress }: StartOptions): Promise<void> {
  const [first] = state.hosts;
  if (!isAlive(first?.init)) return;
  const dataDir = new Lab(state).pathOf(first.name, program.dataDir);
  const argv = [
    "nsenter",
    "-t",
    String(first.init.pid),
    "-n",
    ...pauseNoticeCommand(dataDir, pausedMessage(state)),
  ];
  await startDaemon(state, "notice", argv).catch((error: unknown) =>
    progress?.(`warning: failed to announce the pause to kubectl: ${errorMessage(error)}`),
  );
}

/**
 * Continues what the pause has recorded, boots the hosts that have been powered off since, and waits for the cluster.
 * Does nothing unless the lab is paused. The caller must hold the lab's pause lock.
 */
export async function thawLab(dir: string, options: StartOptions): Promise<void> {
  const { program, progress = () => {}, timeoutSeconds = 120 } = options;
  const pause = await endPause(dir, program.dataDir);
  if (pause === undefined) return;
  const lab = await openLab(dir);
  const booted = pause.poweredOn.filter((name) => !isAlive(lab.host(name).init));
  const sinceMs = Date.now();
  const stopped = booted.filter((name) => !pause.running.includes(name));
  await allOrFirstError([
    ...pause.running.map((name) => lab.start(name)),
    ...stopped.map((name) => lab.powerOn(name)),
  ]);
  await lab.connect();
  if (booted.length > 0) await installContexts(dir, labSummary(lab, program).kubeconfig, progress);

  const awaited = reachableQuorum(lab, pause.running);
  if (!awaited.some(({ role }) => role === "control-plane"))
    return progress("not waiting for the nodes, because too few are running and connected");
  await waitForCluster(
    awaited.map((host) => ({ ...host, dataDir: lab.pathOf(host.name, program.dataDir) })),
    { hosts: booted.filter((name) => awaited.some((host) => host.name === name)), sinceMs },
    timeoutSeconds * 1000,
  );
}

function planPause(state: LabState): Pause {
  requireFreezer();
  const hosts = new Lab(state).status();
  for (const { name, state: hostState } of hosts) {
    if (hostState === "paused")
      throw new Error(
        `node ${name} is paused: resume it first with \`${labCommand(state.dir, "resume", name)}\``,
      );
    if (findProcess(state.id, name, /\/main\/trivet\.[jt]s upgrade\b/) !== undefined)
      throw new Error(`an upgrade is running on ${name}: wait for it to finish`);
  }
  return {
    poweredOn: hosts.filter((host) => host.state !== "off").map(({ name }) => name),
    running: hosts.filter((host) => host.state === "running").map(({ name }) => name),
  };
}

async function endPause(dir: string, dataDir: string): Promise<Pause | undefined> {
  await using _lock = await lockLab(dir, "exclusive");
  const state = await requireState(dir);
  const { pause } = state;
  if (pause === undefined) return undefined;
  // An interrupted pause may have left nodes that have withdrawn from fencing. Only a restart makes them take part again.
  await stopNodes(state, dataDir);
  await stopDaemon(state, "notice");
  for (const { name } of state.hosts) thawCgroup(cgroupOf(state.id, name));
  await updateState(state, (latest) => delete latest.pause);
  return pause;
}

/** All nodes withdraw from fencing while they have a quorum. Otherwise the last ones would have to kill their pods. */
async function stopNodes(state: LabState, dataDir: string): Promise<void> {
  const lab = new Lab(state);
  const nodes = lab.status().flatMap(({ name, pid }) => {
    const process = pid === undefined ? undefined : identifyProcess(pid);
    return process === undefined ? [] : { name, process };
  });
  for (const { name } of nodes) thawCgroup(cgroupOf(state.id, name));
  const promising = () => nodes.filter(({ name }) => existsSync(lab.pathOf(name, `${dataDir}/fencing`)));
  // A node without a promise gets the signal too, because it may be about to make one.
  for (const { process } of nodes) signal(process, withdrawalSignal);
  await waitUntil(() => promising().length === 0, { timeoutMs: withdrawalTimeoutMs });
  await Promise.all(
    nodes.map(async ({ process }) => {
      for (const name of ["SIGTERM", "SIGKILL"] as const) {
        signal(process, name);
        await waitForExit(process, stopTimeoutMs);
      }
    }),
  );
}

/** Returns the running hosts that are in no partition, or none if they are too few to elect a leader. */
function reachableQuorum(lab: Lab, running: readonly string[]): Lab["hosts"] {
  const connected = lab
    .status()
    .filter(({ name, cutOffFrom }) => running.includes(name) && cutOffFrom.length === 0);
  const members = (hosts: readonly { role: string }[]) =>
    hosts.filter(({ role }) => role !== "worker").length;
  // The voters are not known, so only one member may be missing.
  const hasQuorum = members(connected) >= Math.max(members(lab.hosts) - 1, Math.min(members(lab.hosts), 2));
  return hasQuorum ? connected.map(({ name }) => lab.host(name)) : [];
}
