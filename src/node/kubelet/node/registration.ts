/** Registers the Node object, registers it again if it is deleted, updates its status and renews its Lease. */
import { crc32 } from "node:zlib";
import { ownCapability } from "#lib/base/capability.ts";
import { ignoreStatusCodes, StatusError } from "#lib/base/errors.ts";
import type { Logger, Random, Timer } from "#lib/base/ports.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import { mayRollBackAnnotation } from "#kube/contracts/rollback.ts";
import { capabilityAnnotation } from "#kube/contracts/node-capability.ts";
import { isExtendedResource } from "#kube/kinds/core/resource-names.ts";
import type { NodeStatus, Taint } from "#kube/kinds/types/core-v1.d.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { isNodeReady } from "../plan/node-status.ts";
import type { Node } from "../types.ts";
import { NodeLease } from "./lease.ts";
import type { LeaseOptions } from "./lease.ts";

export interface RegistrationOptions extends LeaseOptions {
  logger: Logger;
  random?: Random;
  labels: Readonly<Record<string, string>>;
  /** Extra labels and taints for a newly created Node. Unlike `labels`, they are not restored on an existing Node. */
  initialLabelsAndTaints?: (() => { labels: Record<string, string>; taints: readonly Taint[] }) | undefined;
  /** Set only if the Node has no provider ID, because the field is immutable. */
  providerId?: () => string | undefined;
  mayRollBack?: (() => boolean) | undefined;
  leaseRenewMs: number;
  statusIntervalMs: number;
  /** Receives Node updates, and takes over Lease renewal while a fencing promise is outstanding. */
  fencing?: { readonly hasPromise: boolean; observe(node: Node): void } | undefined;
  /** Called with each version of the Node. */
  onNode?(node: Node): void;
  /** Computes the current status. */
  status(old: NodeStatus | undefined): Promise<NodeStatus>;
  /** Called after a status is written. `before` is the previous status, or undefined for a new Node. */
  onStatus(before: NodeStatus | undefined, after: NodeStatus): void;
}

/** The status is written at this interval even if it has not changed. */
const statusReportIntervalMs = 5 * 60_000;
/** Written with each status, because the Node may have existed before its kubelet. */
const annotations = {
  [capabilityAnnotation]: String(ownCapability),
  "volumes.kubernetes.io/controller-managed-attach-detach": "true",
};

export class Registration {
  #options: RegistrationOptions;
  #node: Node | undefined;
  #informer: IndexedInformer<Node> | undefined;
  #lease: NodeLease;
  #lastText = "";
  #lastConditions = "";
  #lastWrittenMs = -Infinity;
  #timers = new Map<string, Timer>();
  #closed = false;
  #statusRun: Promise<void> | undefined;

  constructor(options: RegistrationOptions) {
    this.#options = options;
    this.#lease = new NodeLease(options);
  }

  get uid(): string | undefined {
    return this.#node?.metadata.uid;
  }

  get node(): Node | undefined {
    return this.#node;
  }

  /** The Node in the informer's cache. Unlike `node`, it cannot be set back by a delayed response to a write. */
  get watchedNode(): Node | undefined {
    return this.#informer?.get(this.#options.nodeName);
  }

