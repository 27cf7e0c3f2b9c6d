/** Checks the UID and resourceVersion preconditions of writes and deletions. */
import type { StatusError } from "#lib/base/errors.ts";
import { conflictError } from "#lib/base/status.ts";
import type { GroupResource } from "#lib/base/status.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { CurrentState, ObjectLocation } from "#apiserver/registry/object-store.ts";
import { objectKey } from "#apiserver/registry/registry.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import type { DeleteOptions } from "./write-options.ts";

interface Preconditions {
  uid?: string | undefined;
  resourceVersion?: string | undefined;
}

/** Checks the preconditions of an update or a binding. An empty string means no precondition. */
export function checkUpdatePreconditions(
  location: ObjectLocation,
  { uid, resourceVersion }: Preconditions,
  live: KubeObject | undefined,
  dryRun: boolean,
): void {
  const failure = failureOf({ uid: uid || undefined, resourceVersion: resourceVersion || undefined }, live);
  if (failure === undefined) return;
  throw invalidObjectError(location, failure, dryRun);
}

/** The conflict that upstream's storage layer reports if the stored object does not allow the write. */
export function invalidObjectError(
  { stored, groupResource, namespace, name }: ObjectLocation,
  failure: string,
  dryRun: boolean,
): StatusError {
  // In a dry run, upstream does not reach the storage layer that adds the /registry prefix.
  const key = objectKey(stored, namespace, name).replace(dryRun ? /^\/registry/ : "", "");
  return conflictError(
    groupResource,
    name,
    `StorageError: invalid object, Code: 4, Key: ${key}, ResourceVersion: 0, AdditionalErrorMsg: ${failure}`,
  );
}

/** Checks the preconditions of a deletion or an eviction. */
export function checkDeletePreconditions(
  resource: Resource,
  current: Pick<CurrentState, "object">,
  { preconditions }: DeleteOptions,
): void {
  if (preconditions === undefined) return;
  const { metadata } = current.object;
  if (isCrd(resource) || isNamespace(resource)) {
    // Upstream has separate delete code for CRDs and namespaces, with a different message.
    const failure = failureOf(preconditions, current.object);
    if (failure === undefined) return;
    const detail = isCrd(resource) ? failure.replace("P", "p") : failure;
    throw conflictError(resource.groupResource, metadata.name ?? "", detail);
  }
  const subject: GroupResource = {
    group: resource.kind.internalGroup ?? resource.kind.group,
    resource: resource.kind.kind,
  };
  const name = metadata.name ?? "";
  if (preconditions.uid !== undefined && preconditions.uid !== metadata.uid) {
    throw conflictError(
      subject,
      name,
      `the UID in the precondition (${preconditions.uid}) does not match the UID in record (${metadata.uid ?? ""}). The object might have been deleted and then recreated`,
    );
  }
  if (
    preconditions.resourceVersion !== undefined &&
    preconditions.resourceVersion !== metadata.resourceVersion
  ) {
    throw conflictError(
      subject,
      name,
      `the ResourceVersion in the precondition (${preconditions.resourceVersion}) does not match the ResourceVersion in record (${metadata.resourceVersion ?? ""}). The object might have been modified`,
    );
  }
}

export function isCrd({ kind }: Resource): boolean {
  return kind.group === "apiextensions.k8s.io" && kind.plural === "customresourcedefinitions";
}

function isNamespace({ kind }: Resource): boolean {
  return kind.group === "" && kind.plural === "namespaces";
}

function failureOf(preconditions: Preconditions, live: KubeObject | undefined): string | undefined {
  for (const [field, name] of [
    ["uid", "UID"],
    ["resourceVersion", "ResourceVersion"],
  ] as const) {
    const [expected, actual = ""] = [preconditions[field], live?.metadata[field]];
    if (expected !== undefined && expected !== actual)
      return `Precondition failed: ${name} in precondition: ${expected}, ${name} in object meta: ${actual}`;
  }
  return undefined;
}
