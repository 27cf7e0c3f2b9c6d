/**
 * Recalculates the usage of ResourceQuotas. Admission enforces quotas, and adds to the usage as it admits objects.
 *
 * The cache may be missing recently admitted objects, so it only decides whether a recount is needed. The written usage
 * comes from a list that is newer than the quota, and the write conflicts if admission has added to it since.
 */
import { toError } from "#lib/base/errors.ts";
import type { Quantities } from "#kube/kinds/core/pod-requests.ts";
import { addQuantities, compareQuantities, formatQuantity, zeroQuantity } from "#kube/kinds/quantity.ts";
import {
  chargedUntilMs,
  countNameOf,
  ignoredQuotaNames,
  quotaEvaluatorOf,
  quotaScopes,
} from "#kube/kinds/core/quota-usage.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import {
  deviceClasses,
  persistentVolumeClaims,
  pods,
  resourceClaims,
  resourceQuotas,
  services,
} from "#kube/kinds/resources.ts";
import type { ResourceQuota } from "#kube/kinds/resources.ts";
import {
  get,
  keyOf,
  list,
  listMetadata,
  requeueWithAgeBackoff,
  on,
  requeueAfter,
  self,
  splitKey,
  updateStatus,
} from "./controller.ts";
import type { Controller, Plan, View } from "./controller.ts";
import { equal } from "./equality.ts";

const kindsWithMutableUsage = new Set(["Pod", "Service", "PersistentVolumeClaim"]);
/** Pods and ResourceClaims are counted together, because both consume extended resources. */
const extendedResourceConsumers: readonly Resource[] = [pods, resourceClaims];
/** Objects of other resources are only counted. */
const chargedByContent: readonly Resource[] = [pods, services, persistentVolumeClaims, resourceClaims];
/** The recount interval while the cache lags. An object that is created and deleted meanwhile may never be cached. */
const recountIntervalMs = 5000;
const maxUnservedIntervalMs = 300_000;

type Amounts = Record<string, string>;

export const resourceQuotaController: Controller = {
  name: "resourcequota-controller",
  triggers: [
    on(resourceQuotas, self),
    on(deviceClasses, (_deviceClass, view) => view.list(resourceQuotas).map(keyOf)),
  ],
  reads: chargedByContent,
  writes: [resourceQuotas],
  allResources: { keys: quotasOf },
  cooldownMs: 200,
  batchesUnderLoad: true,
  plan: planQuota,
};

export function* planQuota(view: View, key: string, nowMs: number): Plan {
  const { namespace, name } = splitKey(key);
  if (view.get(resourceQuotas, namespace, name) === undefined) return;
  const quota = yield* get(resourceQuotas, namespace, name);
  const hard = quota.spec.hard ?? {};
  const used: Amounts = Object.fromEntries(
    Object.entries(quota.status?.used ?? {}).filter(([each]) => each in hard),
  );
  let failure: Error | undefined;
  const others = view
    .resources()
    .filter((each) => each.namespaced && !extendedResourceConsumers.some((one) => isSameResource(one, each)));
  for (const resources of [extendedResourceConsumers, ...others.map((each) => [each])]) {
    try {
      Object.assign(used, yield* recount(view, quota, resources, nowMs));
    } catch (error) {
      // A resource whose API server is unavailable keeps its usage, and does not block the others.
      failure = toError(error);
    }
  }
  const status = { hard, used };
  if (!equal(quota.status, status)) yield* updateStatus(resourceQuotas, { ...quota, status });
  // No trigger fires when a resource starts to be served, or is served again.
  if (namesUnservedResource(hard, view)) yield* requeueWithAgeBackoff(quota, nowMs, maxUnservedIntervalMs);
  const chargeEndsMs = view
    .list(pods, namespace)
    .map(chargedUntilMs)
    .filter((each) => each >= nowMs);
  const nextMs = Math.min(...chargeEndsMs);
  if (nextMs < Infinity) yield* requeueAfter(nextMs - nowMs + 1);
  if (failure !== undefined) throw failure;
}

function namesUnservedResource(hard: Amounts, view: View): boolean {
  const served = new Set(
    [...extendedResourceConsumers, ...view.resources()].map(({ group, plural }) =>
      countNameOf(group, plural),
    ),
  );
  return Object.keys(hard).some(
    (name) => name.startsWith("count/") && !served.has(name) && !ignoredQuotaNames.has(name),
  );
}

/** Returns the total usage of these resources by quota name, or an empty map if the cache agrees with the status. */
function* recount(
  view: View,
  quota: ResourceQuota,
  resources: readonly Resource[],
  nowMs: number,
): Plan<Amounts> {
  const { namespace } = quota.metadata;
  const limited = Object.keys(quota.spec.hard ?? {});
  const scopes = quotaScopes(quota);
  const counters = resources.flatMap((resource) => {
    const evaluator = quotaEvaluatorOf(resource.group, resource.plural, {
      deviceClass: (name) => view.get(deviceClasses, undefined, name),
      pod: (...key) => view.get(pods, ...key),
      claims: () => view.list(resourceClaims, namespace),
      nowMs,
    });
    const names = limited.filter((each) => evaluator.matches(each));
    const usagesOf = (objects: KubeObject[]): Quantities[] =>
      objects
        .filter((object) => scopes.every((scope) => evaluator.inScope?.(object, scope) ?? false))
        .map((object) => evaluator.usage(object, nowMs));
    return names.length === 0 ? [] : [{ resource, names, usagesOf }];
  });
  const names = counters.flatMap((each) => each.names);
  const cachedUsage = totals(
    names,
    counters.flatMap(({ resource, usagesOf }) => usagesOf(view.list(resource, namespace))),
  );
  if (amountsMatch(cachedUsage, quota.status?.used ?? {})) return {};
  let usages: Quantities[] = [];
  for (const { resource, usagesOf } of counters) {
    const read = chargedByContent.some((each) => isSameResource(each, resource)) ? list : listMetadata;
    usages = usages.concat(usagesOf(yield* read(resource, namespace)));
  }
  const listed = totals(names, usages);
  if (!amountsMatch(cachedUsage, listed)) yield* requeueAfter(recountIntervalMs);
  return listed;
}

function isSameResource(one: Resource, other: Resource): boolean {
  return one.group === other.group && one.plural === other.plural;
}

function totals(names: readonly string[], usages: readonly Quantities[]): Amounts {
  const total = (name: string) =>
    usages
      .flatMap((each) => each.get(name) ?? [])
      .reduce((sum, each) => addQuantities(sum, each), zeroQuantity);
  return Object.fromEntries(names.map((name) => [name, formatQuantity(total(name))]));
}

/** Compares by value, because the format of a sum depends on the order of its terms. */
function amountsMatch(amounts: Amounts, others: Amounts): boolean {
  return Object.entries(amounts).every(
    ([name, amount]) => others[name] !== undefined && compareQuantities(amount, others[name]) === 0,
  );
}

/** Usage changes when objects are created or deleted, and for some kinds also when they are updated. */
function* quotasOf(
  _resource: Resource,
  object: KubeObject | undefined,
  old: KubeObject | undefined,
  view: View,
): Iterable<string> {
  const { namespace } = (object ?? old)?.metadata ?? {};
  if (namespace === undefined) return;
  if (object !== undefined && old !== undefined && !kindsWithMutableUsage.has(object.kind ?? "")) return;
  for (const quota of view.list(resourceQuotas, namespace)) yield keyOf(quota);
}
