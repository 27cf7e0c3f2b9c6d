/**
 * Runs on the leader: reconciles the Services and their endpoints that point to the nodes' ingress proxies with the
 * `Plan`, the desired state that the ingress controller computes. It is separate from the status reporter, so that a
 * namespace that rejects its Gateway's Service does not delay any status update.
 */
import { unlessMissing } from "#addons/manager/custom/dynamic-client.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Plan } from "../plan/plan.ts";
import { keyOf, namespaceOf } from "../plan/view.ts";
import { builtIn, fieldManager } from "./resources.ts";
import type { IngressDeps, ObjectCache } from "./object-cache.ts";

export class ServiceReconciler {
  readonly #deps: IngressDeps;
  readonly #cache: ObjectCache;
  readonly #events: EventRecorder;
  readonly #fenceTerm: number;
  readonly #reconciler: Reconciler;
  #plan: Plan | undefined;
  /** For each object, the JSON that was applied together with the resulting resourceVersion. */
  #applied = new Set<string>();

  constructor(deps: IngressDeps, cache: ObjectCache, events: EventRecorder, term: number) {
    [this.#deps, this.#cache, this.#events, this.#fenceTerm] = [deps, cache, events, term];
    const timing = { name: "reconciling the ingress Services", coalesceMs: 20, resyncMs: 1_800_000 };
    this.#reconciler = new Reconciler({ ...deps, ...timing }, () => this.#reconcile());
  }

  /** Call this for each new plan, and again with the same plan if another client may have changed an object. */
  update(plan: Plan): void {
    this.#plan = plan;
    this.#reconciler.trigger();
  }

  /** Stops reconciling, then deletes `staleServices`. */
  async close(staleServices: readonly KubeObject[] = []): Promise<void> {
    await this.#reconciler.close();
    for (const service of staleServices) await this.#remove(service);
  }

  async #reconcile(): Promise<void> {
    const { objects = [], staleServices = [] } = this.#plan ?? {};
    const applied = new Set<string>();
    const failures: unknown[] = [];
    const collectError = (error: unknown): void => void failures.push(error);
    for (const object of objects) await this.#apply(object).then((state) => applied.add(state), collectError);
    for (const service of staleServices) await this.#remove(service).catch(collectError);
    this.#applied = applied;
    if (failures.length > 0) throw failures[0];
  }

  async #apply(object: KubeObject): Promise<string> {
    const kind = object.kind as "Service" | "EndpointSlice" | "Endpoints";
    const informer = this.#cache.informerOf(kind);
    const state = (): string =>
      JSON.stringify([object, informer?.get(keyOf(object))?.metadata.resourceVersion]);
    if (this.#applied.has(state())) return state();
    try {
      await this.#cache.apply(kind, object, { fieldManager, fenceTerm: this.#fenceTerm });
    } catch (error) {
      const [owner] = object.metadata.ownerReferences ?? [];
      const namespace = namespaceOf(object);
      if (error instanceof StatusError && owner?.kind === "Gateway")
        this.#events.event({ ...owner, namespace }, "Warning", "FailedCreate", error.message);
      throw error;
    }
    return state();
  }

  async #remove({ metadata: { namespace, name = "" } }: KubeObject): Promise<void> {
    await unlessMissing(
      this.#deps.client.delete(builtIn.Service, namespace, name, { fenceTerm: this.#fenceTerm }),
    );
  }
}
