/** Reads controller references, and keeps them in line with the owners' selectors by adopting and releasing objects. */
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import { StatusError } from "#lib/base/errors.ts";
import { apiVersionOf } from "#kube/kinds/object.ts";
import type { Identified, KubeObject, OwnerReference, Resource } from "#kube/kinds/object.ts";
import type { LabelSelector } from "#kube/kinds/types/meta-v1.d.ts";
import { find, ignoreNotFound, ignoring, keyOf, patch } from "./controller.ts";
import type { Plan, View } from "./controller.ts";
import { forEachIndependently } from "./independently.ts";
import { selecting } from "./selector.ts";

/**
 * Returns the matching candidates that the owner controls, after adopting the orphans that match and releasing the
 * objects that no longer do. It throws unless that list is complete, so that the caller never replaces an orphan.
 */
export function* claim<T extends KubeObject>(options: {
  ownerResource: Resource;
  owner: Identified;
  resource: Resource<T>;
  candidates: readonly T[];
  matches: (object: T) => boolean;
  /** Is added to adopted objects. */
  finalizer?: string;
}): Plan<T[]> {
  const { ownerResource, owner, resource, candidates, matches, finalizer } = options;
  const members: T[] = [];
  const changes: T[] = [];
  for (const each of candidates) {
    if (isControlledBy(each, owner)) {
      (matches(each) ? members : changes).push(each);
    } else if (isOrphan(each) && !isTerminating(each) && isInScope(each, owner) && matches(each)) {
      members.push(each);
      changes.push(each);
    }
  }
  if (changes.length === 0) return members;
  if (isTerminating(owner)) return members.filter((each) => !isOrphan(each));
  if (changes.some(isOrphan)) yield* confirmOwner(ownerResource, owner);

  const adoption = {
    ownerReferences: [controllerReference(ownerResource, owner)],
    ...(finalizer !== undefined && { finalizers: [finalizer] }),
  };
  const release = { ownerReferences: [{ $patch: "delete", uid: owner.metadata.uid }] };
  const adopted = new Map<T, T | undefined>();
  yield* forEachIndependently(changes, function* (each) {
    const metadata = { uid: each.metadata.uid, ...(isOrphan(each) ? adoption : release) };
    const write = patch(resource, each, "strategic", { metadata });
    if (isOrphan(each)) adopted.set(each, yield* ignoreNotFound(write));
    // Invalid means that the UID differs, so the object is gone.
    else yield* ignoring(["NotFound", "Invalid"], write);
  });
  return members.flatMap((each) => (isOrphan(each) ? (adopted.get(each) ?? []) : [each]));
}

/** Returns the candidates for `claim`: the orphans in the owner's namespace, and then the owner's objects. */
export function claimable<T extends KubeObject>(view: View, resource: Resource<T>, owner: Identified): T[] {
  const orphans = view.byIndex(resource, "controller", orphanIndexKey(owner.metadata.namespace));
  return [...orphans, ...controlledBy(view, resource, owner)];
}

export function controlledBy<T extends KubeObject>(
  view: View,
  resource: Resource<T>,
  owner: Identified,
): T[] {
  return view.byIndex(resource, "controller", owner.metadata.uid).filter((each) => isInScope(each, owner));
}

export function orphanIndexKey(namespace: string | undefined): string {
  return `orphans/${namespace ?? ""}`;
}

export function controllerOf(object: KubeObject): OwnerReference | undefined {
  return object.metadata.ownerReferences?.find((each) => each.controller === true);
}

export function isControlledBy(object: KubeObject, owner: Identified): boolean {
  return controllerOf(object)?.uid === owner.metadata.uid && isInScope(object, owner);
}

export function controllerReference(resource: Resource, { metadata }: Identified): OwnerReference {
  return {
    apiVersion: apiVersionOf(resource),
    kind: resource.kind,
    name: metadata.name,
    uid: metadata.uid,
    controller: true,
    blockOwnerDeletion: true,
  };
}

/** Returns the key of the object's controller, if that is of the given resource. */
export function controllerKeys({ group, kind }: Resource, object: KubeObject): Iterable<string> {
  const owner = controllerOf(object);
  if (owner?.kind !== kind || !owner.apiVersion.startsWith(group)) return [];
  return [keyOf({ metadata: { namespace: object.metadata.namespace ?? "", name: owner.name } })];
}

/** Returns a trigger's keys: those of an object's controller, or of all owners that could adopt the object. */
export function ownersOfPod(resource: Resource): (pod: KubeObject, view: View) => Iterable<string> {
  return (pod, view) =>
    isOrphan(pod) ? selecting(view, resource, pod).map(keyOf) : controllerKeys(resource, pod);
}

export function selectsObject(owner: { spec: { selector?: LabelSelector } }, object: KubeObject): boolean {
  return matchesLabelSelector(owner.spec.selector, object.metadata.labels);
}

export function isTerminating({ metadata }: KubeObject): boolean {
  return metadata.deletionTimestamp !== undefined;
}

function isOrphan(object: KubeObject): boolean {
  return controllerOf(object) === undefined;
}

/** Anyone can write any UID into a reference, but a namespaced owner has no objects in other namespaces. */
function isInScope(object: KubeObject, { metadata }: KubeObject): boolean {
  return !metadata.namespace || metadata.namespace === object.metadata.namespace;
}

/** The cache may not show a deletion yet, and the garbage collector would delete what a deleted owner adopts. */
function* confirmOwner(resource: Resource, { metadata: { namespace, name, uid } }: Identified): Plan {
  const live = yield* find(resource, namespace, name);
  if (live?.metadata.uid !== uid || isTerminating(live))
    throw new StatusError("Conflict", `failed to adopt objects: ${resource.kind} ${name} has been deleted`);
}
