/**
 * Manages the lifecycle of one pod on this node. Every change triggers a sync. The stages only move forward: new (not
 * yet admitted), running, terminating, terminated (all containers stopped), finished (cleaned up). At a host shutdown,
 * a running pod may be halted instead: it is stopped, and the next kubelet starts it again.
 */
import { stopwatch } from "#lib/base/metrics.ts";
import type { Timer } from "#lib/base/ports.ts";
import type { AgentContext } from "../context.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { evictedReason } from "../plan/admission.ts";
import type { PodFailure } from "../plan/admission.ts";
import type { Eviction } from "../plan/eviction.ts";
import { isTerminal } from "../plan/pod-phase.ts";
import { preempted, preemptedCondition } from "../plan/preemption.ts";
import { isRunning } from "../plan/runtime-view.ts";
import { isStatic } from "../plan/static-pod.ts";
import { deadlineExceeded, deadlineLeftMs } from "../plan/termination.ts";
import type { Pod, PodStatus } from "../types.ts";
import { unprepareClaims } from "./resource-claims.ts";
import { deleteFromApi, releasePod, removeFromRuntime } from "./clean-up.ts";
import { PodTerminator } from "./terminator.ts";
import { recordPodEvent } from "./events.ts";
import { PodReporter } from "./reporter.ts";
import { PodResizer } from "./resizer.ts";
import { PodRunner } from "./runner.ts";

type Stage = "new" | "running" | "halted" | "terminating" | "terminated" | "finished";

/**
 * activeDeadlineSeconds is rechecked at this interval, because the wall clock can jump and timers cannot run for
 * months.
 */
const deadlineCheckIntervalMs = 60_000;
const retryBackoff = { initialMs: 2_000, maxMs: 60_000 };

export class PodWorker {
  readonly uid: string;
  readonly #context: AgentContext;
  readonly #reporter: PodReporter;
  readonly #resizer: PodResizer;
  readonly #runner: PodRunner;
  readonly #terminator: PodTerminator;
  readonly #loop: Reconciler;
  readonly #onFinished: () => void;
  readonly #abort = new AbortController();
  /** The pod from the API server, whose resources may differ from the allocated resources. */
  #desired: Pod;
  #stage: Stage = "new";
  /** True if the pod no longer exists in the API server, so there is nothing to update or delete. */
  #removed = false;
  /** True once the terminated pod has no files, mounts, devices or cgroup left. */
  #isReleased = false;
  #deadline: Timer | undefined;
  /** The grace period of the latest eviction, if any. */
  #evictionGraceSeconds: number | undefined;
  #halting: Promise<void> | undefined;
  /** Measures the startup latency of a new pod. Cleared once the pod is running. */
  #startupStopwatch: (() => number) | undefined;

