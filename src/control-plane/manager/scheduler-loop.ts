/**
 * Runs the scheduler on the leader. It decides on one pod at a time, and never waits for a write before the next
 * decision. Each decision therefore holds its node, volumes, devices or nomination in memory until it is stored.
 */
import { AllocationError } from "#control-plane/dra/search.ts";
import type { Demand } from "#control-plane/dra/demand.ts";
import { truncateEventNote } from "#control-plane/scheduler/failure-message.ts";
import { schedule } from "#control-plane/scheduler/schedule.ts";
import type { Placed, Unschedulable } from "#control-plane/scheduler/schedule.ts";
import { priorityOf } from "#control-plane/scheduler/types.ts";
import type { NodeInfo } from "#control-plane/scheduler/types.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { errorMessage, hasReason, toError } from "#lib/base/errors.ts";
import { stopwatch } from "#lib/base/metrics.ts";
import type { Metrics } from "#lib/base/metrics.ts";
import type { Random } from "#lib/base/ports.ts";
import { timeSliceMs, yieldToEventLoop } from "./control-loop.ts";
import { DeviceBinder } from "./device-binder.ts";
import { schedulerMeter } from "./meters.ts";
import type { SchedulerMeter } from "./meters.ts";
import { PendingPods } from "./pending-pods.ts";
import { PodBinder } from "./pod-binder.ts";
import { SchedulerCache } from "./scheduler-cache.ts";
import { schedulerName, SchedulerWriter } from "./scheduler-writer.ts";
import type { SchedulerWriterOptions } from "./scheduler-writer.ts";
import { SchedulingQueue } from "./scheduling-queue.ts";

interface SchedulerLoopOptions extends SchedulerWriterOptions {
  random: Random;
  metrics?: Metrics | undefined;
}

export class SchedulerLoop {
  readonly name = "scheduler";
  readonly #options: SchedulerLoopOptions;
  readonly #meter: SchedulerMeter | undefined;
  readonly #cache: SchedulerCache;
  readonly #queue: SchedulingQueue;
  readonly #writer: SchedulerWriter;
  readonly #devices: DeviceBinder;
  readonly #binder: PodBinder;
  readonly #pods: PendingPods;
  #startIndex = 0;

