/** Creates and deletes the ReplicatedVolume of a local volume, which starts and ends its replication. */
import { create, find, keyOf, record, remove, requeueAfter } from "#control-plane/controllers/controller.ts";
import type { Plan } from "#control-plane/controllers/controller.ts";
import type { PersistentVolumeClaim, Resource } from "#control-plane/controllers/kubernetes.ts";
import { storageClassOf } from "#kube/kinds/default-class.ts";
import { phaseOf, replicatedVolumeResource } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import type { Handle } from "../../plan/calls.ts";
import { isDeleted } from "../../plan/objects.ts";

export const replicatedVolumes: Resource<ReplicatedVolume> = replicatedVolumeResource;
export const copiesFinalizer = `${replicatedVolumes.group}/copies`;

/** The controllers' cache has only the metadata of custom resources, so other controllers poll for their status. */
const pollMs = { working: 1000, blocked: 5000 };
/** Copies that take longer than this to connect are probably separated by a firewall. */
const connectGraceMs = 30_000;

export function* startReplication(id: string, spec: ReplicatedVolume["spec"]): Plan<ReplicatedVolume> {
  const { group, version, kind } = replicatedVolumes;
  const metadata = { name: id, finalizers: [copiesFinalizer] };
  return yield* create(replicatedVolumes, { apiVersion: `${group}/${version}`, kind, metadata, spec });
}

/** Returns whether a new volume has two current copies. Otherwise, it requeues the key. */
export function* ensureTwoCopies(
  claim: PersistentVolumeClaim,
  { node, id }: Handle,
  nowMs: number,
): Plan<boolean> {
  const spec = { claim: keyOf(claim), storageClassName: storageClassOf(claim), origin: node };
  const volume = (yield* find(replicatedVolumes, undefined, id)) ?? (yield* startReplication(id, spec));
  if (phaseOf(volume) === "Healthy" && !isDeleted(volume)) return true;
  const { metadata, status } = volume;
  const isOverdue = nowMs - Date.parse(metadata.creationTimestamp ?? "") > connectGraceMs;
  const isWorking = status?.phase === "Rebuilding" && (status.progress !== undefined || !isOverdue);
  const isBlocked = status?.message !== undefined && !isWorking;
  if (isBlocked) yield* record(claim, "Warning", "WaitingForSecondCopy", status.message ?? "");
  yield* requeueAfter(isBlocked ? pollMs.blocked : pollMs.working);
  return false;
}

/** Returns whether the volume is a plain local volume. Otherwise, it starts to make it one, and requeues the key. */
export function* ensureUnreplicated(id: string): Plan<boolean> {
  const volume = yield* find(replicatedVolumes, undefined, id);
  if (volume === undefined) return true;
  if (!isDeleted(volume)) yield* remove(replicatedVolumes, volume);
  yield* requeueAfter(pollMs.working);
  return false;
}