  /**
   * Starts and stops nothing until `update` or `remove` is called.
   * @param onFinished called when the pod has been removed from both the node and the API server.
   */
  constructor(context: AgentContext, pod: Pod, onFinished: () => void) {
    this.#context = context;
    this.uid = pod.metadata.uid;
    this.#desired = pod;
    this.#resizer = new PodResizer(context, pod, () => this.update(this.#desired));
    this.#reporter = new PodReporter(context, this.#resizer);
    this.#runner = new PodRunner(context, this.#reporter, this.#resizer, this.#abort.signal);
    this.#terminator = new PodTerminator(context, this.#reporter);
    this.#loop = new Reconciler(
      {
        clock: context.clock,
        backoff: retryBackoff,
        onFailure: (error) =>
          context.logger.warn("failed to sync pod; will retry", {
            pod: `${pod.metadata.namespace}/${pod.metadata.name}`,
            error: errorMessage(error),
          }),
      },
      () => this.#sync(),
    );
    this.#onFinished = onFinished;
    // Skip admission for a pod that a previous kubelet admitted: the node's labels, taints and resources may have
    // changed since.
    if (pod.status?.startTime !== undefined || context.cache.view(this.uid).sandboxes.length > 0) {
      this.#stage = "running";
      if (!isTerminal(pod.status?.phase)) context.admission.reserve(this.pod);
    } else this.#startupStopwatch = stopwatch(context.clock);
  }

  /** The pod with its allocated resources. */
  get pod(): Pod {
    return this.#reporter.pod;
  }

  /** The local status, which may be newer than the status in the API server. */
  get status(): PodStatus | undefined {
    return this.#reporter.status;
  }

  get isRunning(): boolean {
    return this.#stage === "running";
  }

  get isHalted(): boolean {
    return this.#stage === "halted";
  }

  /** A terminating pod still uses resources. It is evicted a second time only to cut a soft eviction short. */
  isEvictable(isHard: boolean): boolean {
    if (this.#evictionGraceSeconds === 0 || (this.#evictionGraceSeconds !== undefined && !isHard))
      return false;
    return (
      this.isRunning || (this.#stage === "terminating" && this.#reporter.view.containers.some(isRunning))
    );
  }

  /**
   * Skips the termination and cleanup of a pod that a previous kubelet has already ended. Call it before `update`, and
   * only if the pod has no files or devices on this node.
   */
  adoptIfEnded(): void {
    if (!this.#reporter.isFinal || this.#isLive) return;
    this.#stage = "terminated";
    this.#isReleased = true;
  }

  /** Handles an update of the pod from the API server. */
  update(pod: Pod): void {
    const hasNewSpec = pod.metadata.generation !== this.#desired.metadata.generation;
    this.#desired = pod;
    this.#resizer.updateWithoutResize(pod);
    this.#reporter.observe(pod);
    const isTerminalPhase = isTerminal(pod.status?.phase);
    // The scheduler treats a terminal pod's resources as free.
    if (isTerminalPhase) this.#context.admission.release(this.uid);
    if (isTerminalPhase || pod.metadata.deletionTimestamp !== undefined) this.#beginTermination();
    if (this.#stage === "running") {
      this.#resizer.requestResize(pod);
      // Report now, because a sync may be blocked on a pull, a hook or a grace period.
      if (hasNewSpec) this.#reporter.report();
    }
    this.#watchDeadline();
    this.requestSync();
  }

  /** Sets the mirror pod that receives this static pod's status. */
  setMirrorPod(mirror: Pod | undefined): void {
    this.#reporter.setMirrorPod(mirror);
  }

  /** Stops and cleans up a pod that does not exist in the API server. */
  remove(): void {
    this.#removed = true;
    this.#reporter.close();
    this.#context.admission.release(this.uid);
    this.#beginTermination();
    this.requestSync();
  }

  /** Terminates the pod to free resources for a critical pod. */
  preempt(): void {
    this.#reporter.addCondition(preemptedCondition);
    if (this.isRunning) this.#fail("Warning", preempted);
  }

  /** Fails a pod whose requirements this node can never meet. */
  reject(failure: PodFailure): void {
    if (this.isRunning) this.#fail("Warning", failure);
  }

  /**
   * Evicts the pod even if the API server is unreachable. Resolves when its resources are freed or the attempt has
   * failed.
   */
  async evict({ failure, graceSeconds, isDisruption }: Omit<Eviction, "pod" | "signal">): Promise<void> {
    if (!this.isEvictable(graceSeconds === 0)) return;
    this.#evictionGraceSeconds = graceSeconds;
    this.#terminator.capGracePeriod(graceSeconds);
    const names = new Set(this.pod.spec.containers.map(({ name }) => name));
    const isBusy = this.#reporter.view.containers.some((each) => isRunning(each) && names.has(each.name));
    // A pod that only waits for its sidecars keeps its outcome.
    if (this.isRunning || isBusy) {
      if (isDisruption) this.#markDisrupted(failure);
      this.#fail("Warning", failure);
    } else this.#beginTermination();
    await this.#loop.whenIdle();
  }

  /** Stops the pod for a host shutdown. With `failure`, the pod fails permanently. Resolves when it has stopped. */
  async shutDown(graceSeconds: number, failure: PodFailure | undefined): Promise<void> {
    if (!["running", "terminating"].includes(this.#stage)) return;
    this.#terminator.capGracePeriod(graceSeconds);
    this.#reporter.markUnready();
    if (this.#stage === "running" && failure) {
      this.#markDisrupted(failure);
      this.#reporter.fail(failure);
      this.#beginTermination();
    } else if (this.#stage === "running") {
      this.#stage = "halted";
      this.#deadline?.cancel();
      this.#abort.abort();
      // Run outside the sync loop, which may be blocked on a volume.
      this.#halting = this.#terminator.halt();
    } else void this.#terminator.applyShorterGracePeriod();
    this.requestSync();
    await Promise.all([this.#halting, this.#loop.whenIdle()]);
  }

  /** Resolves when the latest status has been written or the pod has been deleted. */
  flush(): Promise<void> {
    return this.#reporter.flush();
  }

  /** Publishes the status after a change that needs no sync. */
  report(): void {
    if (this.#stage === "running") this.#reporter.report();
  }

  /**
   * Publishes a changed probe result immediately, because a sync may be blocked on a pull, a hook or a grace period.
   */
  onProbeResult(): void {
    this.#reporter.report();
    this.requestSync();
  }

  imageArrived(name: string): void {
    if (this.#runner.retryWith(name)) this.requestSync();
  }

  /** Schedules a sync after a possible change to the pod. */
  requestSync(): void {
    if (this.#isReleased && !this.#isLive && !this.#isDeleting && !this.#hasEvictedContainers) return;
    if (this.#stage === "terminating" && this.#reporter.view.containers.some(isRunning))
      this.#reporter.report();
    void this.#loop.runNow();
  }

  /** Stops the worker without stopping the pod's containers. */
  async close(): Promise<void> {
    void this.#loop.close();
    this.#abort.abort();
    this.#deadline?.cancel();
    this.#reporter.close();
    // Do not wait for a grace period, which may be long. The next kubelet resumes the termination.
    if (this.#stage !== "terminating" && this.#stage !== "halted") await this.#loop.whenIdle();
  }

  get #isDeleting(): boolean {
    return this.#removed || this.pod.metadata.deletionTimestamp !== undefined;
  }

  /** True if the runtime has a running container or a ready sandbox of this pod. */
  get #isLive(): boolean {
    const { containers, sandboxes } = this.#context.cache.view(this.uid);
    return containers.some(isRunning) || sandboxes.some(({ ready }) => ready);
  }

  get #hasEvictedContainers(): boolean {
    const { containers, sandboxes } = this.#context.cache.view(this.uid);
    return this.status?.reason === evictedReason && containers.length + sandboxes.length > 0;
  }

  #watchDeadline(): void {
    const { clock } = this.#context;
    this.#deadline?.cancel();
    if (this.#stage !== "running" || this.#loop.isClosed) return;
    const remainingMs = deadlineLeftMs(this.pod.spec, this.status, clock.nowMs());
    if (remainingMs === undefined) return;
    if (remainingMs <= 0) this.#fail("Normal", deadlineExceeded);
    else
      this.#deadline = clock.setTimer(Math.min(remainingMs, deadlineCheckIntervalMs), () =>
        this.#watchDeadline(),
      );
  }

  #fail(eventType: "Normal" | "Warning", failure: PodFailure): void {
    recordPodEvent(this.#context, this.pod, eventType, failure.reason, failure.message);
    this.#reporter.fail(failure);
    this.#beginTermination();
    this.requestSync();
  }

  #markDisrupted({ message }: PodFailure): void {
    this.#reporter.addCondition({ ...preemptedCondition, message });
  }

  #beginTermination(): void {
    if (this.#stage === "terminating") void this.#terminator.applyShorterGracePeriod();
    if (!["new", "running", "halted"].includes(this.#stage)) return;
    this.#stage = "terminating";
    this.#deadline?.cancel();
    // Abort any image pull or hook in progress.
    this.#abort.abort();
  }

  /** Returns the delay in milliseconds until the next sync. */
  async #sync(): Promise<number> {
    if (this.#halting) await Promise.allSettled([this.#halting]);
    const stage = this.#stage;
    const { clock, meter } = this.#context;
    const seconds = stopwatch(clock);
    let nextMs = Infinity;
    if (stage === "new") nextMs = await this.#admit();
    else if (stage === "halted") await this.#terminator.halt();
    else if (stage === "terminating") await this.#syncTerminating();
    else if (stage === "terminated") await this.#syncTerminated();
    else {
      const next = await this.#runner.sync();
      if (next === "completed") this.#beginTermination();
      else nextMs = next;
    }
    meter.podSynced(stage === "new" || stage === "running" ? "sync" : "kill", seconds());
    if (this.#startupStopwatch !== undefined && this.status?.phase === "Running") {
      meter.podStarted(this.#startupStopwatch());
      this.#startupStopwatch = undefined;
    }
    return this.#stage === stage ? nextMs : 0;
  }

  /** Returns the delay in milliseconds before admission is retried, or 0 if it has been decided. */
  async #admit(): Promise<number> {
    this.#resizer.assume(this.#desired);
    const { rejection, waitMs } = await this.#context.admission.admit(this.pod);
    if (this.#stage !== "new" || waitMs !== undefined) return waitMs ?? 0;
    if (rejection) {
      this.#stage = "terminated";
      recordPodEvent(this.#context, this.pod, "Warning", rejection.reason, rejection.message);
      this.#reporter.reportRejected(rejection);
    } else {
      this.#stage = "running";
      this.#resizer.requestResize(this.#desired);
      this.#reporter.report();
      this.#watchDeadline();
    }
    return 0;
  }

  /** Stops all containers and publishes the final status. */
  async #syncTerminating(): Promise<void> {
    await this.#terminator.terminate(() => {
      if (!this.#removed) return undefined;
      return this.pod.metadata.deletionGracePeriodSeconds ?? (isStatic(this.pod) ? undefined : 1);
    });
    // Unprepare first: once the pod is terminal, the devices of its ResourceClaims can be allocated to other pods.
    await unprepareClaims(this.#context, this.pod);
    this.#stage = "terminated";
    this.#context.admission.release(this.uid);
    this.#reporter.reportFinal();
  }

  /** Cleans up the pod and, if it is being deleted, removes it from the API server. */
  async #syncTerminated(): Promise<void> {
    const deleting = this.#isDeleting;
    if (deleting || this.status?.reason === evictedReason) await removeFromRuntime(this.#context, this.pod);
    await releasePod(this.#context, this.uid);
    this.#isReleased = true;
    if (!deleting) return;
    await this.#reporter.flush();
    if (!this.#removed) await deleteFromApi(this.#context, this.pod);
    this.#stage = "finished";
    void this.#loop.close();
    this.#onFinished();
  }
}
