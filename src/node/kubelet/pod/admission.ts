/** Tracks the resources of admitted pods. Admits new pods in order of arrival, and accepts or defers resizes. */
import type { Clock } from "#lib/base/ports.ts";
import { setBounded } from "#kube/client/event-recorder.ts";
import type { NodeHardware } from "../hardware/node-hardware.ts";
import { requestsOf, checkAdmission } from "../plan/admission.ts";
import type { PodRequests, PodFailure, NodeState } from "../plan/admission.ts";
import { nextToResize, checkResize } from "../plan/allocation.ts";
import type { PendingResize, NodeAllocation } from "../plan/allocation.ts";
import { backoffLeftMs, nextBackoff } from "../plan/backoff.ts";
import type { BackoffEntry } from "../plan/backoff.ts";
import { victimsFor } from "../plan/preemption.ts";
import { isStatic } from "../plan/static-pod.ts";
import { Semaphore } from "#lib/async/semaphore.ts";
import type { Node, Pod } from "../types.ts";

export interface AdmissionOptions {
  clock: Pick<Clock, "monotonicMs">;
  hardware?: Pick<NodeHardware, "for" | "loaded" | "checkResize">;
  hasAppArmor: boolean;
  capabilities?(): Pick<NodeState, "hasGroupsPolicy" | "unsafeSysctls">;
  allocatable: NodeAllocation["allocatable"];
  pressures(): NodeState["pressures"];
  /** Returns the cached Node. `readNode` fetches it from the API server. */
  cachedNode(): Node | undefined;
  readNode(): Promise<Node>;
  /** Builds the Node locally for static pods, which do not wait for the API server. */
  localNode?(): Promise<Node>;
  /** Begins the pod's termination. */
  preempt(uid: string): void;
  onChange(admitted: readonly PodRequests[]): void;
}

export interface AdmissionResult {
  rejection?: PodFailure;
  /** Set if the pod is neither admitted nor rejected yet. The caller should retry after this delay. */
  waitMs?: number;
}

const rejectionBackoff = { initialMs: 100, maxMs: 60_000 };

export class Admission {
  readonly #options: AdmissionOptions;
  readonly #admitted = new Map<string, PodRequests>();
  /** The rejection back-off, by the UID of the pods' controller. */
  readonly #rejections = new Map<string, BackoffEntry>();
  readonly #deferred = new Map<string, { pod: Pod; onResourcesFree: () => void }>();
  readonly #lock = new Semaphore(1);
  #rejectAfterClose: ((pod: Pod) => PodFailure | undefined) | undefined;

  constructor(options: AdmissionOptions) {
    this.#options = options;
  }

  /**
   * An empty result means that the pod is admitted and holds its resources until `release`. Rejects if the Node cannot
   * be read.
   */
  async admit(pod: Pod): Promise<AdmissionResult> {
    // This runs outside the lock, so that a hung device plugin does not block pods that do not need it.
    const allotments = (await this.#options.hardware?.for(pod))?.managers.allocations;
    const { rejection, waitMs } = (await allotments?.admit(pod)) ?? {};
    if (rejection) return this.#reject(pod, rejection);
    if (waitMs !== undefined) return { waitMs };
    try {
      return await this.#checkAndAdmit(pod);
    } finally {
      if (!this.#admitted.has(pod.metadata.uid)) allotments?.release(pod.metadata.uid);
    }
  }

  #checkAndAdmit(pod: Pod): Promise<AdmissionResult> {
    return this.#lock.use(async () => {
      if (this.#rejectAfterClose) {
        const rejection = this.#rejectAfterClose(pod);
        return rejection ? this.#reject(pod, rejection) : { waitMs: Infinity };
      }
      const cached = this.#options.cachedNode();
      // Reread the Node before rejecting. A rejection is final, and the scheduler may have seen a label or resource
      // first.
      if (!cached || checkAdmission(pod, this.#nodeState(cached))) {
        const local = isStatic(pod) ? (cached ?? (await this.#options.localNode?.())) : undefined;
        const nodeState = this.#nodeState(local ?? (await this.#options.readNode()));
        const rejection = checkAdmission(pod, nodeState);
        const victims = rejection ? victimsFor(pod, nodeState) : [];
        if (rejection && !victims) return this.#reject(pod, rejection);
        for (const { uid } of victims ?? []) this.#options.preempt(uid);
      }
      this.reserve(pod);
      return {};
    });
  }

  /** Stops admitting pods. If `reject` returns undefined for a pod, the pod waits for the next kubelet. */
  close(reject: (pod: Pod) => PodFailure | undefined): void {
    this.#rejectAfterClose = reject;
  }

  /** Accounts for the pod's resources without admission checks. */
  reserve(pod: Pod): void {
    this.#admitted.set(pod.metadata.uid, requestsOf(pod));
    this.#changed();
  }

  /**
   * Allocates the pod's new resources, or returns why the resize is pending. For a deferred resize that is not
   * withdrawn, `onResourcesFree` is called once when it is worth retrying.
   */
  resize(pod: Pod, onResourcesFree: () => void): PendingResize | undefined {
    const uid = pod.metadata.uid;
    const message = this.#options.hardware?.checkResize(pod);
    const pending = message
      ? { reason: "Infeasible" as const, message }
      : checkResize(pod, this.#allocation());
    if (pending?.reason === "Deferred") this.#deferred.set(uid, { pod, onResourcesFree });
    else this.withdrawResize(uid);
    if (!pending) this.reserve(pod);
    return pending;
  }

  withdrawResize(uid: string): void {
    this.#deferred.delete(uid);
  }

  release(uid: string): void {
    this.withdrawResize(uid);
    this.#options.hardware?.loaded?.release(uid);
    if (this.#admitted.delete(uid)) this.#changed();
  }

  #changed(): void {
    this.#options.onChange([...this.#admitted.values()]);
    for (;;) {
      const waiting = [...this.#deferred.values()];
      const pod = nextToResize(
        waiting.map((each) => each.pod),
        this.#allocation(),
      );
      const next = waiting.find((each) => each.pod === pod);
      if (!next) return;
      this.withdrawResize(next.pod.metadata.uid);
      next.onResourcesFree();
    }
  }

  #allocation(): NodeAllocation {
    return { allocatable: this.#options.allocatable, admitted: [...this.#admitted.values()] };
  }

  /**
   * Rate-limits rejections. A controller immediately replaces a rejected pod, often in a loop that would fill the
   * datastore.
   */
  #reject(pod: Pod, rejection: PodFailure): AdmissionResult {
    const owner = pod.metadata.ownerReferences?.find((each) => each.controller)?.uid;
    if (owner === undefined) return { rejection };
    const nowMs = this.#options.clock.monotonicMs();
    const last = this.#rejections.get(owner);
    const waitMs = Math.ceil(backoffLeftMs(last, last?.updatedAtMs ?? 0, nowMs, rejectionBackoff));
    if (waitMs > 0) return { waitMs };
    setBounded(this.#rejections, owner, nextBackoff(last, nowMs, rejectionBackoff));
    return { rejection };
  }

  #nodeState(node: Node): NodeState {
    const { hasAppArmor } = this.#options;
    return {
      node,
      hasAppArmor,
      ...this.#options.capabilities?.(),
      isDevicePluginResource: (name) =>
        this.#options.hardware?.loaded?.managers.resources.isOffered(name) === true,
      pressures: this.#options.pressures(),
      admitted: [...this.#admitted.values()],
    };
  }
}
