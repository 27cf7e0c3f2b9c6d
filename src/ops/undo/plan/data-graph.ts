/**
 * Models how deleting an object leads to deleting volume data, so that undelete, rollback and restore can avoid it.
 * Data is deleted only through a "holder": a PersistentVolume or a VolumeSnapshotContent whose policy is not Retain.
 * This is true of local volumes and of every CSI driver.
 */
import type { StatefulSetSpec } from "#kube/kinds/types/apps-v1.d.ts";
import type { ObjectReference } from "#kube/kinds/types/core-v1.d.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { definedType, idOf, ownersOf, toId, typeOf } from "./identity.ts";

export const statefulSetType = "StatefulSet.apps";
export const snapshotType = "VolumeSnapshot.snapshot.storage.k8s.io";
export const snapshotContentType = "VolumeSnapshotContent.snapshot.storage.k8s.io";

/** For each type of holder: the type of object that binds to it, and the spec fields of that reference and of the policy. */
const holders = new Map([
  [
    "PersistentVolume",
    { user: "PersistentVolumeClaim", reference: "claimRef", policy: "persistentVolumeReclaimPolicy" },
  ],
  [snapshotContentType, { user: snapshotType, reference: "volumeSnapshotRef", policy: "deletionPolicy" }],
  [
    "VolumeGroupSnapshotContent.groupsnapshot.storage.k8s.io",
    {
      user: "VolumeGroupSnapshot.groupsnapshot.storage.k8s.io",
      reference: "volumeGroupSnapshotRef",
      policy: "deletionPolicy",
    },
  ],
]);
const dataTypes = new Set([...holders].flatMap(([type, { user }]) => [type, user]));

export class DataGraph {
  readonly objects: readonly KubeObject[];
  readonly #byId: Map<string, KubeObject>;
  /** Keyed by the UID of an owner or bound object, by the ID of a namespace, or by a type. */
  readonly #dependents = new Map<string | undefined, KubeObject[]>();

  constructor(objects: readonly KubeObject[]) {
    this.objects = objects;
    this.#byId = new Map(objects.map((object) => [idOf(object), object]));
    for (const object of objects) {
      const namespace = toId("Namespace", undefined, object.metadata.namespace ?? "");
      for (const key of [...requiredUids(object), namespace, typeOf(object)])
        this.#dependents.getOrInsert(key, []).push(object);
    }
  }

  find(id: string): KubeObject | undefined {
    return this.#byId.get(id);
  }

  /** Returns the objects that a controller may delete as a direct result of this object's deletion. */
  dependentsOf(object: KubeObject): KubeObject[] {
    return [object.metadata.uid, idOf(object), definedType(object)].flatMap(
      (key) => this.#dependents.get(key) ?? [],
    );
  }

  /** Returns the roots and their transitive dependents. */
  cascade(roots: readonly KubeObject[]): KubeObject[] {
    const found = new Set(roots);
    for (const object of found) for (const dependent of this.dependentsOf(object)) found.add(dependent);
    return [...found];
  }

  /**
   * Returns the holders whose data would be deleted with the roots. A volume that the user is not allowed to list is
   * assumed to be at risk.
   */
  endangeredBy(roots: readonly KubeObject[]): KubeObject[] {
    return this.cascade(roots)
      .map((object) => this.#unlistedVolumeOf(object) ?? object)
      .filter((object) => isDataHolder(object) && !isRetained(object));
  }

  /** Returns the PVCs that a StatefulSet deletes when it is scaled to `replicas`, which defaults to its spec. */
  surplusClaims(set: KubeObject, replicas?: number): KubeObject[] {
    if (!deletesClaimsWhenScaled(set)) return [];
    const { start, end } = ordinalsOf(set, replicas);
    const prefixes = (specOf<StatefulSetSpec>(set).volumeClaimTemplates ?? []).map(
      ({ metadata }) => `${metadata?.name}-${set.metadata.name}`,
    );
    return (this.#dependents.get("PersistentVolumeClaim") ?? []).filter(({ metadata }) => {
      const [, prefix = "", ordinal] = /^(.+)-(\d+)$/.exec(metadata.name ?? "") ?? [];
      const belongsToSet = metadata.namespace === set.metadata.namespace && prefixes.includes(prefix);
      return belongsToSet && (Number(ordinal) < start || Number(ordinal) >= end);
    });
  }

  #unlistedVolumeOf(claim: KubeObject): KubeObject | undefined {
    const name =
      typeOf(claim) === "PersistentVolumeClaim" && specOf<{ volumeName: string }>(claim).volumeName;
    if (!name || this.#byId.has(toId("PersistentVolume", undefined, name))) return undefined;
    return { apiVersion: "v1", kind: "PersistentVolume", metadata: { name } };
  }
}

/** Returns the UIDs of an object's owners, and of the PVC or snapshot that is bound to it. */
export function requiredUids(object: KubeObject): string[] {
  const field = holders.get(typeOf(object))?.reference;
  const bound = field && specOf<Record<string, ObjectReference>>(object)[field]?.uid;
  return [...ownersOf(object).map(({ uid }) => uid), ...(bound ? [bound] : [])];
}

/** Reports whether the object is a holder, a PVC or a snapshot. */
export function representsData(object: KubeObject): boolean {
  return dataTypes.has(typeOf(object));
}

export function isDataHolder(object: KubeObject): boolean {
  return holders.has(typeOf(object));
}

export function isRetained(holder: KubeObject): boolean {
  return specOf(holder)[policyFieldOf(holder)] === "Retain";
}

/** Identifies a holder or a StatefulSet together with its policy. The object need not have a kind. */
export function policyKeyOf(object: KubeObject): string {
  const { whenDeleted, whenScaled } =
    specOf<StatefulSetSpec>(object).persistentVolumeClaimRetentionPolicy ?? {};
  const policies = holders.values().map(({ policy }) => specOf<Record<string, string>>(object)[policy]);
  return [object.metadata.uid, whenDeleted, whenScaled, ...policies].join();
}

export function policyFieldOf(holder: KubeObject): string {
  return holders.get(typeOf(holder))!.policy;
}

export function deletesClaimsWhenScaled(object: KubeObject): boolean {
  if (typeOf(object) !== statefulSetType) return false;
  const { persistentVolumeClaimRetentionPolicy: policy, volumeClaimTemplates = [] } =
    specOf<StatefulSetSpec>(object);
  return policy?.whenScaled === "Delete" && volumeClaimTemplates.length > 0;
}

/** Returns the StatefulSet's range of ordinals. `end` is exclusive. */
export function ordinalsOf(set: KubeObject, replicas?: number): { start: number; end: number } {
  const spec = specOf<StatefulSetSpec>(set);
  const start = spec.ordinals?.start ?? 0;
  return { start, end: start + (replicas ?? spec.replicas ?? 1) };
}

export function specOf<T = Record<string, unknown>>(object: KubeObject): Partial<T> {
  return object["spec"] ?? {};
}

/** Returns a copy with these spec fields replaced. An undefined value removes the field. */
export function withSpec(object: KubeObject, fields: Record<string, unknown>): KubeObject {
  const entries = Object.entries({ ...specOf(object), ...fields }).filter(([, value]) => value !== undefined);
  return { ...object, spec: Object.fromEntries(entries) };
}
