/**
 * Applies a built-in add-on's objects when it starts, and deletes them when it is disabled. Both operations are
 * idempotent, because every node performs them.
 */
import { assert } from "#lib/base/assert.ts";
import type { Client, ResourceName } from "#kube/client/types.ts";
import { findKindByName } from "#kube/kinds/all.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { fieldManager, unlessMissing } from "./custom/dynamic-client.ts";
import { groupVersionOf, ownershipConflictMessage, ownerLabel, titleOf } from "./custom/manifest.ts";

/** With `yields`, an object that someone else has created stays as it is. */
export async function applyObjects(
  client: Client,
  objects: readonly KubeObject[],
  { yields = false } = {},
): Promise<void> {
  for (const { status, ...object } of objects) {
    const resource = resourceOf(object);
    const { namespace, name = "" } = object.metadata;
    const live = await unlessMissing(client.get(resource, namespace, name));
    if (live !== undefined && yields && !isOwnedByBuiltInAddon(live)) continue;
    if (live?.metadata.labels?.[ownerLabel] !== undefined)
      throw new Error(`${titleOf(live)}: ${ownershipConflictMessage(live)}`);
    const options = { fieldManager, force: true };
    await client.patch(resource, namespace, name, "apply", object, options);
    if (status === undefined) continue;
    const { apiVersion, kind, metadata } = object;
    const withStatus = { apiVersion, kind, metadata, status };
    await client.patch(resource, namespace, name, "apply", withStatus, { ...options, subresource: "status" });
  }
}

export async function deleteObjects(client: Client, objects: readonly KubeObject[]): Promise<void> {
  for (const object of objects.toReversed()) {
    const { namespace, name = "" } = object.metadata;
    const resource = resourceOf(object);
    const live = await unlessMissing(client.get(resource, namespace, name));
    if (live === undefined || !isOwnedByBuiltInAddon(live)) continue;
    await unlessMissing(
      client.delete(resource, namespace, name, { preconditions: { uid: live.metadata.uid ?? "" } }),
    );
  }
}

/**
 * Other software, such as metrics-server, uses the same object names, except for those that start with "trivet". An
 * object without field managers counts as the add-on's, because applying only a name records no manager.
 */
function isOwnedByBuiltInAddon({ metadata: { name = "", labels, managedFields = [] } }: KubeObject): boolean {
  if (labels?.[ownerLabel] !== undefined) return false;
  if (name.startsWith("trivet")) return true;
  return managedFields.length === 0 || managedFields.some(({ manager }) => manager === fieldManager);
}

function resourceOf(object: KubeObject): ResourceName {
  const { group, version } = groupVersionOf(object.apiVersion);
  const kind = findKindByName(group, version, object.kind ?? "");
  assert(kind !== undefined, `${object.apiVersion} ${object.kind} must be a built-in kind`);
  return { group: kind.group, version: kind.version, plural: kind.plural };
}
