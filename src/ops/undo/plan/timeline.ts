/**
 * Combines the live objects with the recorded changes, so that `trivet undelete` and `trivet rollback` can reconstruct
 * any object at any datastore revision.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { definedType, idOf, titleOf, toId, typeOf } from "./identity.ts";
import { NotInHistoryError } from "./step.ts";
import { isTracked, isTrackedName } from "./tracked.ts";

export interface Point {
  revision: number;
  timeMs: number;
}

/** "deleted" records the delete request, even if finalizers kept the object for longer. */
export type ChangeType = "created" | "changed" | "deleted";

export interface Change extends Point {
  type: ChangeType;
  /** Contains at least apiVersion, kind, namespace, name and UID. */
  identity: KubeObject;
  /** The object before the change was dropped to save space. The identity of such a deletion also has the owners. */
  isThinned?: boolean;
  /** Returns the object before the change, or undefined for a creation. Throws NotInHistoryError if it is thinned. */
  before(): KubeObject | undefined;
}

export function thinnedChange(change: Change): Change {
  const before = (): never => {
    throw new NotInHistoryError(`that version of ${titleOf(change.identity)} was dropped to save space`);
  };
  return { ...change, isThinned: true, before };
}

/** Returns the earlier versions that these changes still have. */
export function keptVersions(changes: readonly Change[]): KubeObject[] {
  return changes.flatMap((change) => (change.isThinned ? [] : (change.before() ?? [])));
}

/** Returns the changes that follow the last thinned one of their object. */
export function completeChanges(changes: readonly Change[]): Change[] {
  const thinned = changes.filter(({ isThinned }) => isThinned);
  const lastThinned = new Map(thinned.map(({ identity, revision }) => [idOf(identity), revision]));
  return changes.filter(({ identity, revision }) => revision > (lastThinned.get(idOf(identity)) ?? 0));
}

/** Returns the object before the change, or its identity if it is thinned. */
export function knownBefore(change: Change): KubeObject | undefined {
  return change.isThinned ? change.identity : change.before();
}

export class Timeline {
  /** Sorted oldest first. */
  readonly changes: readonly Change[];
  readonly #changesById: Map<string, Change[]>;
  readonly #live: Map<string, KubeObject>;
  readonly #liveByType: Map<string, KubeObject[]>;
  readonly #terminatingTypes: Set<string | undefined>;

  constructor(changes: readonly Change[], live: readonly KubeObject[]) {
    this.changes = changes.filter(({ identity }) => isTrackedName(identity));
    this.#changesById = Map.groupBy(this.changes, ({ identity }) => idOf(identity));
    this.#live = new Map(live.filter(isTracked).map((object) => [idOf(object), object]));
    this.#liveByType = Map.groupBy(live, typeOf);
    this.#terminatingTypes = new Set(live.filter(isTerminating).map(definedType));
  }

  /** Builds a timeline in which the backup is revision 0, and all differences from it happened in revision 1. */
  static fromBackup(backup: readonly KubeObject[], timeMs: number, live: readonly KubeObject[]): Timeline {
    const past = backup.filter((object) => !isTerminating(object));
    const ids = new Set(past.map(idOf));
    const uids = new Set(live.filter((object) => !isTerminating(object)).map(({ metadata }) => metadata.uid));
    const change = (type: ChangeType, identity: KubeObject): Change => {
      return {
        type,
        revision: 1,
        timeMs,
        identity,
        before: () => (type === "created" ? undefined : identity),
      };
    };
    const changes = [
      ...past.map((object) => change(uids.has(object.metadata.uid) ? "changed" : "deleted", object)),
      ...live.filter((object) => !ids.has(idOf(object))).map((object) => change("created", object)),
    ];
    return new Timeline(changes, live);
  }

  /** Returns one entry for each object that exists or has existed. */
  identities(): KubeObject[] {
    const gone = [...this.#changesById].filter(([id]) => !this.#live.has(id));
    return [...this.#live.values(), ...gone.map(([, changes]) => changes[0]!.identity)];
  }

  changesOf(id: string): readonly Change[] {
    return this.#changesById.get(id) ?? [];
  }

  lastDeletion(id: string): Change | undefined {
    return this.changesOf(id).findLast(({ type }) => type === "deleted");
  }

  /**
   * Returns the object at a revision, or undefined if it did not exist. Its status may be newer, because status updates
   * are not recorded. Throws NotInHistoryError if that version is thinned.
   */
  at(id: string, revision: number): KubeObject | undefined {
    const next = this.#nextChange(id, revision);
    if (next !== undefined) return next.before();
    const live = this.#live.get(id);
    return isTerminating(live) ? undefined : live;
  }

  /** Returns the object's identity if its version at a revision was dropped to save space. */
  thinnedAt(id: string, revision: number): KubeObject | undefined {
    const next = this.#nextChange(id, revision);
    return next?.isThinned ? next.identity : undefined;
  }

  /** Returns the live object, unless it is being deleted. */
  current(id: string): KubeObject | undefined {
    return this.terminating(id) === undefined ? this.#live.get(id) : undefined;
  }

  allCurrent(type: string): KubeObject[] {
    return (this.#liveByType.get(type) ?? []).filter((object) => !this.#isBeingDeleted(object));
  }

  /** Returns the live object only if it, its namespace or its CRD is being deleted. */
  terminating(id: string): KubeObject | undefined {
    const live = this.#live.get(id);
    return live !== undefined && this.#isBeingDeleted(live) ? live : undefined;
  }

  allTerminating(): KubeObject[] {
    return [...this.#live.values()].filter((object) => this.#isBeingDeleted(object));
  }

  #nextChange(id: string, revision: number): Change | undefined {
    return this.changesOf(id).find((change) => change.revision > revision);
  }

  #isBeingDeleted(object: KubeObject): boolean {
    const namespace = this.#live.get(toId("Namespace", undefined, object.metadata.namespace ?? ""));
    return isTerminating(object) || isTerminating(namespace) || this.#terminatingTypes.has(typeOf(object));
  }
}

/** Changes that are at most this far apart form one burst, which is undone as a unit. */
export const burstGapMs = 60_000;

/** Returns the most recent burst of changes. */
export function lastBurst(changes: readonly Change[]): Change[] {
  const sorted = changes.toSorted((a, b) => a.revision - b.revision);
  const first = sorted.findLastIndex(
    (change, index) => index === 0 || change.timeMs - sorted[index - 1]!.timeMs > burstGapMs,
  );
  return sorted.slice(first);
}

function isTerminating(object: KubeObject | undefined): boolean {
  return object?.metadata.deletionTimestamp !== undefined;
}
