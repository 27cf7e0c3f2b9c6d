/**
 * What the node and its containers use now, for all who are told of it. Remembers the last readings: what the processor does at
 * the moment is the difference of two.
 */
import { statfs } from "node:fs/promises";
import { cpus, uptime } from "node:os";
import type { AgentContext } from "../context.ts";
import { podUidLabel } from "../cri/labels.ts";
import { readSupplies } from "../node/machine.ts";
import type { Pod } from "../types.ts";
import { networkUsage } from "./network.ts";
import type { DeviceUsage } from "./network.ts";

export interface NodeView {
  nodeName: string;
  pods(): Pod[];
}

export interface Usage {
  startedAtMs: number;
  cpuNanoSeconds: number;
  /** Undefined until there are two readings. */
  cpuNanoCores: number | undefined;
  workingSetBytes: number;
}

export interface ContainerUsage extends Usage {
  id: string;
  name: string;
  image: string;
  pod: Pod;
  usageBytes: number;
  rssBytes: number;
  writtenBytes: number;
}

export interface MachineUsage extends Usage {
  availableBytes: number;
  disk: DiskUsage;
}

export interface DiskUsage {
  availableBytes: number;
  capacityBytes: number;
  usedBytes: number;
  inodesFree: number;
  inodes: number;
  inodesUsed: number;
}

export interface PodNetwork {
  pod: Pod;
  sandboxId: string;
  devices: DeviceUsage[];
}

interface Reading {
  atMs: number;
  cpuNanoSeconds: number;
  cpuNanoCores: number | undefined;
}

/** Of two readings that follow each other sooner, the second says too little. */
const windowMs = 1000;

export class UsageReader {
  readonly #context: AgentContext;
  readonly #node: NodeView;
  #machine: Reading | undefined;
  #containers = new Map<string, Reading>();

  constructor(context: AgentContext, node: NodeView) {
    this.#context = context;
    this.#node = node;
  }

  async containers(): Promise<ContainerUsage[]> {
    const { cache, runtime } = this.#context;
    const pods = new Map(this.#node.pods().map((pod) => [pod.metadata.uid, pod]));
    const readings = new Map<string, Reading>();
    const found = (await runtime.containerStats()).flatMap(({ attributes, cpu, memory, writableLayer }) => {
      const uid = attributes.labels[podUidLabel] ?? "";
      const pod = pods.get(uid);
      const view = cache.view(uid).containers.find(({ id }) => id === attributes.id);
      // The runtime also lists instances that have ended, which would stand beside their successors under the same name.
      if (pod === undefined || view?.phase !== "running") return [];
      const { id, name, image, startedAtMs } = view;
      const reading = this.#read(this.#containers.get(id), Number(cpu?.usageCoreNanoSeconds?.value ?? 0));
      readings.set(id, reading);
      return {
        id,
        name,
        image,
        pod,
        startedAtMs,
        cpuNanoSeconds: reading.cpuNanoSeconds,
        cpuNanoCores: reading.cpuNanoCores,
        workingSetBytes: Number(memory?.workingSetBytes?.value ?? 0),
        usageBytes: Number(memory?.usageBytes?.value ?? 0),
        rssBytes: Number(memory?.rssBytes?.value ?? 0),
        writtenBytes: Number(writableLayer?.usedBytes?.value ?? 0),
      };
    });
    this.#containers = readings;
    return found;
  }

  async machine(): Promise<MachineUsage> {
    const { clock, memoryCapacityBytes, paths } = this.#context;
    const availableMemoryBytes = (await readSupplies(paths.dataDir))["memory.available"].available;
    const busyMs = cpus().reduce(
      (sum, { times }) => sum + times.user + times.nice + times.sys + times.irq,
      0,
    );
    const reading = this.#read(this.#machine, busyMs * 1_000_000);
    this.#machine = reading;
    return {
      startedAtMs: clock.nowMs() - uptime() * 1000,
      cpuNanoSeconds: reading.cpuNanoSeconds,
      cpuNanoCores: reading.cpuNanoCores,
      availableBytes: availableMemoryBytes,
      workingSetBytes: memoryCapacityBytes - availableMemoryBytes,
      disk: await diskUsage(paths.dataDir),
    };
  }

  /** The devices of pods with a network of their own, which are those of their sandboxes. */
  async network(): Promise<PodNetwork[]> {
    const { cache, cgroups } = this.#context;
    const found = this.#node.pods().map(async (pod) => {
      const sandbox = cache.view(pod.metadata.uid ?? "").sandboxes.find(({ ready }) => ready);
      if (sandbox === undefined || pod.spec.hostNetwork === true) return [];
      const [pid] = await cgroups.processes(pod, sandbox.id);
      return pid === undefined ? [] : [{ pod, sandboxId: sandbox.id, devices: await networkUsage(pid) }];
    });
    return (await Promise.all(found)).flat();
  }

  #read(before: Reading | undefined, cpuNanoSeconds: number): Reading {
    const atMs = this.#context.clock.monotonicMs();
    if (before === undefined) return { atMs, cpuNanoSeconds, cpuNanoCores: undefined };
    const passedMs = atMs - before.atMs;
    if (passedMs < windowMs) return before;
    const cpuNanoCores = Math.round(((cpuNanoSeconds - before.cpuNanoSeconds) * 1000) / passedMs);
    return { atMs, cpuNanoSeconds, cpuNanoCores };
  }
}

export async function diskUsage(path: string): Promise<DiskUsage> {
  const { bsize, blocks, bavail, bfree, files, ffree } = await statfs(path);
  return {
    availableBytes: bavail * bsize,
    capacityBytes: blocks * bsize,
    usedBytes: (blocks - bfree) * bsize,
    inodesFree: ffree,
    inodes: files,
    inodesUsed: files - ffree,
  };
}
