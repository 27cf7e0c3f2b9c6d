/**
 * Empties a terminating namespace, reports what remains in its conditions, and then removes its finalizer.
 *
 * Nothing else is deleted until the pods are known to be gone, so that no pod outlives its NetworkPolicies. The
 * finalizer is removed only after every resource has been discovered and listed as empty.
 */
import { assert } from "#lib/base/assert.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { namespaces, pods } from "#kube/kinds/resources.ts";
import type { Namespace } from "#kube/kinds/resources.ts";
import { parseTimeMs } from "#kube/kinds/time.ts";
import { setCondition } from "./conditions.ts";
import {
  discover,
  find,
  ignoreNotFound,
  ignoring,
  listMetadata,
  on,
  remove,
  requeueAfter,
  retryAfter,
  self,
  updateStatus,
} from "./controller.ts";
import type { Controller, DiscoveredResource, Plan, View } from "./controller.ts";
import { equal } from "./equality.ts";
import { collectErrors, forEachIndependently } from "./independently.ts";
import { isPodActive } from "./pod.ts";

const finalizer = "kubernetes";
/** An operator in the namespace gets this long to finalize its own objects. */
const operatorGraceMs = 5000;
const stuckAfterMs = 60_000;
const unserved = ["NotFound", "MethodNotAllowed"] as const;

export const namespaceController: Controller = {
  name: "namespace-controller",
  triggers: [on(namespaces, self, (namespace) => namespace?.metadata.deletionTimestamp !== undefined)],
  reads: [pods],
  writes: [namespaces],
  concurrency: 5,
  plan: planNamespace,
};

/** What keeps a namespace after one attempt to empty it. */
interface Blockers {
  discoveryFailure?: string | undefined;
  errors: unknown[];
  hasPods: boolean;
  /** The remaining objects other than pods. */
  remaining: { resource: Resource; object: KubeObject }[];
}

function* planNamespace(view: View, name: string, nowMs: number): Plan {
  const cached = view.get(namespaces, undefined, name);
  if (cached === undefined || !awaitsCleanup(cached)) return;
  const ageMs = nowMs - (parseTimeMs(cached.metadata.deletionTimestamp) ?? nowMs);
  const isYoung = ageMs >= 0 && ageMs < operatorGraceMs;
  if (isYoung && view.list(pods, name).some((pod) => pod.status.phase === "Running" && isPodActive(pod)))
    return yield* requeueAfter(operatorGraceMs - ageMs);
  // The name may already belong to a new namespace.
  const live = yield* find(namespaces, undefined, name);
  if (live?.metadata.uid !== cached.metadata.uid || !awaitsCleanup(live)) return;

  const blockers = yield* empty(live);
  const status = statusOf(live, blockers, nowMs);
  const latest = equal(status, live.status) ? live : yield* updateStatus(namespaces, { ...live, status });
  const { discoveryFailure, errors, hasPods, remaining } = blockers;
  const hasFailed = discoveryFailure !== undefined || errors.length > 0;
  if (hasFailed || hasPods || remaining.length > 0) {
    const recheck = !hasPods && (hasFailed || ageMs > stuckAfterMs) ? retryAfter : requeueAfter;
    return yield* recheck(Math.min(Math.max(ageMs / 10, 1000), 15_000));
  }
  const spec = { ...latest.spec, finalizers: latest.spec.finalizers?.filter((each) => each !== finalizer) };
  yield { type: "update", resource: namespaces, object: { ...latest, spec }, subresource: "finalize" };
}

function awaitsCleanup({ metadata, spec }: Namespace): boolean {
  return metadata.deletionTimestamp !== undefined && spec.finalizers?.includes(finalizer) === true;
}

function* empty({ metadata: { name, deletionTimestamp } }: Namespace): Plan<Blockers> {
  assert(deletionTimestamp !== undefined, "only a terminating namespace is emptied");
  const { resources, failure } = yield* discoverContent();
  const blockers: Blockers = { discoveryFailure: failure, errors: [], hasPods: false, remaining: [] };
  blockers.errors = yield* collectErrors(resources.filter(isPods), function* (resource) {
    blockers.hasPods = (yield* deleteAll(resource, name)).length > 0;
  });
  if (blockers.hasPods || blockers.errors.length > 0) return blockers;
  const others = resources.filter((each) => !isPods(each));
  blockers.errors = yield* collectErrors(others, function* (resource) {
    for (const object of yield* deleteAll(resource, name)) blockers.remaining.push({ resource, object });
  });
  return blockers;
}

