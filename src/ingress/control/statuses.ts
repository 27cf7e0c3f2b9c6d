/**
 * Runs on the leader: writes the statuses and Warning events of Ingresses and Gateway API objects. They come from the
 * latest `Plan`, the desired state that the ingress controller computes, which has one `Report` per object.
 */
import { hasReason } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";
import { createEventRecorder, targetOf } from "#kube/client/event-recorder.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { WriteOptions } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { timestamp } from "#kube/kinds/time.ts";
import type { Plan } from "../plan/plan.ts";
import { nextStatus, problemsIn } from "../plan/status.ts";
import type { Report } from "../plan/status.ts";
import { keyOf } from "../plan/view.ts";
import type { Problem } from "../plan/view.ts";
import { fieldManager } from "./resources.ts";
import type { IngressDeps, ObjectCache } from "./object-cache.ts";

/** Events expire after an hour, so warnings that still apply are repeated before then. */
const eventRepeatIntervalMs = 1_800_000;

export class StatusReporter {
  readonly events: EventRecorder;
  readonly #deps: IngressDeps;
  readonly #cache: ObjectCache;
  readonly #options: WriteOptions;
  readonly #reconciler: Reconciler;
  #plan: Plan | undefined;
  /** When the last event was recorded for each current warning. */
  #lastEventMs = new Map<string, number>();
  /** For each version of an object, the planned status that it is known to match. */
  readonly #matchedStatus = new WeakMap<KubeObject, Report["status"]>();
  readonly #problems = new WeakMap<Report["status"], Problem[]>();

  constructor(deps: IngressDeps, cache: ObjectCache, term: number) {
    this.#deps = deps;
    this.#cache = cache;
    this.#options = { fieldManager, fenceTerm: term };
    this.events = createEventRecorder({ ...deps, component: fieldManager });
    const name = "updating the status of Ingresses and routes";
    this.#reconciler = new Reconciler(
      { ...deps, name, coalesceMs: 100, resyncMs: eventRepeatIntervalMs },
      () => this.#report(),
    );
  }

  /** Call this for each new plan, and again with the same plan if another client may have written a status. */
  update(plan: Plan): void {
    this.#plan = plan;
    this.#reconciler.trigger();
  }

  /** Stops reporting, then writes `finalReports`. */
  async close(finalReports?: readonly Report[]): Promise<void> {
    this.#plan = undefined;
    await this.#reconciler.close();
    for (const report of finalReports ?? []) await this.#write(report);
  }

  async #report(): Promise<void> {
    const plan = this.#plan;
    if (plan === undefined) return;
    this.#recordWarnings(plan);
    const failures: unknown[] = [];
    const collectError = (error: unknown): void => void failures.push(error);
    for (const report of plan.reports)
      if (this.#plan !== undefined && !this.#isUpToDate(report))
        await this.#write(report).catch(collectError);
    if (failures.length > 0) throw failures[0];
  }

  #isUpToDate({ kind, object, status }: Report): boolean {
    const live = this.#cache.informerOf(kind)?.get(keyOf(object));
    if (live === undefined || this.#matchedStatus.get(live) === status) return true;
    if (!equalJson(this.#matchedStatus.get(live), status)) return false;
    // The next plan probably reuses this status object, which then matches by identity.
    this.#matchedStatus.set(live, status);
    return true;
  }

  async #write(report: Report): Promise<void> {
    const { kind, object } = report;
    const [informer, resource] = [this.#cache.informerOf(kind), this.#cache.resourceOf(kind)];
    const live = informer?.get(keyOf(object));
    if (!informer || !resource || !live) return;
    if (live.metadata.uid !== object.metadata.uid || live.metadata.generation !== object.metadata.generation)
      return;
    const now = timestamp(this.#deps.clock.nowMs());
    const status = nextStatus(report, live, now);
    if (status === undefined) return void this.#matchedStatus.set(live, report.status);
    const { namespace, name = "", resourceVersion } = live.metadata;
    const patch = { metadata: { resourceVersion }, status: mergePatchOf(status) };
    const options = { ...this.#options, subresource: "status" };
    try {
      informer.apply(await this.#deps.client.patch(resource, namespace, name, "merge", patch, options));
    } catch (error) {
      // After a conflict or deletion, the concurrent change triggers another run.
      if (!hasReason(error, "Conflict", "NotFound")) throw error;
    }
  }

  #recordWarnings({ warnings, reports }: Plan): void {
    const nowMs = this.#deps.clock.monotonicMs();
    const eventTimes = new Map<string, number>();
    const all = [...warnings];
    for (const { object, status } of reports)
      for (const problem of this.#problems.getOrInsertComputed(status, problemsIn))
        all.push({ object, problem });
    for (const { object, problem } of all) {
      const key = `${object.metadata.uid} ${problem.message}`;
      const lastMs = eventTimes.get(key) ?? this.#lastEventMs.get(key) ?? -Infinity;
      const isDue = nowMs - lastMs >= eventRepeatIntervalMs;
      if (isDue) this.events.event(targetOf(object), "Warning", problem.reason, problem.message);
      eventTimes.set(key, isDue ? nowMs : lastMs);
    }
    this.#lastEventMs = eventTimes;
  }
}

/** A merge patch replaces lists but merges maps. `loadBalancer` is the only map, and needs a null to be cleared. */
function mergePatchOf(status: Record<string, unknown>): object {
  return "loadBalancer" in status
    ? { loadBalancer: { ingress: null, ...(status["loadBalancer"] as object) } }
    : status;
}
