/** Creates the ReplicatedVolume of a local volume, which starts its replication. */
import { create } from "#control-plane/controllers/controller.ts";
import type { Plan } from "#control-plane/controllers/controller.ts";
import type { Resource } from "#control-plane/controllers/kubernetes.ts";
import { allowsManyNodes, replicatedVolumeResource } from "#kube/kinds/storage/replicated-volume.ts";
import type { AccessSpec, ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";

export const replicatedVolumes: Resource<ReplicatedVolume> = replicatedVolumeResource;
export const copiesFinalizer = `${replicatedVolumes.group}/copies`;

export function* startReplication(id: string, spec: ReplicatedVolume["spec"]): Plan<ReplicatedVolume> {
  const { group, version, kind } = replicatedVolumes;
  const metadata = { name: id, finalizers: [copiesFinalizer] };
  return yield* create(replicatedVolumes, { apiVersion: `${group}/${version}`, kind, metadata, spec });
}

export function accessRefusalOf(spec: AccessSpec): string | undefined {
  if (spec.volumeMode !== "Block" || !allowsManyNodes(spec)) return undefined;
  return "a replicated block volume is available on only one node at a time: use ReadWriteOnce, or volumeMode Filesystem";
}
