/** Computes and publishes one pod's status from the API object, the runtime's state and probe results. */
import { timestamp } from "#kube/kinds/time.ts";
import type { AgentContext } from "../context.ts";
import type { PodFailure } from "../plan/admission.ts";
import { containerStatuses, withMissingContainers } from "../plan/container-history.ts";
import { findContainer } from "../plan/containers.ts";
import { isTerminal } from "../plan/pod-phase.ts";
import { observedGenerationOf } from "../plan/pod-conditions.ts";
import { computePodStatus, mergeStatus, rejectedStatus } from "../plan/pod-status.ts";
import { handlerSupports } from "../plan/runtime-capabilities.ts";
import { isRunning } from "../plan/runtime-view.ts";
import type { PodView } from "../plan/runtime-view.ts";
import type { WaitingReason } from "../plan/sync-plan.ts";
import type { Pod, PodCondition, PodStatus } from "../types.ts";
import type { PodResizer } from "./resizer.ts";
import { podAddresses } from "./sandbox.ts";
import { StatusPublisher } from "./status-publisher.ts";

export class PodReporter {
  /** Waiting reasons, by container name. */
  readonly waiting = new Map<string, WaitingReason>();
  /** Names of containers whose start or postStart hook is still in progress. They are not probed and not ready. */
  readonly starting = new Set<string>();
  readonly #context: AgentContext;
  readonly #publisher: StatusPublisher;
  readonly #resizer: PodResizer;
  #status: PodStatus | undefined;
  #failure: PodFailure | undefined;
  /** True if no further status will be published. */
  #isFinal: boolean;
  #isForcedUnready = false;

  constructor(context: AgentContext, resizer: PodResizer) {
    const { pod } = resizer;
    this.#context = context;
    this.#resizer = resizer;
    this.#status = pod.status;
    this.#publisher = new StatusPublisher(context.client, context.clock, context.logger, pod);
    // Do not recompute a terminal status: the termination messages were deleted with the pod's files.
    this.#isFinal =
      isTerminal(pod.status?.phase) && !containerStatuses(pod.status).some(({ state }) => state?.running);
  }

  /** The pod with its allocated resources. */
  get pod(): Pod {
    return this.#resizer.pod;
  }

  get status(): PodStatus | undefined {
    return this.#status;
  }

  get isFinal(): boolean {
    return this.#isFinal;
  }

  /** The pod's runtime state, including containers that only the status still records. */
  get view(): PodView {
    return withMissingContainers(this.#context.cache.view(this.pod.metadata.uid), this.#status);
  }

  /** Handles an update of the pod from the API server. */
  observe(pod: Pod): void {
    this.#publisher.observe(pod);
  }

  setMirrorPod(mirror: Pod | undefined): void {
    this.#publisher.setMirrorPod(mirror);
  }

  /** Publishes the current status. */
  report(): void {
    this.#publish(false);
  }

  /** Marks the pod as not ready from now on, so that traffic drains before its containers stop. */
  markUnready(): void {
    this.#isForcedUnready = true;
    this.report();
  }

  /** Makes the pod's final phase Failed with this reason, however its containers exit. */
  fail(failure: PodFailure): void {
    this.#failure = failure;
  }

  /** Writes a condition before the next status. The kubelet does not maintain it afterwards. */
  addCondition(condition: PodCondition): void {
    const lastTransitionTime = timestamp(this.#context.clock.nowMs());
    this.#publisher.addCondition({ ...condition, ...observedGenerationOf(this.pod), lastTransitionTime });
  }

  /** Publishes the final status, after all containers have stopped. */
  reportFinal(): void {
    this.#publish(true);
    this.#isFinal = true;
  }

  /** Publishes the only status of a pod that was not admitted. */
  reportRejected(rejection: PodFailure): void {
    this.#status = rejectedStatus(this.pod, rejection, this.#context.clock.nowMs());
    this.#publisher.publish(this.#status);
    this.#isFinal = true;
  }

  /** Resolves when the latest status has been written or the pod has been deleted. */
  flush(): Promise<void> {
    return this.#publisher.flush();
  }

  close(): void {
    this.#isFinal = true;
    this.#publisher.close();
  }

  #publish(ended: boolean): void {
    if (this.#isFinal) return;
    const { clock, hardware, meter, node, probes, runtime } = this.#context;
    const { view } = this;
    this.watchProbes(view);
    const before = this.#status;
    this.#status = computePodStatus({
      pod: { ...this.pod, status: mergeStatus(this.pod.status, this.#status) },
      view,
      nowMs: clock.nowMs(),
      hostIps: node().hostIps,
      ended,
      failure: this.#failure,
      resize: this.#resizer.state,
      waiting: this.waiting,
      ready: (id) => !this.#isForcedUnready && probes.ready(id),
      started: (id) => probes.started(id),
      deviceHealth: (name) => hardware.loaded?.managers.healthOf(this.pod, name),
      hasRecursiveReadOnly: handlerSupports(
        runtime.capabilities,
        view.sandboxes[0]?.handler ?? "",
        "recursiveReadOnlyMounts",
      ),
    });
    meter.podStatusChanged(before, this.#status);
    this.#publisher.publish(this.#status);
  }

  /** Starts probing the running containers, and stops probing all others. */
  watchProbes(view: PodView): void {
    if (this.#isFinal) return;
    const { probes } = this.#context;
    const { pod } = this;
    const live = view.containers.filter(isRunning);
    probes.retain(pod.metadata.uid, new Set(live.map((each) => each.id)));
    const [podIp = ""] = podAddresses(this.#context, pod);
    for (const { id, name, startedAtMs } of live) {
      const container = findContainer(pod.spec, name)?.container;
      if (!container || this.starting.has(name)) continue;
      const old = containerStatuses(pod.status).find((each) => each.containerID === `containerd://${id}`);
      const wasReady = old?.ready === true;
      const wasStarted = wasReady || old?.started === true;
      probes.watch({ pod, container, containerId: id, podIp, startedAtMs, wasReady, wasStarted });
    }
  }
}
