/**
 * Identifies objects by type, namespace and name, regardless of API version and UID, so that `trivet undelete` and
 * `trivet rollback` can match past versions with live objects. Nothing in `plan/` does I/O.
 */
import type { KubeObject, OwnerReference } from "#kube/kinds/object.ts";

export const crdType = "CustomResourceDefinition.apiextensions.k8s.io";

/** Returns the kind and group, such as "Secret" or "Deployment.apps". */
export function typeOf({ apiVersion = "", kind = "" }: { apiVersion?: string; kind?: string }): string {
  return apiVersion.includes("/") ? `${kind}.${apiVersion.split("/")[0]}` : kind;
}

export function toId(type: string, namespace: string | undefined, name: string | undefined): string {
  return `${type}/${namespace ?? ""}/${name}`;
}

export function idOf(object: KubeObject): string {
  return toId(typeOf(object), object.metadata.namespace, object.metadata.name);
}

/** Returns the name as kubectl prints it, such as "deployment.apps/web". */
export function titleOf(object: KubeObject): string {
  return `${typeOf(object).toLowerCase()}/${object.metadata.name}`;
}

export function ownersOf(object: KubeObject): OwnerReference[] {
  return object.metadata.ownerReferences ?? [];
}

/** Returns both possible IDs of an owner, because an owner reference does not show whether the owner is namespaced. */
export function ownerIds(object: KubeObject, owner: OwnerReference): string[] {
  return [object.metadata.namespace, undefined].map((namespace) =>
    toId(typeOf(owner), namespace, owner.name),
  );
}

export function isControlled(object: KubeObject): boolean {
  return ownersOf(object).some((owner) => owner.controller === true);
}

/** Returns the type that a CRD defines, or undefined if the object is not a CRD, or only the identity of one. */
export function definedType(object: KubeObject): string | undefined {
  if (typeOf(object) !== crdType || object["spec"] === undefined) return undefined;
  const { names, group } = object["spec"] as { names: { kind: string }; group: string };
  return `${names.kind}.${group}`;
}
