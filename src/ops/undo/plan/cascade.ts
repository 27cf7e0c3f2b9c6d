/**
 * Finds the objects that were deleted in a cascade, and their prerequisites, so that `trivet undelete` and `trivet
 * rollback` restore them together. The `Timeline` provides each object as it was at any revision.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { definedType, crdType, idOf, ownersOf, toId, typeOf } from "./identity.ts";
import { accountOfToken } from "./special-kinds.ts";
import { isUnfinished } from "./step.ts";
import type { Change, Timeline } from "./timeline.ts";
import { keptVersions, knownBefore } from "./timeline.ts";
import { retainedVolumeOf, withLastBinding } from "./volumes.ts";

/** An object as it was at a revision. */
export interface Root {
  object: KubeObject;
  revision: number;
}

/**
 * Returns the roots, their dependents at each root's revision that have since been deleted, and all prerequisites.
 * `thinned` has the identities of the roots and dependents whose version is no longer in the history.
 */
export function withCascade(
  timeline: Timeline,
  roots: readonly Root[],
): { objects: KubeObject[]; thinned: KubeObject[] } {
  // Process the earliest deletion first, because its revision has the objects before any other deletion changed them.
  const sorted = roots.toSorted((a, b) => a.revision - b.revision);
  const dependents = indexByParentKey(timeline, sorted[0]?.revision ?? Infinity);
  const found = new Map<string, KubeObject>();
  const thinned = new Map<string, KubeObject>();
  for (const { object: root, revision } of sorted) {
    const queue: KubeObject[] = [];
    const enqueue = (id: string): void => {
      const identity = timeline.thinnedAt(id, revision);
      const object = identity ? undefined : timeline.at(id, revision);
      if (identity !== undefined) thinned.set(id, identity);
      if (object !== undefined) queue.push(object);
    };
    enqueue(idOf(root));
    for (const object of queue) {
      if (found.has(idOf(object))) continue;
      found.set(idOf(object), withLastBinding(timeline, object));
      for (const key of ownKeysOf(object)) for (const id of dependents.get(key) ?? []) enqueue(id);
    }
  }
  addPrerequisites(timeline, found);
  return {
    objects: [...found.values()],
    thinned: [...thinned.values()].filter((each) => !found.has(idOf(each))),
  };
}

/** Maps each direct deletion to the deletions that it caused. */
export function groupDeletions(timeline: Timeline): Map<Change, Change[]> {
  const groups = new Map<Change, Change[]>();
  const causes = new Map<string, Change>();
  const keysById = new Map<string, string[]>();
  for (const change of timeline.changes) {
    const id = idOf(change.identity);
    // Deletions in a recreated namespace were not caused by the old namespace's deletion.
    if (change.type === "created") for (const key of keysById.get(id) ?? []) causes.delete(key);
    const object = change.type === "deleted" ? knownBefore(change) : undefined;
    if (object === undefined) continue;
    const cause = parentKeysOf(object)
      .map((key) => causes.get(key))
      .find((each) => each !== undefined);
    if (cause === undefined) groups.set(change, []);
    else groups.get(cause)?.push(change);
    keysById.set(
      id,
      ownKeysOf(object).filter((key) => key !== object.metadata.uid),
    );
    for (const key of ownKeysOf(object)) causes.set(key, cause ?? change);
  }
  return groups;
}

/**
 * Returns the keys of the objects whose deletion also deletes this one. Keys are UIDs, IDs or types, which never
 * collide.
 */
function parentKeysOf(object: KubeObject): string[] {
  const { namespace, name } = object.metadata;
  const account = accountOfToken(object);
  return [
    ...ownersOf(object).map(({ uid }) => uid),
    ...(namespace === undefined ? [] : [toId("Namespace", undefined, namespace)]),
    typeOf(object),
    ...(account === undefined ? [] : [toId("ServiceAccount", namespace, account)]),
    ...(typeOf(object) === "Endpoints" ? [toId("Service", namespace, name)] : []),
  ];
}

function ownKeysOf(object: KubeObject): string[] {
  return [object.metadata.uid, idOf(object), definedType(object)].filter((each) => each !== undefined);
}

function indexByParentKey(timeline: Timeline, afterRevision: number): Map<string, Set<string>> {
  const deleted = timeline.changes
    .filter(({ type, revision }) => type === "deleted" && revision > afterRevision)
    .flatMap((change) => knownBefore(change) ?? []);
  const ids = new Map<string, Set<string>>();
  for (const object of [...deleted, ...timeline.allTerminating()])
    for (const key of parentKeysOf(object))
      ids.set(key, (ids.get(key) ?? new Set<string>()).add(idOf(object)));
  return ids;
}

/** Adds the required Namespaces, CRDs, ServiceAccounts and volumes, without their other dependents. */
function addPrerequisites(timeline: Timeline, found: Map<string, KubeObject>): void {
  const crdIds = new Map(
    keptVersions(
      timeline.changes.filter(({ type, identity }) => type === "deleted" && typeOf(identity) === crdType),
    ).map((crd) => [definedType(crd), idOf(crd)]),
  );
  for (const object of found.values()) {
    const { namespace } = object.metadata;
    const needed = [
      toId("Namespace", undefined, namespace ?? ""),
      toId("ServiceAccount", namespace, accountOfToken(object) ?? ""),
      crdIds.get(typeOf(object)),
      retainedVolumeOf(timeline, object),
    ];
    for (const id of needed) {
      if (id === undefined || found.has(id)) continue;
      const [live, deletion] = [timeline.current(id), timeline.lastDeletion(id)];
      const past = live && deletion?.isThinned ? undefined : deletion?.before();
      if (past !== undefined && (live === undefined || isUnfinished(live, past))) found.set(id, past);
    }
  }
}
