/** Builds the PVC and the PersistentVolume for restored data. */
import { storageClassOf } from "#kube/kinds/default-class.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { keyOf, splitKey } from "#control-plane/controllers/controller.ts";

import type { VolumeInfo } from "#storage/local/plan/calls.ts";
import { persistentVolumeOf, volumeSourceOf } from "#storage/local/plan/new-volume.ts";
import { primaryAnnotation } from "#kube/kinds/storage/replicated-volume.ts";
import type { PersistentVolumeClaim } from "#kube/kinds/resources.ts";
import type { RestoreStep } from "./restore-plan.ts";
import { portableAnnotations } from "./selection.ts";

/** A copy under another name gets no labels or annotations, so that Helm and operators do not take it for their own. */
export function restoredClaim({ saved, target, storageClass }: RestoreStep, volumeName: string): KubeObject {
  const { labels, annotations, accessModes } = saved;
  return {
    metadata: { ...splitKey(target), ...(target === saved.name && { labels, annotations }) },
    spec: {
      accessModes,
      storageClassName: keyOf(storageClass),
      volumeMode: saved.isBlock ? "Block" : "Filesystem",
      resources: { requests: { storage: saved.request } },
      volumeName,
    },
  };
}

/** The PersistentVolume gets the name in the PVC's immutable `volumeName`, which may differ from the volume's id. */
export function restoredVolume(
  { saved, target, volume: old, storageClass, shouldReplicate, node }: RestoreStep,
  claim: PersistentVolumeClaim,
  id: string,
  info: VolumeInfo,
): KubeObject {
  const { metadata, spec } = persistentVolumeOf(claim, storageClass, node, info);
  return {
    metadata: {
      ...metadata,
      name: claim.spec.volumeName ?? id,
      labels: { ...old?.metadata.labels },
      annotations: {
        ...portableAnnotations(old?.metadata.annotations),
        ...metadata.annotations,
        ...(shouldReplicate && { [primaryAnnotation]: keyOf(node) }),
      },
    },
    spec: {
      ...spec,
      ...volumeSourceOf(node, id, info),
      storageClassName: storageClassOf(claim),
      // The original may have been retained after the backup. A copy under another name is a new volume.
      persistentVolumeReclaimPolicy:
        old?.spec.persistentVolumeReclaimPolicy ?? (target === saved.name ? "Retain" : saved.reclaimPolicy),
    },
  };
}
