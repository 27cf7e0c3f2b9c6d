/**
 * ResourceQuota: adds an object's usage to every matching quota in the same transaction as the object, and rejects the
 * write if it exceeds a quota. Admission only increases usage; the quota controller releases it.
 */
import type { ResourceQuota as Quota } from "#kube/kinds/types/core-v1.d.ts";
import type { Backend } from "#lib/backend/backend.ts";
import type { Clock } from "#lib/base/ports.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Quantities } from "#kube/kinds/core/pod-requests.ts";
import { addQuantities, compareQuantities, formatQuantity, parseQuantity } from "#kube/kinds/quantity.ts";
import { quotaEvaluatorOf, quotaScopes } from "#kube/kinds/core/quota-usage.ts";
import type { QuotaEvaluator } from "#kube/kinds/core/quota-usage.ts";
import type { ResourceCache } from "#apiserver/registry/cache/resource-cache.ts";
import type { WatchHub } from "#apiserver/registry/cache/watch-hub.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { cachedObject, storedOf } from "#apiserver/registry/stored.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { QuotaWriter } from "./quota-writer.ts";
import type { Charge } from "./quota-writer.ts";
import { rejection } from "./rejection.ts";

type Amounts = Record<string, string>;

export function resourceQuota(options: {
  registry: ResourceRegistry;
  backend: Backend;
  hub: WatchHub;
  clock: Clock;
  hasControllers: boolean;
}): AdmissionPlugin {
  const { registry, backend, hub, clock } = options;
  // A slow disk or an election delays the quota controller. An external one may not exist, so it gets less time.
  const statusTimeoutMs = options.hasControllers ? 30_000 : 3000;
  const quotaWriter = new QuotaWriter(backend, hub);
  return {
    name: "ResourceQuota",
    async validate(request) {
      const { operation, resource, namespace, object } = request;
      if (namespace === "" || object === undefined) return;
      if (operation !== "CREATE" && operation !== "UPDATE") return;
      const { cache } = storedOf(registry.builtIn("", "resourcequotas"));
      if (cache.list(namespace).length === 0) return;
      const evaluator = quotaEvaluatorOf(resource.kind.group, resource.kind.plural, {
        deviceClass: (name) => cachedObject(registry, "resource.k8s.io", "deviceclasses", "", name),
        pod: (...key) => cachedObject(registry, "", "pods", ...key),
        claims: () =>
          storedOf(registry.builtIn("resource.k8s.io", "resourceclaims"))
            .cache.list(namespace)
            .map((each) => each.decode()),
        nowMs: clock.nowMs(),
      });
      if (!changesUsage(evaluator, request, object)) return;
      if (!request.dryRun) await waitForInitialStatus(cache, namespace, evaluator, clock, statusTimeoutMs);
      const charge = (): Charge[] => chargesOf(cache, evaluator, request, object);
      if (charge().length === 0) return;
      request.writer = { transact: (transaction) => quotaWriter.transact(namespace, transaction, charge) };
    },
  };
}

function changesUsage(
  evaluator: QuotaEvaluator,
  { subresource, old }: AdmissionRequest,
  object: KubeObject,
): boolean {
  if (subresource === "" && (old === undefined || evaluator.countsUpdates)) return true;
  return old !== undefined && evaluator.countsChange?.(subresource, object, old) === true;
}

/**
 * Waits for new quotas to get a status, because a quota is not enforced until the controller has computed it. A quota
 * is new for `timeoutMs` after its creationTimestamp, which is truncated to whole seconds.
 */
async function waitForInitialStatus(
  cache: ResourceCache,
  namespace: string,
  evaluator: QuotaEvaluator,
  clock: Clock,
  timeoutMs: number,
): Promise<void> {
  const isStatusPending = ({ metadata, spec, status }: Quota): boolean =>
    status?.hard === undefined &&
    Object.keys(spec?.hard ?? {}).some((name) => evaluator.matches(name)) &&
    clock.nowMs() - Date.parse(metadata.creationTimestamp ?? "") < timeoutMs;
  const allHaveStatus = (): boolean => !cache.list(namespace).some((each) => isStatusPending(each.decode()));
  if (allHaveStatus()) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = clock.setTimer(timeoutMs, resolve);
  const unsubscribe = cache.subscribe(() => {
    if (allHaveStatus()) resolve();
  });
  await promise;
  timer.cancel();
  unsubscribe();
}