function* discoverContent(): Plan<{ resources: DiscoveredResource[]; failure: string | undefined }> {
  try {
    const { resources, failures } = yield* discover();
    const causes = Object.entries(failures).map(([groupVersion, cause]) => `${groupVersion}: ${cause}`);
    const summary = `Discovery failed for some groups, ${causes.length} failing: unable to retrieve the complete list of server APIs`;
    return {
      resources: resources.filter(
        ({ namespaced, verbs }) => namespaced && verbs.includes("list") && verbs.includes("delete"),
      ),
      failure: listing(summary, causes),
    };
  } catch (error) {
    return { resources: [], failure: errorMessage(error) };
  }
}

/** Returns the objects that remain. */
function* deleteAll(resource: DiscoveredResource, namespace: string): Plan<KubeObject[]> {
  // Any resource but pods may have been removed since the discovery.
  const read = (): Plan<KubeObject[] | undefined> =>
    ignoring(isPods(resource) ? [] : unserved, listMetadata(resource, namespace));
  const objects = (yield* read()) ?? [];
  if (objects.length === 0) return [];
  const isDone =
    resource.verbs.includes("deletecollection") &&
    (yield* ignoring(unserved, deleteCollection(resource, namespace)));
  if (!isDone)
    yield* forEachIndependently(objects, (each) =>
      ignoreNotFound(remove(resource, each, { propagation: "Background" })),
    );
  return (yield* read()) ?? [];
}

function* deleteCollection(resource: Resource, namespace: string): Plan<true> {
  yield { type: "deleteCollection", resource, namespace };
  return true;
}

function isPods({ group, plural }: Resource): boolean {
  return group === "" && plural === "pods";
}

function statusOf(
  { status }: Namespace,
  { discoveryFailure, errors, remaining }: Blockers,
  nowMs: number,
): Namespace["status"] {
  const resources = tally(
    remaining.map(({ resource }) => `${resource.plural}.${resource.group}`),
    "has",
  );
  const finalizers = tally(
    remaining.flatMap(({ object }) => object.metadata.finalizers ?? []),
    "in",
  );
  const problems: Record<string, string | undefined> = {
    NamespaceDeletionDiscoveryFailure: discoveryFailure,
    NamespaceDeletionContentFailure: listing(
      `Failed to delete all resource types, ${errors.length} remaining`,
      errors.map(errorMessage),
    ),
    NamespaceContentRemaining: listing("Some resources are remaining", resources),
    NamespaceFinalizersRemaining: listing(
      "Some content in the namespace has finalizers remaining",
      finalizers,
    ),
  };
  let { conditions = [] } = status;
  for (const [type, problemReason, reason, message] of conditionTexts) {
    const problem = problems[type];
    const state =
      problem === undefined
        ? { status: "False", reason, message }
        : { status: "True", reason: problemReason, message: problem };
    conditions = setCondition(conditions, { type, ...state }, nowMs);
  }
  return { ...status, phase: "Terminating", conditions };
}

/** Each condition's type, its reason if it is True, and its reason and message if it is False. */
const conditionTexts = [
  [
    "NamespaceDeletionDiscoveryFailure",
    "DiscoveryFailed",
    "ResourcesDiscovered",
    "All resources successfully discovered",
  ],
  [
    "NamespaceDeletionGroupVersionParsingFailure",
    "",
    "ParsedGroupVersions",
    "All legacy kube types successfully parsed",
  ],
  [
    "NamespaceDeletionContentFailure",
    "ContentDeletionFailed",
    "ContentDeleted",
    "All content successfully deleted, may be waiting on finalization",
  ],
  ["NamespaceContentRemaining", "SomeResourcesRemain", "ContentRemoved", "All content successfully removed"],
  [
    "NamespaceFinalizersRemaining",
    "SomeFinalizersRemain",
    "ContentHasNoFinalizers",
    "All content-preserving finalizers finished",
  ],
] as const;

function tally(names: readonly string[], link: string): string[] {
  return [...Map.groupBy(names, (name) => name)].map(
    ([name, { length }]) => `${name} ${link} ${length} resource instances`,
  );
}

/** Returns undefined without items. */
function listing(summary: string, items: readonly string[]): string | undefined {
  return items.length === 0 ? undefined : `${summary}: ${items.toSorted().join(", ")}`;
}
