/**
 * Manages provisioned local volumes: expands them, reclaims them, and reports the loss of their node. This controller
 * keeps working when the add-on is disabled.
 */
import { findCondition } from "#control-plane/controllers/conditions.ts";
import {
  find,
  keyOf,
  on,
  record,
  remove,
  requeueAfter,
  self,
} from "#control-plane/controllers/controller.ts";
import type { Controller, Plan, View } from "#control-plane/controllers/controller.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import { claimsOfPod } from "#control-plane/controllers/pod.ts";
import { isReplicated } from "#kube/kinds/storage/replicated-volume.ts";
import { configMaps, nodes, persistentVolumeClaims, persistentVolumes, pods } from "#kube/kinds/resources.ts";
import type { PersistentVolume, PersistentVolumeClaim, Pod } from "#kube/kinds/resources.ts";
import { driverName } from "./calls.ts";
import type { Handle } from "./calls.ts";
import { deleteVolumeData } from "./deletion.ts";
import { expand, isResizing } from "./expansion.ts";
import { callNode, backoff, nodeChanged, retryWithBackoff } from "./nodes.ts";
import {
  handleOf,
  isDeleted,
  updateMetadata,
  nodeUidAnnotation,
  isProvisioned,
  shouldReclaim,
  reclaimFinalizer,
} from "./objects.ts";
import { keepOutOfTrash } from "./trash.ts";
import type { LeaderHooks } from "../replication-hooks.ts";

/** A NotReady node is reported only after this time, which is longer than a reboot. */
const nodeDownGraceMs = 300_000;
/** Warnings are repeated, because events expire after an hour. */
const eventRepeatMs = 1_800_000;

export const volumeLifecycleController = (replication: LeaderHooks): Controller => ({
  name: "local-storage-keeper",
  eventSource: driverName,
  triggers: [
    on(persistentVolumes, (volume) => (handleOf(volume) ? self(volume) : [])),
    on(persistentVolumeClaims, ({ spec }) => (spec.volumeName ? [spec.volumeName] : [])),
    on(nodes, (node, view) => volumesOn(view, keyOf(node)), nodeChanged),
    on(pods, growingVolumesOf, (now, old) => now?.status.phase !== old?.status.phase),
  ],
  reads: [configMaps],
  writes: [persistentVolumes, persistentVolumeClaims, ...replication.writes],
  concurrency: 8,
  backoff,
  *plan(view, name, nowMs) {
    const volume = view.get(persistentVolumes, undefined, name);
    const handle = handleOf(volume);
    if (volume === undefined || handle === undefined) return;
    if (shouldReclaim(volume)) return yield* reclaim(view, replication, name, handle);
    const { claimRef, persistentVolumeReclaimPolicy: policy } = volume.spec;
    if (isDeleted(volume) && (claimRef?.uid === undefined || policy !== "Delete" || !isProvisioned(volume))) {
      yield* updateMetadata(persistentVolumes, volume, {
        finalizers: { [reclaimFinalizer]: false },
      });
      return;
    }
    yield* keepOutOfTrash(view, handle);
    const claim = view.get(persistentVolumeClaims, claimRef?.namespace, claimRef?.name ?? "");
    if (claim?.spec.volumeName !== name || claim.metadata.uid !== claimRef?.uid) return;
    // The replicated volume controller reports on the nodes of its volumes.
    const checked = isReplicated(volume) ? volume : yield* checkNode(view, volume, claim, handle, nowMs);
    if (checked !== undefined && claim.status.phase === "Bound")
      yield* expand(view, replication, checked, claim, handle, nowMs);
  },
});

