/** The leader's decisions about the trash, in which nodes keep the data of deleted volumes for `trivet undelete`. */
import { requeueAfter } from "#control-plane/controllers/controller.ts";
import type { Plan, View } from "#control-plane/controllers/controller.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { clusterSettings, retentionMs } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { configMaps, nodes } from "#kube/kinds/resources.ts";
import type { PersistentVolume, PersistentVolumeClaim } from "#kube/kinds/resources.ts";
import { driverName } from "./calls.ts";
import type { Handle } from "./calls.ts";
import { callNode } from "./nodes.ts";
import { isEphemeral } from "./objects.ts";

/** If "true" on a PersistentVolume, its data is removed immediately when the volume is reclaimed. */
const skipTrashAnnotation = `${driverName}/skip-trash`;
/** Both delays are shorter than the time after a node's start in which nothing expires. */
const retryMs = { unreachable: 10_000, failed: 60_000 };

/** Returns how long the node keeps the volume's data after it is reclaimed, which may be 0. */
export function trashRetentionMs(view: View, { metadata }: PersistentVolume): number {
  if (metadata.annotations?.[skipTrashAnnotation] === "true") return 0;
  return retentionMs(
    valueIn(view.get(configMaps, settingsNamespace, settingsName)?.data, clusterSettings.volumeTrash),
  );
}

/** Returns annotations for a PVC's new volume. The ephemeral volumes of pods would push valuable data out of the trash. */
export function trashAnnotationsOf(claim: PersistentVolumeClaim): Record<string, string> {
  return isEphemeral(claim) ? { [skipTrashAnnotation]: "true" } : {};
}

/**
 * Ensures that the data of an existing PersistentVolume is not in the trash. It can be there after an older datastore
 * was restored, or if the policy changed to Retain while the volume was being reclaimed.
 */
export function* keepOutOfTrash(view: View, { node, id }: Handle): Plan {
  if (!isNodeReady(view.get(nodes, undefined, node))) return;
  const { state } = yield* callNode(view, node, "untrash", { id });
  if (state === "unreachable" || state === "failed") yield* requeueAfter(retryMs[state]);
}
