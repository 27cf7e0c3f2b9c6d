/**
 * Stores the state of a lab in `lab.json`. A lab simulates several "hosts" on one real "machine", and a "service" is a
 * process that it starts on a host. Resources are recorded before they are created, so that a later command can find
 * and remove them all, even after a crash.
 */
import { join } from "node:path";
import * as v from "valibot";
import { parseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";

import { closeLabDirectory, stateName } from "./lab-directory.ts";
import { lockState, removedLabError } from "./locks.ts";
import { labCommand } from "./names.ts";

const processId = v.object({ pid: v.number(), startTicks: v.number(), bootId: v.exactOptional(v.string()) });

/** Connections to `local` on the machine's loopback address are passed to `remote` on a node. */
const publishedPort = v.object({ local: v.number(), remote: v.number() });
export type PublishedPort = v.InferOutput<typeof publishedPort>;

const relayDelay = v.object({
  /** The base delay of each frame. */
  ms: v.number(),
  /** The maximum random delay that is added, which reorders frames. */
  jitterMs: v.number(),
  /** The percentage of frames that are duplicated. */
  duplicatePercent: v.number(),
});
export type RelayDelay = v.InferOutput<typeof relayDelay>;

const serviceState = v.object({
  argv: v.array(v.string()),
  env: v.record(v.string(), v.string()),
  /** If true, `start` does not restart the service. */
  once: v.boolean(),
  logFile: v.string(),
  process: v.exactOptional(processId),
});
export type ServiceState = v.InferOutput<typeof serviceState>;

const hostState = v.object({
  name: v.string(),
  /** Starts at 1. Node N has address 10 + N in the lab's subnet, and switch port pN. */
  index: v.number(),
  /** The address in the lab's primary IP family. */
  address: v.string(),
  /** The address in the secondary IP family. */
  secondAddress: v.exactOptional(v.string()),
  role: v.picklist(["control-plane", "worker", "witness"]),
  /** The host's init process. The host is on while this process is alive. */
  init: v.exactOptional(processId),
  paused: v.boolean(),
  /** True if a power cut shut down the disk image's file system, or was about to. */
  needsRemount: v.exactOptional(v.boolean()),
  /** The host's services by name. `start` restarts them. */
  services: v.record(v.string(), serviceState),
});
export type HostState = v.InferOutput<typeof hostState>;

const faultState = v.object({
  /** Each [from, to] pair drops the frames in that direction. */
  cuts: v.array(v.tuple([v.string(), v.string()])),
  /** The percentage of frames to drop, by sending host. */
  loss: v.record(v.string(), v.number()),
  /** The delay, by sending host. Requires the user-space switch. */
  delay: v.exactOptional(v.record(v.string(), relayDelay)),
});
export type FaultState = v.InferOutput<typeof faultState>;

/** What a resume brings back. */
const pause = v.object({
  poweredOn: v.array(v.string()),
  /** The hosts whose node was running. */
  running: v.array(v.string()),
});
export type Pause = v.InferOutput<typeof pause>;

export const labState = v.object({
  version: v.literal(1),
  /** Used in the names of the switch's namespace, the machine's network device and the cgroups. */
  id: v.string(),
  dir: v.string(),
  /** The subnet of the primary IP family. */
  subnet: v.string(),
  /** Address of the machine itself in the lab's subnet. */
  machineAddress: v.string(),
  /** The subnet and machine address of the secondary family, in a dual-stack lab. */
  second: v.exactOptional(v.object({ subnet: v.string(), machineAddress: v.string() })),
  hosts: v.array(hostState),
  faults: faultState,
  /** True if the lab uses the user-space switch instead of a kernel bridge. */
  userSwitch: v.exactOptional(v.boolean()),
  /** The process of the user-space switch. */
  relay: v.exactOptional(processId),
  /** The size of each host's /var/lib file system. If absent, /var/lib is a plain directory on the machine. */
  diskSizeMiB: v.exactOptional(v.number()),
  /** True if the wall clock of each host's services can be shifted. */
  movableClocks: v.exactOptional(v.boolean()),
  /** True if the hosts can reach the machine's networks. */
  internet: v.exactOptional(v.boolean()),
  ports: v.exactOptional(v.array(publishedPort)),
  /** The accounts whose kubeconfig may have the lab's context. */
  kubeconfigOwners: v.exactOptional(
    v.array(v.object({ uid: v.number(), gid: v.number(), home: v.string() })),
  ),
  /** Present while the whole lab is paused. */
  pause: v.exactOptional(pause),
  /** The snapshot that is replacing the hosts' disks. Until that has finished, they are unusable. */
  restoring: v.exactOptional(v.string()),
  /** The mount points that the lab created on the machine. */
  madePaths: v.array(v.string()),
});
export type LabState = v.InferOutput<typeof labState>;

export async function loadState(dir: string): Promise<LabState | undefined> {
  const path = join(dir, stateName);
  const text = readIfExists(path);
  if (text === undefined) return undefined;
  closeLabDirectory(dir);
  return parseJson(labState, text, path);
}

/** Like `loadState`, for a lab that existed when the command started. */
export async function requireState(dir: string): Promise<LabState> {
  const state = await loadState(dir);
  if (state === undefined) throw removedLabError(dir);
  return state;
}

export function isPaused({ pause, restoring }: LabState): boolean {
  return pause !== undefined || restoring !== undefined;
}

export function pausedMessage({ dir, restoring }: LabState): string {
  const command = `"trivet ${labCommand(dir, "resume")}"`;
  return restoring === undefined
    ? `the lab is paused: resume it with ${command}`
    : `the restore of snapshot ${restoring} is unfinished: finish it with ${command}`;
}

export async function saveState(state: LabState): Promise<void> {
  const text = `${JSON.stringify(state, null, 2)}\n`;
  await writeFileAtomic(join(state.dir, stateName), text);
}

/**
 * Updates a host in place with what other commands have saved, in order to change it. The caller must hold its lock.
 * Rejects while the lab is paused.
 */
export async function reloadHost(state: LabState, host: HostState): Promise<void> {
  const latest = await requireState(state.dir);
  if (isPaused(latest)) throw new Error(pausedMessage(latest));
  const saved = latest.hosts.find(({ name }) => name === host.name);
  if (saved === undefined) throw removedLabError(state.dir);
  delete host.init;
  delete host.needsRemount;
  Object.assign(host, saved);
}

/** Saves one host, and preserves changes that other commands made to other hosts. The caller must hold its lock. */
export async function saveHost(state: LabState, host: HostState): Promise<void> {
  await updateState(state, (latest) => {
    latest.hosts = latest.hosts.map((each) => (each.name === host.name ? host : each));
  });
}

/**
 * Runs `change` on the saved state, under its lock. Then saves the result, and copies what the hosts share into `state`.
 */
export async function updateState<T>(
  state: LabState,
  change: (latest: LabState) => T | Promise<T>,
): Promise<T> {
  await using _lock = await lockState(state.dir);
  const latest = await requireState(state.dir);
  try {
    return await change(latest);
  } finally {
    // A change that fails may already have started the relay.
    await saveState(latest);
    state.faults = latest.faults;
    state.hosts.push(...latest.hosts.slice(state.hosts.length));
  }
}
