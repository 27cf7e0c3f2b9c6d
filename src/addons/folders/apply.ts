/**
 * Writes an object of the manifest folder. Server-side apply rejects a list that repeats a key, such as two variables
 * with one name, but `kubectl apply` accepts it. Such an object is written as kubectl writes it, with a merge patch.
 */
import type { DynamicClient } from "#addons/manager/custom/dynamic-client.ts";
import { isWebhookCallFailure } from "#kube/client/status-error.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { StatusError } from "#lib/base/errors.ts";
import { isObject } from "#lib/base/json.ts";

export const fieldManager = "trivet-manifests";

export async function applyObject(
  api: DynamicClient,
  object: KubeObject,
  live: KubeObject | undefined,
): Promise<void> {
  const owned = live?.metadata.managedFields?.filter(({ manager }) => manager === fieldManager) ?? [];
  // Server-side apply would never remove the fields that a patch has written.
  if (owned.every(({ operation }) => operation === "Apply"))
    try {
      await api.apply(object, live);
      return;
    } catch (error) {
      // An object that does not fit its schema has no status code of its own.
      if (!(error instanceof StatusError && error.code === 500) || isWebhookCallFailure(error)) throw error;
    }
  const resource = await api.requireResource(object);
  const options = { fieldManager, isStrict: true };
  const patch = owned.reduce<unknown>((result, { fieldsV1 }) => withRemovals(result, fieldsV1), object);
  const { namespace, name = "" } = object.metadata;
  if (live === undefined) await api.client.create(resource, object, options);
  else await api.client.patch(resource, namespace, name, "merge", patch, options);
}

/** Sets each field of the FieldsV1 set `owned` that `desired` lacks to null. A merge patch replaces lists whole. */
function withRemovals(desired: unknown, owned: unknown): unknown {
  if (!isObject(desired) || !isObject(owned)) return desired ?? null;
  const fields = Object.entries(owned)
    .filter(([element]) => element.startsWith("f:"))
    .map(([element, below]) => [element.slice(2), withRemovals(desired[element.slice(2)], below)]);
  return { ...desired, ...Object.fromEntries(fields) };
}
