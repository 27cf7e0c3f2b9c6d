/**
 * Deletes the objects of a custom add-on (a user's manifests or Helm chart) in stages, in reverse creation order. PVCs,
 * volumes and snapshots are kept, and so is an object whose deletion would take them or foreign objects with it.
 */
import { StatusError } from "#lib/base/errors.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { representsData } from "#ops/undo/plan/data-graph.ts";
import { claimsOwnedBy, maxOwnerDepth, releaseClaims } from "./claims.ts";
import { listAllPages, PendingError } from "./dynamic-client.ts";
import type { DynamicClient } from "./dynamic-client.ts";
import {
  holdsObjects,
  groupIntoStages,
  isCrd,
  isNamespace,
  isOwnedBy,
  ownerLabel,
  titleOf,
} from "./manifest.ts";
import type { CrdSpec } from "./manifest.ts";
import type { ObjectReference } from "./record.ts";

/** Returns the objects that are kept. Throws PendingError while the objects of a stage are still terminating. */
export async function removeObjects(
  api: DynamicClient,
  addon: string,
  references: readonly ObjectReference[],
): Promise<ObjectReference[]> {
  const kept: ObjectReference[] = [];
  for (const stage of groupIntoStages(references).toReversed()) {
    let terminating: KubeObject | undefined;
    for (const reference of stage) {
      const live = await api.get(reference);
      if (live === undefined || !isOwnedBy(addon, [reference], live)) continue;
      if (keptBecause(live) === undefined) await releaseClaims(api, live);
      if ((await reasonToKeep(api, live)) !== undefined) kept.push(reference);
      else {
        await api.delete(live);
        if (!holdsObjects(live)) terminating ??= await api.get(reference);
      }
    }
    if (terminating !== undefined) throw deletionPendingError(terminating);
  }
  return kept;
}

export function deletionPendingError(live: KubeObject): PendingError {
  const finalizers = live.metadata.finalizers?.join(", ");
  return new PendingError(
    `the deletion of ${titleOf(live)}${finalizers ? ` (finalizers: ${finalizers})` : ""}`,
  );
}

export async function reasonToKeep(api: DynamicClient, live: KubeObject): Promise<string | undefined> {
  if (live.metadata.deletionTimestamp !== undefined) return undefined;
  const reason = keptBecause(live);
  if (reason !== undefined) return reason;
  const [claim] = await claimsOwnedBy(api, live);
  if (claim !== undefined) return `${titleOf(claim)} would be deleted with it`;
  try {
    for await (const contained of contentsOf(api, live))
      if (!isAutoCreated(contained) && !(await willBeDeleted(api, contained, 0)))
        return `${titleOf(contained)} would be deleted with it`;
  } catch (error) {
    // Keep the object instead of waiting: an aggregated API or a conversion webhook may never respond again.
    if (!(error instanceof StatusError && [500, 503].includes(error.code))) throw error;
    return `failed to list the objects that it contains: ${error.message}`;
  }
  return undefined;
}

function keptBecause(live: KubeObject): string | undefined {
  if (representsData(live)) return 'it holds data; to discard that, use "kubectl delete"';
  return live.metadata.annotations?.["helm.sh/resource-policy"] === "keep"
    ? "it has the annotation helm.sh/resource-policy=keep"
    : undefined;
}

async function* contentsOf(api: DynamicClient, live: KubeObject): AsyncGenerator<KubeObject> {
  if (isCrd(live)) {
    const { group = "", names, versions } = live["spec"] as CrdSpec;
    const version = versions?.find((each) => each.served)?.name;
    if (version !== undefined)
      yield* listAllPages(api.client, { group, version, plural: names?.plural ?? "" });
  } else if (isNamespace(live)) {
    for (const apiVersion of await api.apiVersions())
      for (const resource of await api.resourcesOf(apiVersion))
        if (resource.namespaced && ["list", "delete"].every((verb) => resource.verbs.includes(verb)))
          yield* listAllPages(api.client, resource, live.metadata.name);
  }
}

/** Returns true for objects that appear in a namespace automatically. */
function isAutoCreated({ apiVersion, kind, metadata }: KubeObject): boolean {
  if (apiVersion === "events.k8s.io/v1" || apiVersion === "coordination.k8s.io/v1") return true;
  if (apiVersion !== "v1") return false;
  // Endpoints have their Service's labels, and no owner.
  if (kind === "Endpoints") return metadata.labels?.[ownerLabel] !== undefined;
  return (
    kind === "Event" ||
    ["ServiceAccount/default", "ConfigMap/kube-root-ca.crt"].includes(`${kind}/${metadata.name}`)
  );
}

/** Returns whether the object is being deleted, or will be deleted by the garbage collector. */
async function willBeDeleted(api: DynamicClient, { metadata }: KubeObject, depth: number): Promise<boolean> {
  const { deletionTimestamp, ownerReferences = [], namespace } = metadata;
  if (deletionTimestamp !== undefined) return true;
  if (ownerReferences.length === 0 || depth > maxOwnerDepth) return false;
  for (const reference of ownerReferences) {
    const owner = await api.get({ ...reference, namespace });
    if (owner?.metadata.uid === reference.uid && !(await willBeDeleted(api, owner, depth + 1))) return false;
  }
  return true;
}
