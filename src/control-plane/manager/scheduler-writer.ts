/**
 * Makes the scheduler's requests for pods, volumes and events. Each write is fenced, and its response enters the view,
 * so that the next decision sees it. No request starts after `close`.
 */
import { assert } from "#lib/base/assert.ts";
import { disruptionTarget, podCondition } from "#control-plane/controllers/pod.ts";
import { preemptionReason } from "#control-plane/scheduler/preemption.ts";
import {
  reservedFor,
  selectedNodeAnnotation,
  selectedNodeOf,
} from "#control-plane/scheduler/volume-demand.ts";
import { targetOf } from "#kube/client/event-recorder.ts";
import { SeriesRecorder } from "#kube/client/event-series.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { persistentVolumeClaims, persistentVolumes, pods } from "#kube/kinds/resources.ts";
import type { PersistentVolume, PersistentVolumeClaim, Pod } from "#kube/kinds/resources.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { hasReason } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { SharedView } from "./shared-view.ts";

export const schedulerName = "default-scheduler";

export interface SchedulerWriterOptions {
  client: ApiClient;
  view: SharedView;
  nodeName: string;
  clock: Clock;
  logger: Logger;
  fenceTerm: number;
}

interface Failure {
  reason: string;
  message: string;
  observedGeneration: number | undefined;
}

const fieldManager = "kube-scheduler";
const maxConflicts = 5;
const eventsByReason = {
  Scheduled: { type: "Normal", action: "Binding" },
  FailedScheduling: { type: "Warning", action: "Scheduling" },
  BindingConditionsPending: { type: "Normal", action: "Scheduling" },
  Preempted: { type: "Normal", action: "Preempting" },
} as const;

export class SchedulerWriter {
  readonly writeOptions: { fenceTerm: number; fieldManager: string };
  readonly #options: SchedulerWriterOptions;
  readonly #events: SeriesRecorder;
  #isClosed = false;

  constructor(options: SchedulerWriterOptions) {
    const { client, clock, logger, nodeName, fenceTerm } = (this.#options = options);
    this.writeOptions = { fenceTerm, fieldManager };
    const instance = `${schedulerName}-${nodeName}`;
    this.#events = new SeriesRecorder({
      client,
      clock,
      logger,
      controller: schedulerName,
      instance,
      fieldManager,
    });
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  close(): void {
    this.#isClosed = true;
    this.#events.close();
  }

  record(pod: Pod, reason: keyof typeof eventsByReason, note: string, related?: Pod): void {
    if (this.#isClosed) return;
    const subjects = { regarding: targetOf(pod), ...(related && { related: targetOf(related) }) };
    this.#events.record({ ...subjects, ...eventsByReason[reason], reason, note });
  }

  async bind({ metadata: { name, namespace, uid } }: Pod, nodeName: string): Promise<void> {
    const target = { kind: "Node", name: nodeName };
    const binding = { apiVersion: "v1", kind: "Binding", metadata: { name, namespace, uid }, target };
    await this.#client.post(pods, namespace, name, "binding", binding, this.writeOptions);
  }

  async patchStatus(
    { metadata: { name, namespace, uid } }: Pod,
    status: object,
    resourceVersion?: string,
  ): Promise<void> {
    const options = { ...this.writeOptions, subresource: "status" };
    const patch = { metadata: { uid, ...(resourceVersion && { resourceVersion }) }, status };
    this.#options.view.apply(
      pods,
      await this.#client.patch(pods, namespace, name, "strategic", patch, options),
    );
  }

  async nominate(pod: Pod, nominatedNodeName: string): Promise<void> {
    if (pod.status.nominatedNodeName !== nominatedNodeName)
      await this.patchStatus(pod, { nominatedNodeName });
  }