  constructor(options: SchedulerLoopOptions) {
    const { view, clock, metrics } = (this.#options = options);
    this.#meter = metrics && schedulerMeter(metrics, schedulerName);
    const cache = (this.#cache = new SchedulerCache(view));
    const queue = (this.#queue = new SchedulingQueue(clock));
    const writer = (this.#writer = new SchedulerWriter(options));
    const devices = (this.#devices = new DeviceBinder({
      ...options,
      write: writer.writeOptions,
      onChange: (change) => queue.changed(change),
      onClaimChange: (users) => this.#pods.onClaimChange(users),
    }));
    const binder = (this.#binder = new PodBinder({ view, clock, cache, writer, devices }));
    this.#pods = new PendingPods({ view, cache, queue, devices, binder });
  }

  get pending(): Record<string, number> {
    return this.#queue.sizes;
  }

  start(): void {
    void this.#run();
  }

  stop(): void {
    this.#queue.close();
    this.#writer.close();
    this.#devices.stop();
    this.#binder.wake();
  }

  /** The bindings of one time slice share a flush of the datastore. */
  async #run(): Promise<void> {
    const { clock } = this.#options;
    let sliceStartMs = clock.monotonicMs();
    for (let uid = await this.#queue.take(); uid !== undefined; uid = await this.#queue.take()) {
      const pod = this.#pods.get(uid);
      if (pod !== undefined) this.#attempt(pod).catch((error: unknown) => this.#onInternalError(pod, error));
      if (clock.monotonicMs() - sliceStartMs < timeSliceMs) continue;
      await yieldToEventLoop();
      sliceStartMs = clock.monotonicMs();
    }
  }

  /** The decision is made, and is held in memory, before the first `await`. */
  async #attempt(pod: Pod): Promise<void> {
    const { clock, random } = this.#options;
    const elapsed = stopwatch(clock);
    let devices: ReturnType<DeviceBinder["demandOf"]>;
    let decision: ReturnType<typeof schedule>;
    const snapshot = this.#cache.snapshot(pod);
    try {
      devices = this.#devices.demandOf(pod);
      if (devices === "waits") return this.#queue.remove(pod.metadata.uid);
      if (devices !== undefined) snapshot.devices = devices;
      decision = schedule(pod, snapshot, (count) => random.integer(count), this.#startIndex);
    } catch (error) {
      if (!(error instanceof AllocationError)) throw error;
      this.#meter?.attempted("error", elapsed());
      return this.#retry(pod, `running "DynamicResources" filter plugin: ${error.message}`);
    }
    this.#startIndex = (this.#startIndex + decision.examined) % Math.max(1, snapshot.nodes.length);
    this.#meter?.decided(elapsed());
    if (decision.type === "bind") return this.#bind(pod, decision, snapshot.nodes, devices, elapsed);
    this.#meter?.attempted("unschedulable", elapsed());
    return this.#park(pod, decision, devices?.blockingClaim);
  }

  async #bind(
    pod: Pod,
    { nodeName, volumes }: Placed,
    nodes: readonly NodeInfo[],
    devices: Demand | undefined,
    elapsed: () => number,
  ): Promise<void> {
    // The queue forgets the pod as soon as the view shows its binding.
    const { attempts, addedAtMs } = this.#queue.historyOf(pod.metadata.uid)!;
    const grants = devices
      ? this.#devices.assume(
          devices,
          nodes.find(({ name }) => name === nodeName)!,
        )
      : [];
    this.#cache.assume(pod, nodeName);
    try {
      await this.#binder.bind({ pod, nodeName, volumes, grants });
    } catch (error) {
      if (this.#writer.isClosed) return;
      this.#cache.unassume(pod);
      this.#queue.changed("podRemoved");
      if (volumes.bind.length + volumes.provision.length > 0) this.#queue.changed("storage");
      this.#meter?.attempted("error", elapsed());
      return this.#retry(pod, errorMessage(error));
    }
    const { namespace, name } = pod.metadata;
    this.#writer.record(pod, "Scheduled", `Successfully assigned ${namespace}/${name} to ${nodeName}`);
    this.#meter?.attempted("scheduled", elapsed());
    this.#meter?.scheduled(attempts, (this.#options.clock.monotonicMs() - addedAtMs) / 1000);
  }

  /** Frees what blocks the pod, reports why it is pending, and lets it wait for a change. */
  async #park(pod: Pod, decision: Unschedulable, blockingClaim: Demand["blockingClaim"]): Promise<void> {
    const { message, preemption, keepsNomination, rejectedBy } = decision;
    const { nodeName = "", victims = [] } = preemption ?? {};
    this.#writer.record(pod, "FailedScheduling", truncateEventNote(message));
    const release = preemption && this.#cache.assumeNomination(pod, nodeName);
    try {
      const evictions = victims.map((victim) => this.#succeeds(victim, this.#evict(victim, pod, nodeName)));
      if (blockingClaim) await this.#succeeds(pod, this.#devices.deallocate(pod, blockingClaim));
      const isCleared = (await Promise.all(evictions)).every(Boolean);
      const outranked = preemption ? this.#pods.nominatedFor(nodeName) : [];
      for (const other of outranked.filter((each) => priorityOf(each) < priorityOf(pod)))
        await this.#succeeds(other, this.#writer.patchStatus(other, { nominatedNodeName: null }));
      await this.#report(pod, "Unschedulable", message, keepsNomination ? undefined : nodeName);
      this.#queue.failed(pod.metadata.uid, isCleared && !blockingClaim ? rejectedBy : "error");
    } finally {
      release?.();
    }
  }

  /** A victim whose binding has not been requested yet only has to be scheduled again. */
  async #evict(victim: Pod, preemptor: Pod, nodeName: string): Promise<void> {
    if (victim.metadata.deletionTimestamp !== undefined) return;
    const note = `Preempted by pod ${preemptor.metadata.uid} on node ${nodeName}`;
    if (this.#binder.cancel(victim.metadata.uid, note))
      return this.#writer.record(victim, "Preempted", `${note} (in kube-scheduler memory).`, preemptor);
    await this.#writer.evict(victim);
    this.#writer.record(victim, "Preempted", note, preemptor);
  }

  async #retry(pod: Pod, message: string): Promise<void> {
    this.#writer.record(pod, "FailedScheduling", truncateEventNote(message));
    await this.#report(pod, "SchedulerError", message, "");
    this.#queue.failed(pod.metadata.uid, "error");
  }

  async #report(pod: Pod, reason: string, message: string, nomination: string | undefined): Promise<void> {
    const current = this.#pods.get(pod.metadata.uid);
    if (current === undefined) return;
    const failure = { reason, message, observedGeneration: pod.metadata.generation };
    await this.#succeeds(pod, this.#writer.reportUnscheduled(current, failure, nomination));
  }

  /** Waits for a write that may fail. It counts as a success if its object no longer exists. */
  async #succeeds({ metadata }: Pod, write: Promise<unknown>): Promise<boolean> {
    try {
      await write;
    } catch (error) {
      if (hasReason(error, "NotFound")) return true;
      const fields = { pod: `${metadata.namespace}/${metadata.name}`, error: errorMessage(error) };
      this.#options.logger.debug("failed to write the result of a scheduling attempt", fields);
      return false;
    }
    return true;
  }

  #onInternalError({ metadata }: Pod, error: unknown): void {
    if (this.#writer.isClosed) return;
    const fields = { pod: `${metadata.namespace}/${metadata.name}`, stack: toError(error).stack };
    this.#options.logger.error("failed to schedule pod: internal error", fields);
    this.#queue.failed(metadata.uid, "error");
  }
}
