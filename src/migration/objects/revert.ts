/** Removes a migration's objects from Trivet. It deletes no volume's data, and can be interrupted and repeated. */
import { retry } from "#lib/async/wait.ts";
import { hasReason, ignoreReasons } from "#lib/base/errors.ts";
import { isWebhookCallFailure } from "#kube/client/status-error.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { Inventory, objectNameOf, templateOf } from "#migration/plan/inventory.ts";
import { revertingPatch } from "#migration/plan/marks.ts";
import { isAdmission } from "#migration/plan/order.ts";
import { planRemoval } from "#migration/plan/removal.ts";
import { formatName, summarize } from "#migration/plan/report.ts";
import { forEachConcurrently, ObjectClient } from "#ops/undo/object-client.ts";
import { Catalog, isBuiltIn } from "#ops/undo/plan/catalog.ts";
import { policyFieldOf } from "#ops/undo/plan/data-graph.ts";
import { crdType, typeOf } from "#ops/undo/plan/identity.ts";
import { amendOptions } from "./copier.ts";
import { readCluster } from "./read-cluster.ts";
import { retryUntilTimeout } from "./writer.ts";
import type { WriteOptions } from "./writer.ts";

class RevertError extends Error {
  override name = "RevertError";
}

/** Five rounds suffice unless something recreates objects. */
const maxRounds = 20;
/** Trivet's controllers remove these from built-in objects. */
const ownFinalizers =
  /^foregroundDeletion$|^(batch\.|resource\.)?kubernetes\.io\/|trivet\.dev\/|(apiextensions|networking)\.k8s\.io/;

/** Resolves only when no pod of the migration remains, so that the source can safely start its own. */
export async function revertMigration(
  client: ApiClient,
  sourceId: string,
  options: WriteOptions,
): Promise<void> {
  // Discovery and admission notice the deletion of a CRD or a webhook a moment later.
  const retryOn = (error: unknown): boolean =>
    isWebhookCallFailure(error) || hasReason(error, "NotFound", "Conflict");
  for (let round = 1; ; round++) {
    const removed = await retry(() => revertRound(client, sourceId, options), {
      timeoutMs: options.timeoutMs,
      retryOn,
    });
    if (removed.length === 0) return;
    if (round === maxRounds)
      throw new RevertError(
        `failed to remove ${summarize(removed.map(objectNameOf))} from Trivet: stop the controller that recreates them, and try again`,
      );
  }
}

/** Returns the objects that it deleted. */
async function revertRound(
  client: ApiClient,
  sourceId: string,
  options: WriteOptions,
): Promise<KubeObject[]> {
  const target = new Inventory((await readCluster(client)).objects);
  const catalog = new Catalog(target.list(crdType));
  const objects = new ObjectClient(client, catalog);
  const { retain, disconnect, remove, pods } = planRemoval(target, sourceId);
  const patch = (object: KubeObject, fields: unknown) => objects.patch(object, "merge", fields, amendOptions);
  const deleteAll = (list: readonly KubeObject[]) =>
    forEachConcurrently(list, (object) =>
      deleteWithoutCleanup(client, catalog, object).catch(ignoreReasons("NotFound")),
    );
  await deleteAll(remove.filter(isAdmission));
  for (const holder of retain) await patch(holder, { spec: { [policyFieldOf(holder)]: "Retain" } });
  for (const crd of disconnect)
    await patch(crd, { spec: { conversion: { strategy: "None", webhook: null } } });
  await deleteAll(remove.filter((object) => !isAdmission(object)));
  await awaitDeletion(objects, [...remove, ...pods], options);
  if (remove.length > 0) return remove;
  for (const object of ["Node", "Namespace", "ServiceAccount", "Service"].flatMap((type) =>
    target.list(type),
  )) {
    const fields = revertingPatch(object, sourceId);
    if (fields !== undefined) await patch(object, fields);
  }
  return [];
}

/** Removes the finalizers of operators, whose cleanup would destroy what the source still uses. */
async function deleteWithoutCleanup(client: ApiClient, catalog: Catalog, object: KubeObject): Promise<void> {
  const { namespace, name = "", uid = "", finalizers = [] } = object.metadata;
  const resource = catalog.resourceOf(object);
  const kept = finalizers.filter((each) => isBuiltIn(typeOf(object)) && ownFinalizers.test(each));
  const patched =
    kept.length < finalizers.length
      ? await client.patch(
          resource,
          namespace,
          name,
          "merge",
          { metadata: { uid, finalizers: kept } },
          amendOptions,
        )
      : undefined;
  await client.delete(resource, namespace, name, {
    // A workload stays until its pods are gone, so that a repeated run still waits for them.
    propagationPolicy: templateOf(object) ? "Foreground" : "Background",
    // The version fails the deletion if an operator has added its finalizer again.
    preconditions: { uid, ...(patched && { resourceVersion: patched.metadata.resourceVersion ?? "" }) },
  });
}

async function awaitDeletion(
  objects: ObjectClient,
  deleted: readonly KubeObject[],
  options: WriteOptions,
): Promise<void> {
  const remaining = new Set(deleted);
  const blocker = await retryUntilTimeout(options, async () => {
    for (const object of remaining) {
      if ((await objects.find(object))?.metadata.uid === object.metadata.uid)
        return `${formatName(objectNameOf(object))} is still being deleted`;
      remaining.delete(object);
    }
    return undefined;
  });
  if (blocker !== undefined)
    throw new RevertError(
      `failed to remove the copies from Trivet: ${blocker}; check its pods and finalizers, and try again`,
    );
}
