/** Counts the pods that should exist, from the scale of the controllers of those that do. */
import type { Identified, KubeObject, OwnerReference, Resource } from "#kube/kinds/object.ts";
import { deployments, replicaSets, replicationControllers, statefulSets } from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { discover, ignoreNotFound, requeueAfter } from "../controller.ts";
import type { Discovery, Plan, View } from "../controller.ts";
import { controllerOf } from "../owner.ts";
import { qualifiedName, readScale, resourceOf } from "./scale-subresource.ts";

type Workload = Identified & { spec: { replicas?: number } };

/** The kinds whose scale is in the view. */
export const cachedWorkloads: readonly Resource<Workload>[] = [
  deployments,
  replicaSets,
  statefulSets,
  replicationControllers,
];

/** No trigger reports changes to the scale of other kinds, or that it has become readable. */
const pollMs = 30_000;

/** Sums the scale of the pods' distinct controllers, and throws if one is unknown. Pods without one add nothing. */
export function* totalScale(view: View, members: readonly Pod[]): Plan<number> {
  const cached = new Set<Workload>();
  const uncached: Pod[] = [];
  for (const [uid, [pod]] of Map.groupBy(members, (each) => controllerOf(each)?.uid)) {
    if (uid === undefined) continue;
    const workload = workloadOf(view, pod!);
    if (workload === undefined) uncached.push(pod!);
    else cached.add(workload);
  }
  let total = [...cached].reduce((sum, { spec }) => sum + (spec.replicas ?? 0), 0);
  if (uncached.length === 0) return total;
  let discovery: Discovery;
  try {
    discovery = yield* discover();
  } catch (error) {
    yield* requeueAfter(pollMs);
    throw error;
  }
  for (const pod of uncached) total += yield* liveScale(discovery, pod, controllerOf(pod)!);
  return total;
}

/** A Deployment stands for its ReplicaSets, whose own counts include the surge of a rollout. */
function workloadOf(view: View, object: KubeObject): Workload | undefined {
  const { kind, name = "", uid } = controllerOf(object) ?? {};
  const resource = cachedWorkloads.find((each) => each.kind === kind);
  const owner = resource && view.get(resource, object.metadata.namespace, name);
  if (owner === undefined || owner.metadata.uid !== uid) return undefined;
  return resource === replicaSets && controllerOf(owner)?.kind === deployments.kind
    ? workloadOf(view, owner)
    : owner;
}

function* liveScale(discovery: Discovery, { metadata }: Pod, owner: OwnerReference): Plan<number> {
  const resource = resourceOf(discovery, owner);
  if (resource !== undefined && !resource.hasScale)
    throw new Error(`${qualifiedName(resource)} does not implement the scale subresource`);
  yield* requeueAfter(pollMs);
  if (resource === undefined)
    throw new Error(`no matches for kind "${owner.kind}" in version "${owner.apiVersion}"`);
  const scale = yield* ignoreNotFound(readScale(resource, metadata.namespace, owner.name));
  if (scale?.metadata.uid !== owner.uid) throw new Error(`found no controllers for pod "${metadata.name}"`);
  return scale.spec?.replicas ?? 0;
}
