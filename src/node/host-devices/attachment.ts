/** Keeps the device access of one running container equal to the connected devices that it was given. */
import * as v from "valibot";
import { Semaphore } from "#lib/async/semaphore.ts";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { parseJson } from "#lib/base/validate.ts";
import { PinnedFile } from "#lib/host/pinned.ts";
import { applyEdits } from "#node/resource-managers/plan/cdi.ts";
import type { OciSpec } from "#node/resource-managers/plan/cdi.ts";
import { nodeMode, syncNodes } from "./host/container-dev.ts";
import { DeviceCgroup } from "./host/device-cgroup.ts";
import type { Guard, Guards } from "./host/guards.ts";
import { isStillConnected } from "./host/scan.ts";
import { containerNodesOf } from "./plan/grants.ts";
import type { Assignment, ContainerNode } from "./plan/grants.ts";

/** Lists the nodes that a container started with. Their cgroup rules are the last ones in its spec. */
const injectedAnnotation = "trivet.dev/device-nodes";
const injectedSchema = v.array(
  v.object({ path: v.string(), type: v.picklist(["b", "c"]), major: v.number(), minor: v.number() }),
);

const ruleSchema = v.object({
  allow: v.boolean(),
  type: v.optional(v.string()),
  major: v.optional(v.number()),
  minor: v.optional(v.number()),
  access: v.string(),
});
const infoSchema = v.object({
  pid: v.number(),
  runtimeSpec: v.object({
    annotations: v.optional(v.record(v.string(), v.string())),
    linux: v.object({ cgroupsPath: v.string(), resources: v.object({ devices: v.array(ruleSchema) }) }),
  }),
});

/** Adds the devices to the spec of a container that has not started. No CDI file is needed, or can be out of date. */
export function injectDevices(oci: OciSpec, assignments: readonly Assignment[]): void {
  const nodes = containerNodesOf(assignments);
  applyEdits(oci, { deviceNodes: nodes.map((each) => ({ ...each, fileMode: nodeMode, permissions: "rw" })) });
  oci.annotations = { ...oci.annotations, [injectedAnnotation]: JSON.stringify(nodes) };
}

export class Attachment {
  readonly #guards: Guards;
  readonly #pid: number;
  readonly #cgroup: DeviceCgroup;
  readonly #isPrivileged: boolean;
  readonly #mutex = new Semaphore(1);
  #assignments: readonly Assignment[] = [];
  /** The container's nodes. Until the first update, an earlier kubelet may have changed them. */
  #nodes: readonly ContainerNode[];
  /** Identifies the assignments that are completely applied. */
  #applied: string | undefined;
  #guard: Guard | undefined;
  #isClosed = false;

  /** `info` is containerd's verbose status of the container. */
  constructor(info: string, guards: Guards) {
    const { pid, runtimeSpec } = parseJson(infoSchema, info, "the container's status");
    const { annotations = {}, linux } = runtimeSpec;
    this.#guards = guards;
    this.#pid = pid;
    this.#nodes = parseJson(injectedSchema, annotations[injectedAnnotation] ?? "[]", injectedAnnotation);
    const { devices } = linux.resources;
    const fixed = devices.slice(0, devices.length - this.#nodes.length).filter(({ allow }) => allow);
    this.#isPrivileged = fixed.some(({ type = "a" }) => type === "a");
    this.#cgroup = new DeviceCgroup(linux.cgroupsPath, fixed);
  }

  /** False if the container may have access that it should not have, or lack access. */
  get hasWantedNodes(): boolean {
    return JSON.stringify(this.#nodes) === JSON.stringify(containerNodesOf(this.#connected()));
  }

  /** Without an argument, only removes the devices that have been unplugged. */
  update(assignments = this.#assignments): Promise<void> {
    this.#assignments = assignments;
    return this.#mutex.use(async () => {
      const connected = this.#connected();
      const nodes = containerNodesOf(connected);
      const key = JSON.stringify([nodes, connected.map(({ device }) => device.inode)]);
      if (this.#isClosed || key === this.#applied) return;
      this.#applied = undefined;
      if (!this.#isPrivileged) {
        this.#cgroup.allowOnly(nodes);
        await this.#replaceGuard(connected);
      }
      const stale = this.#nodes
        .map(({ path }) => path)
        .filter((old) => !nodes.some(({ path }) => path === old));
      await syncNodes({ pid: this.#pid, processList: this.#cgroup.processList }, nodes, stale);
      this.#nodes = nodes;
      this.#applied = key;
    });
  }

  /** Activates the guard, which exits immediately if the container has. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#mutex.use(async () => this.#guard?.activate());
  }

  #connected(): Assignment[] {
    return this.#assignments.filter(({ device }) => isStillConnected(device));
  }

  async #replaceGuard(connected: readonly Assignment[]): Promise<void> {
    await using pins = new AsyncDisposableStack();
    const nodes = new Map<string, PinnedFile>();
    for (const { device } of connected) {
      const pinned = await PinnedFile.trusted(device.node).catch(ignoreErrorCodes("ENOENT"));
      // The removal of a node has queued another update.
      if (pins.use(pinned)?.stats.ino === device.inode) nodes.set(device.node, pinned!);
    }
    const previous = this.#guard;
    this.#guard = nodes.size > 0 ? await this.#guards.start(this.#cgroup.processList, nodes) : undefined;
    previous?.dismiss();
  }
}
