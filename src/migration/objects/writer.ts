/**
 * Writes one stage of a plan into Trivet. It can be interrupted and repeated at any point, and never overwrites an
 * object. A rejected object does not stop the others.
 */
import assert from "node:assert/strict";
import { ingressMetadata } from "#ingress/names.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { formatLabelSelector } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Pod, ServiceSpec } from "#kube/kinds/types/core-v1.d.ts";
import { nodes, pods, services } from "#kube/kinds/resources.ts";
import { hasConversionWebhook } from "#migration/plan/apis.ts";
import { ingressServicePatch } from "#migration/plan/ingress-services.ts";
import { nameOf, objectNameOf } from "#migration/plan/inventory.ts";
import { batchesOf } from "#migration/plan/order.ts";
import type { Copy, MigrationPlan, Problem, Stage } from "#migration/plan/plan.ts";
import { conflictRemedy, formatName, summarize } from "#migration/plan/report.ts";
import { directoryOf } from "#migration/plan/volumes.ts";
import { classifyApiError, summarizeApiError } from "#ops/undo/api-errors.ts";
import { retryWithProgress } from "#ops/undo/execute.ts";
import { forEachConcurrently, ObjectClient } from "#ops/undo/object-client.ts";
import { Catalog } from "#ops/undo/plan/catalog.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { definedType, typeOf } from "#ops/undo/plan/identity.ts";
import { groupIntoStages } from "#ops/undo/plan/order.ts";
import { Copier } from "./copier.ts";

export interface WriteOptions {
  /** Applies to each wait separately. */
  timeoutMs: number;
  onProgress: (text: string) => void;
}

class NameConflictError extends Error {
  override name = "NameConflictError";
}

const progressInterval = 500;

export function requireNoConflicts({ conflicts }: MigrationPlan): void {
  if (conflicts.length > 0)
    throw new NameConflictError(
      `these objects already exist in Trivet: ${summarize(conflicts)}; ${conflictRemedy}`,
    );
}

/** Returns what was rejected or differs from the plan. Rejects if Trivet's API is unavailable. */
export async function writeStage(
  client: ApiClient,
  plan: MigrationPlan,
  stage: Stage,
  options: WriteOptions,
): Promise<Problem[]> {
  requireNoConflicts(plan);
  const transferred = new Set(plan.volumes.flatMap(({ volume, keepsPath }) => (keepsPath ? [] : volume)));
  assert.ok(
    !plan.copies.some(({ object }) => directoryOf(object) !== undefined && transferred.has(nameOf(object))),
    "a volume still refers to the source's data",
  );
  return new StageWriter(client, plan, stage, options).write();
}

/** Repeats `attempt` until it returns no blocker, and reports long waits. Returns the last blocker on timeout. */
export function retryUntilTimeout(
  { timeoutMs, onProgress }: WriteOptions,
  attempt: () => Promise<string | undefined>,
): Promise<string | undefined> {
  return retryWithProgress(
    { clock: systemClock, timeoutMs, onWait: (text) => onProgress(`waiting: ${text}`) },
    attempt,
  );
}

class StageWriter {
  readonly #client: ApiClient;
  readonly #plan: MigrationPlan;
  readonly #stage: Stage;
  readonly #options: WriteOptions;
  readonly #copier: Copier;
  readonly #failures = new Map<Copy, StatusError>();
  readonly #problems: Problem[] = [];
  #writtenCount = 0;

  constructor(client: ApiClient, plan: MigrationPlan, stage: Stage, options: WriteOptions) {
    this.#client = client;
    this.#plan = plan;
    this.#stage = stage;
    this.#options = options;
    this.#copier = new Copier(new ObjectClient(client, new Catalog(plan.crds)), plan);
  }