  /**
   * Sets PodScheduled to False, unless the pod has a node: a binding whose response was lost may have been stored. An
   * empty `nomination` clears the pod's nominated node, and an undefined one keeps it.
   */
  async reportUnscheduled(pod: Pod, failure: Failure, nomination: string | undefined): Promise<void> {
    const { namespace, name, uid } = pod.metadata;
    let current = pod;
    for (let conflicts = 0; current.metadata.uid === uid && !current.spec.nodeName; conflicts++) {
      try {
        return await this.#writeFailure(current, failure, nomination);
      } catch (error) {
        if (!hasReason(error, "Conflict") || conflicts === maxConflicts) throw error;
        current = await this.#client.get(pods, namespace, name);
      }
    }
  }

  async #writeFailure(pod: Pod, failure: Failure, nomination: string | undefined): Promise<void> {
    const old = podCondition(pod, "PodScheduled");
    const wasFalse = old?.status === "False";
    const moves = nomination !== undefined && nomination !== (pod.status.nominatedNodeName ?? "");
    const fields = ["reason", "message", "observedGeneration"] as const;
    if (!moves && wasFalse && fields.every((field) => old[field] === failure[field])) return;
    const lastTransitionTime = (wasFalse && old.lastTransitionTime) || timestamp(this.#options.clock.nowMs());
    const status = {
      conditions: [
        { type: "PodScheduled", status: "False", ...failure, lastProbeTime: null, lastTransitionTime },
      ],
      ...(moves && { nominatedNodeName: nomination || null }),
    };
    await this.patchStatus(pod, status, pod.metadata.resourceVersion);
  }

  async evict(victim: Pod): Promise<void> {
    const { clock, fenceTerm } = this.#options;
    const { namespace, name, uid } = victim.metadata;
    const message = `${schedulerName}: preempting to accommodate a higher priority pod`;
    await this.patchStatus(victim, {
      conditions: [disruptionTarget(victim, preemptionReason, message, clock.nowMs())],
    });
    await this.#client.delete(pods, namespace, name, { preconditions: { uid }, fenceTerm });
  }

  /** Fails if the volume has changed since it was chosen, unless another pod of this PVC has reserved it. */
  async reserveVolume(volume: PersistentVolume, claim: PersistentVolumeClaim): Promise<void> {
    const { view } = this.#options;
    const { name } = volume.metadata;
    const { uid } = claim.metadata;
    assert(
      (volume.spec.claimRef?.uid ?? uid) === uid,
      "a PersistentVolume never passes from one PVC to another",
    );
    if (view.get(persistentVolumes, undefined, name)?.spec.claimRef?.uid === uid) return;
    try {
      const reserved = reservedFor(volume, claim);
      view.apply(
        persistentVolumes,
        await this.#client.update(persistentVolumes, reserved, this.writeOptions),
      );
    } catch (error) {
      if (!hasReason(error, "Conflict")) throw error;
      const current = await this.#client.get(persistentVolumes, undefined, name);
      view.apply(persistentVolumes, current);
      if (current.spec.claimRef?.uid !== uid) throw error;
    }
  }

  /** Asks for a volume on this node. It never replaces another node, for which provisioning may have begun. */
  async selectNode(claim: PersistentVolumeClaim, nodeName: string): Promise<void> {
    const { view } = this.#options;
    const { namespace, name, uid } = claim.metadata;
    const annotations = { [selectedNodeAnnotation]: nodeName };
    let current = view.get(persistentVolumeClaims, namespace, name);
    for (
      let conflicts = 0;
      current?.metadata.uid === uid && selectedNodeOf(current) === undefined;
      conflicts++
    ) {
      const patch = { metadata: { resourceVersion: current.metadata.resourceVersion, annotations } };
      try {
        current = await this.#client.patch(
          persistentVolumeClaims,
          namespace,
          name,
          "merge",
          patch,
          this.writeOptions,
        );
      } catch (error) {
        if (!hasReason(error, "Conflict") || conflicts === maxConflicts) throw error;
        current = await this.#client.get(persistentVolumeClaims, namespace, name);
      }
      view.apply(persistentVolumeClaims, current);
    }
  }

  get #client(): ApiClient {
    if (this.#isClosed) throw new Error("the scheduler has stopped");
    return this.#options.client;
  }
}