function* reclaim(view: View, replication: LeaderHooks, name: string, { node, id }: Handle): Plan {
  // Bypass the cache, because a node also accepts calls from a former leader, whose cache may have missed a change to
  // Retain.
  const volume = yield* find(persistentVolumes, undefined, name);
  // A restore replaces a PersistentVolume under the same name, and keeps the previous data.
  if (volume === undefined || !shouldReclaim(volume) || handleOf(volume)?.id !== id) return;
  if (
    isReplicated(volume) &&
    (!(yield* replication.ensureUnreplicated(id)) || handleOf(volume)?.node !== node)
  )
    return;
  if (view.get(nodes, undefined, node) === undefined) {
    const message = `Node "${node}" is no longer in the cluster, so the data was not deleted from its disk`;
    yield* record(volume, "Warning", "VolumeAbandoned", message);
  } else {
    const outcome = yield* deleteVolumeData(view, volume, { node, id });
    if (outcome.state === "working") return;
    if (outcome.state !== "done") {
      yield* record(volume, "Warning", "VolumeFailedDelete", outcome.message);
      retryWithBackoff(outcome.message);
    }
  }
  const updated = yield* updateMetadata(persistentVolumes, volume, {
    finalizers: { [reclaimFinalizer]: false },
  });
  // An undo command may have just reserved the volume again.
  const { resourceVersion = "" } = updated.metadata;
  if (!isDeleted(updated)) yield* remove(persistentVolumes, updated, { resourceVersion });
}

/**
 * Returns the volume if its node is ready and has the data. Records a warning on the PVC if the node or the data is
 * lost.
 */
function* checkNode(
  view: View,
  volume: PersistentVolume,
  claim: PersistentVolumeClaim,
  { node: name, id }: Handle,
  nowMs: number,
): Plan<PersistentVolume | undefined> {
  const { namespace, name: claimName } = claim.metadata;
  const recoveryHint = `To continue with an empty volume on another node, run "kubectl -n ${namespace} delete pvc ${claimName} --wait=false" and delete the pods that use it: a StatefulSet recreates both`;
  function* warn(reason: string, message: string): Plan<undefined> {
    yield* record(claim, "Warning", reason, message);
    yield* requeueAfter(eventRepeatMs);
  }
  const node = view.get(nodes, undefined, name);
  if (node === undefined)
    return yield* warn(
      "VolumeNodeGone",
      `The data of this PVC is stored only on node "${name}", which is no longer in the cluster. The data is available again if the node rejoins after "trivet reset --yes --keep-volumes". ${recoveryHint}`,
    );
  if (!isNodeReady(node)) {
    const since = findCondition(node.status.conditions, "Ready")?.lastTransitionTime;
    const remainingMs = Date.parse(since ?? node.metadata.creationTimestamp ?? "") + nodeDownGraceMs - nowMs;
    if (remainingMs > 0) {
      yield* requeueAfter(remainingMs);
      return undefined;
    }
    return yield* warn(
      "VolumeNodeDown",
      `The data of this PVC is stored only on node "${name}", which is not ready. Pods that use the PVC must wait for the node. If the node is permanently lost, run "trivet remove-node ${name}". ${recoveryHint}`,
    );
  }
  const { uid } = node.metadata;
  if (volume.metadata.annotations?.[nodeUidAnnotation] === uid) return volume;
  const outcome = yield* callNode(view, name, "inspect", { id });
  if (outcome.state === "working") return undefined;
  if (outcome.state !== "done") retryWithBackoff(outcome.message);
  if (outcome.result === null)
    return yield* warn(
      "VolumeLost",
      `Node "${name}" has rejoined the cluster without the data of this PVC. ${recoveryHint}`,
    );
  return yield* updateMetadata(persistentVolumes, volume, { annotations: { [nodeUidAnnotation]: uid } });
}

function volumesOn(view: View, node: string): string[] {
  return view
    .list(persistentVolumes)
    .filter((volume) => handleOf(volume)?.node === node)
    .map(keyOf);
}

/** Yields the pod's volumes whose expansion may be waiting for the pod to stop. */
function* growingVolumesOf(pod: Pod, view: View): Iterable<string> {
  for (const name of claimsOfPod(pod)) {
    const claim = view.get(persistentVolumeClaims, pod.metadata.namespace, name);
    if (claim?.spec.volumeName && isResizing(claim)) yield claim.spec.volumeName;
  }
}