  async write(): Promise<Problem[]> {
    await (this.#stage === "configuration" ? this.#labelNodes() : this.#loadConfiguration());
    for (const batch of batchesOf(this.#plan.copies, this.#stage))
      if ("copies" in batch) {
        await this.#writeBatch(batch.copies, (copy) => this.#isRace(copy));
        if (batch.copies.some(({ object }) => typeOf(object) === "Service"))
          await this.#moveIngressAddresses();
      } else await forEachConcurrently(batch.services, (service) => this.#awaitPod(service, batch.until));
    // A webhook's server may have been among the later batches.
    const isTransient = (copy: Copy): boolean => (this.#failures.get(copy)?.code ?? 0) >= 500;
    await this.#writeBatch([...this.#failures.keys()].filter(isTransient), isTransient);
    return [...this.#problems, ...this.#describeResults()];
  }

  async #labelNodes(): Promise<void> {
    for (const [name, labels] of Object.entries(this.#plan.settings.nodeLabels)) {
      const node = await this.#client.get(nodes, undefined, name);
      await this.#copier.amend(node, { metadata: { labels } });
    }
  }

  /** This allocates node ports, so it must follow the copies of the Services. */
  async #moveIngressAddresses(): Promise<void> {
    const { ingressAddresses } = this.#plan.settings;
    if (ingressAddresses === undefined) return;
    const { namespace, name } = ingressMetadata;
    try {
      const service = await this.#client.get(services, namespace, name);
      await this.#copier.amend(service, ingressServicePatch(ingressAddresses));
    } catch (error) {
      if (!(error instanceof StatusError) || classifyApiError(error) === "outage") throw error;
      this.#problems.push({
        objects: [{ type: "Service", namespace, name }],
        cause: `The ingress did not get the address ${ingressAddresses}: ${summarizeApiError(error)}`,
        remedy: "Give this Service the type LoadBalancer, and set its loadBalancerIP.",
      });
    }
  }

  /** Finds the owners that the first stage wrote, and the objects that it could not finish. */
  async #loadConfiguration(): Promise<void> {
    const open = this.#plan.copies.filter(
      (copy) =>
        hasConversionWebhook(copy.past) ||
        [copy, ...this.#copier.ownersOf(copy)].some(({ stage }) => stage === "workloads"),
    );
    const needed = new Set(open.flatMap((copy) => [copy, ...this.#copier.ownersOf(copy)]));
    await forEachConcurrently(
      [...needed].filter(({ stage }) => stage === "configuration"),
      (copy) => this.#copier.load(copy),
    );
    await this.#writeBatch([], (copy) => this.#isRace(copy));
  }

  /** Creates the copies, and finishes every copy whose owners now exist. */
  async #writeBatch(copies: readonly Copy[], shouldRetry: (copy: Copy) => boolean): Promise<void> {
    const copier = this.#copier;
    let pending = copies;
    await retryUntilTimeout(this.#options, async () => {
      await this.#attempt(pending, async (copy) => {
        await copier.create(copy);
        if (++this.#writtenCount % progressInterval === 0)
          this.#options.onProgress(`${this.#stage}: ${this.#writtenCount} objects written`);
      });
      const ready = copier.unfinished.filter((copy) => this.#canFinish(copy));
      // Dependents come first: a CronJob must own its Jobs before it is resumed.
      for (const group of groupIntoStages(ready)) await this.#attempt(group, (copy) => copier.finish(copy));
      pending = [...new Set([...pending, ...ready])].filter(shouldRetry);
      return pending[0] && `${formatName(objectNameOf(pending[0].object))} is not accepted yet`;
    });
  }

  #canFinish(copy: Copy): boolean {
    if (this.#failures.has(copy) || (this.#stage === "configuration" && hasConversionWebhook(copy.past)))
      return false;
    return this.#copier.ownersOf(copy).every((owner) => this.#copier.exists(owner));
  }

  async #attempt(copies: readonly Copy[], work: (copy: Copy) => Promise<void>): Promise<void> {
    await forEachConcurrently(copies, async (copy) => {
      try {
        await work(copy);
        this.#failures.delete(copy);
      } catch (error) {
        if (!(error instanceof StatusError) || classifyApiError(error) === "outage") throw error;
        this.#failures.set(copy, error);
      }
    });
  }

  #isRace(copy: Copy): boolean {
    const error = this.#failures.get(copy);
    if (error === undefined) return false;
    if (error.reason !== "NotFound")
      return error.reason === "AlreadyExists" || classifyApiError(error) === "race";
    // A new CRD may not be served yet.
    const isNewCrd = (each: Copy): boolean =>
      definedType(each.object) === typeOf(copy.object) && this.#copier.exists(each);
    return error.details?.kind !== "namespaces" && this.#plan.copies.some(isNewCrd);
  }

  async #awaitPod(service: KubeObject, until: "created" | "ready"): Promise<void> {
    const name = objectNameOf(service);
    const query = {
      namespace: name.namespace ?? "",
      labelSelector: formatLabelSelector({ matchLabels: specOf<ServiceSpec>(service).selector ?? {} }),
    };
    const isReady = ({ status }: Pod): boolean =>
      status?.conditions?.some((each) => each.type === "Ready" && each.status === "True") === true;
    const blocker = await retryUntilTimeout(this.#options, async () => {
      const { items } = await this.#client.list<KubeObject & Pod>(pods, query);
      return items.some((pod) => until === "created" || isReady(pod))
        ? undefined
        : `no pod of the webhook's ${formatName(name)} is ${until}`;
    });
    if (blocker !== undefined)
      this.#problems.push({
        objects: [name],
        cause: `No pod of this webhook was ${until} in time.`,
        remedy: "Fix the webhook's workload, and then restart the pods that the webhook should have changed.",
      });
  }

  #describeResults(): Problem[] {
    const results = [
      ...[...this.#failures].map(([copy, error]) => ({
        copy,
        cause: `Trivet rejected the copy: ${summarizeApiError(error)}`,
        remedy: "Correct the manifest, and apply it to Trivet.",
      })),
      ...this.#copier.deviations.map(({ copy, text }) => ({
        copy,
        cause: `The result differs from the plan: ${text}.`,
        remedy: "Check the object in Trivet, and update what depends on it.",
      })),
    ];
    return [...Map.groupBy(results, ({ cause }) => cause)].map(([cause, group]) => ({
      objects: group.map(({ copy }) => objectNameOf(copy.object)),
      cause,
      remedy: group[0]!.remedy,
    }));
  }
}