/** Returns a charge for each quota whose usage the object increases. Throws Forbidden if a quota rejects the object. */
function chargesOf(
  cache: ResourceCache,
  evaluator: QuotaEvaluator,
  request: AdmissionRequest,
  object: KubeObject,
): Charge[] {
  const matching = cache
    .list(request.namespace)
    .map((entry) => ({ entry, quota: entry.decode() as Quota }))
    .filter(({ quota }) => matchesQuota(quota, evaluator, object));
  for (const { quota } of matching) checkUsageKnown(quota, evaluator, request, object);
  const { old } = request;
  return matching.flatMap(({ entry, quota }) => {
    // An object that enters a quota's scope is new to that quota.
    const added = usageIncrease(
      evaluator,
      object,
      old && matchesQuota(quota, evaluator, old) ? old : undefined,
    );
    // A status reports what has already been allocated, so it is charged even beyond the quota, as in upstream.
    if (request.subresource !== "status") checkFits(quota, added, request);
    const isRaised = Object.keys(hardOf(quota)).some((name) => added.has(name));
    return isRaised ? [{ entry, charged: withUsage(quota, added) }] : [];
  });
}

function matchesQuota(quota: Quota, evaluator: QuotaEvaluator, object: KubeObject): boolean {
  if (!Object.keys(hardOf(quota)).some((name) => evaluator.matches(name))) return false;
  const scopes = quotaScopes(quota);
  return scopes.every((scope) => evaluator.inScope?.(object, scope) ?? false);
}

/** Throws unless the object specifies the resources that the quota limits and the quota's current usage is known. */
function checkUsageKnown(
  quota: Quota,
  evaluator: QuotaEvaluator,
  request: AdmissionRequest,
  object: KubeObject,
): void {
  const names = Object.keys(hardOf(quota)).filter((name) => evaluator.matches(name));
  const name = quota.metadata.name ?? "";
  const missing = evaluator.missing?.(names, object);
  if (missing !== undefined) throw quotaError(request, `failed quota: ${name}: ${missing}`);
  const used = usedOf(quota);
  if (names.every((each) => used[each] !== undefined)) return;
  throw quotaError(request, `status unknown for quota: ${name}, resources: ${names.sort().join(",")}`);
}

/** Returns the increase in usage from `old` to `object`, omitting resources whose usage does not grow. */
function usageIncrease(
  evaluator: QuotaEvaluator,
  object: KubeObject,
  old: KubeObject | undefined,
): Quantities {
  const after = evaluator.usage(object);
  const before = old === undefined ? new Map<string, never>() : evaluator.usage(old);
  const delta: Quantities = new Map();
  for (const [name, to] of after) {
    const nano = to.nano - (before.get(name)?.nano ?? 0n);
    if (nano > 0n) delta.set(name, { nano, format: to.format });
  }
  return delta;
}

function checkFits(quota: Quota, added: Quantities, request: AdmissionRequest): void {
  const hard = hardOf(quota);
  const used = usedOf(quota);
  const exceeded = [...added]
    .filter(([name, quantity]) => {
      const limit = hard[name];
      if (limit === undefined) return false;
      return compareQuantities(addQuantities(parseQuantity(used[name] ?? "0"), quantity), limit) > 0;
    })
    .map(([name]) => name)
    .sort();
  if (exceeded.length === 0) return;
  const list = (valueOf: (name: string) => string): string =>
    exceeded.map((name) => `${name}=${valueOf(name)}`).join(",");
  const requested = list((name) => formatQuantity(added.get(name) ?? parseQuantity("0")));
  throw quotaError(
    request,
    `exceeded quota: ${quota.metadata.name ?? ""}, requested: ${requested}, used: ${list((name) => used[name] ?? "0")}, limited: ${list((name) => hard[name] ?? "0")}`,
  );
}

function withUsage(quota: Quota, added: Quantities): Quota {
  const hard = hardOf(quota);
  const used = { ...usedOf(quota) };
  for (const [name, quantity] of added) {
    if (hard[name] === undefined) continue;
    used[name] = formatQuantity(addQuantities(parseQuantity(used[name] ?? "0"), quantity));
  }
  return { ...quota, status: { ...quota.status, used } };
}

function hardOf(quota: Quota): Amounts {
  return quota.status?.hard ?? {};
}

function usedOf(quota: Quota): Amounts {
  return quota.status?.used ?? {};
}

function quotaError(request: AdmissionRequest, message: string): Error {
  return rejection(request, message);
}
