/** Finds the user's data that stays on the source's nodes without a copy, so that an uninstaller could delete it. */
import type { PersistentVolumeSpec } from "#kube/kinds/types/core-v1.d.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { Inventory, nameOf, templateOf } from "./inventory.ts";
import type { MigrationPlan } from "./plan.ts";
import type { ClusterSnapshot } from "./snapshot.ts";

/** CSI drivers and monitoring agents mount these. */
const runtimePaths = /\/var\/lib\/kubelet($|\/)|\.sock$/;

export function uncopiedPaths({ objects }: ClusterSnapshot, plan: MigrationPlan): string[] {
  const copied = new Set(plan.volumes.map(({ volume }) => volume));
  const ofVolumes = new Inventory(objects)
    .list("PersistentVolume")
    .filter((each) => !copied.has(nameOf(each)))
    .map((each) => specOf<PersistentVolumeSpec>(each))
    .flatMap(({ hostPath, local }) => (hostPath ?? local)?.path ?? []);
  const ofWorkloads = plan.copies
    .flatMap(({ object }) => templateOf(object)?.spec?.volumes ?? [])
    .flatMap(({ hostPath }) => hostPath?.path ?? []);
  return [...new Set([...ofVolumes, ...ofWorkloads])].filter((path) => !runtimePaths.test(path)).sort();
}