  /** Builds the Node from local information, without contacting the API server. */
  async buildLocalNode(): Promise<Node> {
    const { nodeName: name, labels, initialLabelsAndTaints } = this.#options;
    const metadata = { name, uid: "", labels: { ...initialLabelsAndTaints?.().labels, ...labels } };
    return { metadata, status: await this.#options.status(undefined) };
  }

  /** Starts the status loop, which registers the node as soon as the API server responds. */
  start(): void {
    const { client, clock, logger, nodeName, random } = this.#options;
    this.#informer = createInformer<Node>({
      client,
      resource: nodes,
      fieldSelector: `metadata.name=${nodeName}`,
      clock,
      logger,
      ...(random && { random }),
    });
    this.#informer.onChange((node) => {
      this.#observe(node);
      if (node) this.#options.fencing?.observe(node);
      if (node) this.#options.onNode?.(node);
    });
    this.#repeat(
      "status",
      () => this.#statusDelayMs(),
      () => this.refreshStatus(),
    );
  }

  /** Computes the status and writes it if it has changed. */
  async refreshStatus(): Promise<void> {
    this.#statusRun ??= this.#writeStatus().finally(() => {
      this.#statusRun = undefined;
    });
    await this.#statusRun;
  }

  /** Updates the status without waiting for the next interval. A failed update is retried at the next interval. */
  requestStatusUpdate(): void {
    const refresh = () => (this.#closed ? undefined : this.refreshStatus());
    void (this.#statusRun?.then(refresh, refresh) ?? refresh())?.catch(() => undefined);
  }

  close(): void {
    this.#closed = true;
    this.#informer?.stop();
    for (const timer of this.#timers.values()) timer.cancel();
  }

  /** Handles a Node update. If the node controller has marked the node unreachable, corrects the status immediately. */
  #observe(node: Node | undefined): void {
    if (this.#closed || !this.#node) return;
    // If the Node was deleted or replaced, register again.
    this.#node = node?.metadata.uid === this.uid ? node : undefined;
    if (this.#node && conditionsText(this.#node.status) === this.#lastConditions) return;
    this.#lastText = "";
    // A failure is retried at the next interval.
    this.refreshStatus().catch(() => undefined);
  }

  /** Polls every second while the node is not Ready, so that it becomes Ready promptly. */
  #statusDelayMs(): number {
    return isNodeReady(this.#node?.status) ? this.#options.statusIntervalMs : 1_000;
  }

  /**
   * Aligns the renewals of all nodes to the same half second (subject to clock skew), so that the datastore's disks
   * wake up only once per interval. A per-node offset within that window avoids a burst of API requests.
   */
  #leaseDelayMs(): number {
    const { clock, leaseRenewMs, nodeName } = this.#options;
    const offsetMs = crc32(nodeName) % 500;
    return leaseRenewMs - ((clock.nowMs() - offsetMs) % leaseRenewMs);
  }

  /** Runs `work` now and after each interval. Replaces an earlier loop with the same name. */
  #repeat(name: string, intervalMs: () => number, work: () => Promise<void>): void {
    const run = async () => {
      let failed = false;
      try {
        await work();
      } catch (error) {
        failed = true;
        this.#options.logger.debug(`failed to update node ${name}; will retry`, {
          error: String(error),
        });
      }
      if (this.#closed) return;
      const delayMs = failed ? Math.min(1_000, intervalMs()) : intervalMs();
      this.#timers.get(name)?.cancel();
      this.#timers.set(
        name,
        this.#options.clock.setTimer(delayMs, () => void run()),
      );
    };
    void run();
  }

  async #writeStatus(): Promise<void> {
    const { client, nodeName, clock } = this.#options;
    if (!this.#node) {
      this.#node = await this.#register();
      this.#repeat(
        "lease",
        () => this.#leaseDelayMs(),
        () => this.#renew(),
      );
    }
    const before = this.#node.status;
    const status = await this.#options.status(before);
    const rollback = this.#rollbackAnnotation();
    const text = JSON.stringify([withoutHeartbeats(status), rollback]);
    const nowMs = clock.monotonicMs();
    const advertised = advertisedResourcesPatch(before, status);
    const isCurrent = text === this.#lastText && Object.keys(advertised).length === 0;
    if (isCurrent && nowMs - this.#lastWrittenMs < statusReportIntervalMs) return;
    try {
      this.#lastConditions = conditionsText(status);
      const allocatable = { ...status.allocatable, ...advertised };
      const patch = {
        metadata: { annotations: { ...annotations, [mayRollBackAnnotation]: null, ...rollback } },
        status: { ...status, allocatable, addresses: addressesPatch(before, status) },
      };
      this.#node = await client.patch(nodes, undefined, nodeName, "strategic", patch, {
        subresource: "status",
      });
      this.#lastText = text;
      this.#lastWrittenMs = nowMs;
      this.#options.onStatus(before, status);
      // The watch may have delivered a later change before this response arrived.
      const { watchedNode } = this;
      if (Number(watchedNode?.metadata.resourceVersion) > Number(this.#node.metadata.resourceVersion))
        this.#observe(watchedNode);
    } catch (error) {
      if (error instanceof StatusError && error.code === 404) this.#node = undefined;
      throw error;
    }
  }

  async #register(): Promise<Node> {
    const { client, nodeName, labels, initialLabelsAndTaints } = this.#options;
    const existing = await client.get(nodes, undefined, nodeName).catch(ignoreStatusCodes(404));
    const providerID = this.#options.providerId?.();
    const spec = providerID && !existing?.spec?.providerID ? { providerID } : undefined;
    if (existing) {
      // A role label needs only to exist. Manifests from k3s select the value "true", which an administrator may set.
      const missing = Object.entries(labels).filter(([key, value]) =>
        value === ""
          ? existing.metadata.labels?.[key] === undefined
          : existing.metadata.labels?.[key] !== value,
      );
      if (missing.length === 0 && !spec) return existing;
      const patch = { metadata: { labels: Object.fromEntries(missing) }, spec };
      return client.patch(nodes, undefined, nodeName, "strategic", patch);
    }
    const notReady = { key: "node.kubernetes.io/not-ready", effect: "NoSchedule" };
    const status = await this.#options.status(undefined);
    const initial = initialLabelsAndTaints?.();
    const taints = Map.groupBy(
      [notReady, ...(initial?.taints ?? [])],
      ({ key, effect }) => `${key}:${effect}`,
    );
    const created = await client.create<Node>(nodes, {
      apiVersion: "v1",
      kind: "Node",
      metadata: {
        name: nodeName,
        labels: { ...initial?.labels, ...labels },
        annotations: { ...annotations, ...this.#rollbackAnnotation() },
      },
      // The not-ready taint prevents scheduling until the node controller has seen the node Ready.
      spec: { ...spec, taints: Array.from(taints.values(), ([first]) => first!) },
      status,
    });
    this.#options.onStatus(undefined, status);
    return created;
  }

  #rollbackAnnotation(): Record<string, string> {
    return this.#options.mayRollBack?.() === true ? { [mayRollBackAnnotation]: "true" } : {};
  }

  async #renew(): Promise<void> {
    if (this.uid !== undefined && !this.#options.fencing?.hasPromise) await this.#lease.renew(this.uid);
  }
}

