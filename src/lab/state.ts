/**
 * Stores the state of a lab in `lab.json`. A lab simulates several "hosts" on one real "machine", and a "service" is a
 * process that it starts on a host. Resources are recorded before they are created, so that a later command can find
 * and remove them all, even after a crash.
 */
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import * as v from "valibot";
import { waitUntil } from "#lib/async/wait.ts";
import { hasCode } from "#lib/base/errors.ts";
import { parseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";

import { identifyProcess, isAlive } from "./processes.ts";
import type { ProcessId } from "./processes.ts";

const processId = v.object({ pid: v.number(), startTicks: v.number() });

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

const labState = v.object({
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
  /** The mount points that the lab created on the machine. */
  madePaths: v.array(v.string()),
});
export type LabState = v.InferOutput<typeof labState>;

const fileName = "lab.json";
const lockName = "lab.lock";
const lockTimeoutMs = 10_000;

export async function loadState(dir: string): Promise<LabState | undefined> {
  const path = join(dir, fileName);
  const text = readIfExists(path);
  return text === undefined ? undefined : parseJson(labState, text, path);
}

export async function saveState(state: LabState): Promise<void> {
  const text = `${JSON.stringify(state, null, 2)}\n`;
  await writeFileAtomic(join(state.dir, fileName), text, { mode: 0o644, directoryMode: 0o755 });
}

/** Saves one host, and preserves changes that other commands made to other hosts. */
export async function saveHost(state: LabState, host: HostState): Promise<void> {
  await updateState(state.dir, (latest) => {
    latest.hosts = latest.hosts.map((each) => (each.name === host.name ? host : each));
  });
}

/** Appends the host that `create` derives from the state on disk, and copies all hosts into `state`. */
export async function appendHost(
  state: LabState,
  create: (latest: LabState) => HostState,
): Promise<HostState> {
  await updateState(state.dir, (latest) => {
    latest.hosts.push(create(latest));
    state.hosts = latest.hosts;
  });
  return state.hosts.at(-1)!;
}

/** Applies `change` to the faults on disk, and copies the result into `state`. */
export async function changeFaults(state: LabState, change: (faults: FaultState) => void): Promise<void> {
  await updateState(state.dir, (latest) => {
    change(latest.faults);
    state.faults = latest.faults;
  });
}

export async function saveRelay(state: LabState, relay: ProcessId): Promise<void> {
  await updateState(state.dir, (latest) => {
    latest.relay = relay;
  });
}

/** Updates the state under a lock, because commands may run concurrently, for example to kill all nodes together. */
async function updateState(dir: string, change: (latest: LabState) => void): Promise<void> {
  await lock(dir);
  try {
    const latest = await loadState(dir);
    if (latest === undefined) throw new Error(`the lab in ${dir} was removed by another command`);
    change(latest);
    await saveState(latest);
  } finally {
    await rm(join(dir, lockName), { force: true });
  }
}

async function lock(dir: string): Promise<void> {
  const path = join(dir, lockName);
  const acquired = await waitUntil(
    async () => {
      try {
        await writeFile(path, JSON.stringify(identifyProcess(process.pid)), { flag: "wx" });
        return true;
      } catch (error) {
        if (!hasCode(error, "EEXIST")) throw error;
      }
      const holder = await readFile(path, "utf8").catch(() => "");
      // An empty file is still being written, or its writer died. In the latter case, the wait times out.
      if (holder !== "" && !isAlive(parseJson(processId, holder, path))) await rm(path, { force: true });
      return false;
    },
    { timeoutMs: lockTimeoutMs },
  );
  if (!acquired) throw new Error(`another command holds ${path}: wait for it to finish, or remove that file`);
}
