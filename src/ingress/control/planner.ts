/** Computes a new `Plan`, the routing table and the objects' statuses, after each change that can affect it. */
import { enabledAddonsIn } from "#addons/manager/state.ts";
import { addonsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { plan } from "../plan/plan.ts";
import type { Plan } from "../plan/plan.ts";
import { keyOf } from "../plan/view.ts";
import type { Objects, View } from "../plan/view.ts";
import { ObjectCache } from "./object-cache.ts";
import type { IngressDeps } from "./object-cache.ts";
import type { PlanSource } from "./plan-source.ts";
import { storedSeniority } from "./seniority-record.ts";
import { TrackingView } from "./tracking-view.ts";

export interface PlannerOptions extends IngressDeps {
  isReserved: View["isReserved"];
  clusterDomain: string;
  hasExternalProxy?: boolean;
}

export class Planner implements PlanSource {
  readonly cache: ObjectCache;
  readonly #options: PlannerOptions;
  readonly #reconciler: Reconciler;
  readonly #burst: BurstTrigger;
  readonly #listeners = new Set<(plan: Plan) => void>();
  #view: TrackingView | undefined;
  #latest: Plan | undefined;
  #isLeader = false;

  constructor(options: PlannerOptions) {
    const { clock, logger } = options;
    this.#options = options;
    this.#reconciler = new Reconciler(
      { name: "computing the ingress routing table", clock, logger, resyncMs: 86_400_000 },
      async () => this.#plan(),
    );
    this.#burst = new BurstTrigger(clock, () => this.#reconciler.trigger());
    this.cache = new ObjectCache(options, (kind, object, old) => {
      const changed = object ?? old;
      if (changed === undefined || this.#view === undefined) this.#reconciler.trigger();
      else if (this.#view.dependsOn(kind, object, old)) this.#burst.trigger(`${kind} ${keyOf(changed)}`);
    });
  }

  get latest(): Plan | undefined {
    return this.#latest;
  }

  /** The Secrets whose certificates the latest plan has read. */
  get tlsSecrets(): Objects["Secret"][] {
    return [...(this.#view?.tlsSecrets ?? [])];
  }

  onPlan(listener: (plan: Plan) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The leader takes seniority from its last plan, which may not be stored yet. Other nodes read the stored record. */
  setLeader(isLeader: boolean): void {
    this.#isLeader = isLeader;
    if (!isLeader) this.#reconciler.trigger();
  }

  /** If the add-on has been disabled, returns a plan that clears the addresses from all statuses and creates nothing. */
  planIfDisabled(): Plan | undefined {
    const state = this.cache.get("ConfigMap", `${settingsNamespace}/${addonsName}`);
    if (!this.cache.isSynced || enabledAddonsIn(state).has("ingress")) return undefined;
    const view = new TrackingView(this.cache, this.#options.isReserved);
    return { ...plan(view, { hasProxies: false, seniority: storedSeniority(view) }), objects: [] };
  }

  /** Stops planning. The cache keeps running. */
  close(): Promise<void> {
    this.#burst.cancel();
    return this.#reconciler.close();
  }

  #plan(): void {
    if (!this.cache.isSynced) return;
    const { isReserved, clusterDomain, hasExternalProxy } = this.#options;
    const view = new TrackingView(this.cache, isReserved, this.#view);
    const seniority = (this.#isLeader && this.#latest?.seniority) || storedSeniority(view);
    const next = plan(view, { seniority, clusterDomain, hasExternalProxy });
    // The plan may have started to watch more objects.
    if (!this.cache.isSynced) return;
    [this.#view, this.#latest] = [view, next];
    this.cache.retainWhole(view.wholeObjects);
    for (const listener of this.#listeners) listener(next);
  }
}