/**
 * The merge key of addresses is their type, which is not unique with dual stack. In that case, replaces the list but
 * keeps the address types set by other components.
 */
function addressesPatch(before: NodeStatus | undefined, { addresses = [] }: NodeStatus): object[] {
  const old = before?.addresses ?? [];
  const repeatsType = (list: typeof old) => new Set(list.map(({ type }) => type)).size < list.length;
  if (!repeatsType(addresses) && !repeatsType(old)) return addresses;
  const others = old.filter(({ type }) => !addresses.some((own) => own.type === type));
  return [...addresses, ...others, { $patch: "replace" }];
}

/**
 * An administrator advertises an extended resource by editing the Node's capacity, but the scheduler reads allocatable.
 * Returns the changes that align the two. The resources of device plugins are in the kubelet's `own` status instead.
 */
function advertisedResourcesPatch(
  before: NodeStatus | undefined,
  own: NodeStatus,
): Record<string, string | null> {
  const { capacity = {}, allocatable = {} } = before ?? {};
  return Object.fromEntries(
    Object.keys({ ...capacity, ...allocatable })
      .filter((name) => isExtendedResource(name) && own.capacity?.[name] === undefined)
      .filter((name) => capacity[name] !== allocatable[name])
      .map((name) => [name, capacity[name] ?? null]),
  );
}

/** Includes only the conditions that the kubelet owns. */
function conditionsText(status: NodeStatus | undefined): string {
  return (status?.conditions ?? [])
    .filter((each) => ["Ready", "MemoryPressure", "DiskPressure", "PIDPressure"].includes(each.type))
    .map((each) => `${each.type}=${each.status}`)
    .sort()
    .join();
}

function withoutHeartbeats(status: NodeStatus): unknown {
  return {
    ...status,
    conditions: (status.conditions ?? []).map((each) => ({ ...each, lastHeartbeatTime: undefined })),
  };
}
