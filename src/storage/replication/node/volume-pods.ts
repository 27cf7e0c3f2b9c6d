/** Finds and kills the pods that use a volume on this node. It needs neither the API server nor containerd. */
import { Cgroups, podsCgroup } from "#node/kubelet/cgroups.ts";
import type { NodeFencing } from "#node/kubelet/fencing/node-fencing.ts";
import type { VolumeLayout } from "#node/volumes/layout.ts";
import { readRecords } from "#node/volumes/records.ts";
import { localPluginName } from "#storage/local/plan/calls.ts";

export interface VolumePods {
  /** Returns the UIDs of the pods to which the volume may be published. */
  list(id: string): Promise<string[]>;
  /** Sends SIGKILL. A process that waits for I/O stays, but never returns from its system call. */
  kill(id: string): Promise<void>;
  /** Returns whether fencing is trying to stop one of the pods. */
  areFenced(id: string): Promise<boolean>;
}

export function volumePods(layout: VolumeLayout, fencing: Pick<NodeFencing, "expiredPods">): VolumePods {
  const cgroups = new Cgroups(podsCgroup);
  const list = async (id: string): Promise<string[]> =>
    (await readRecords(layout.records))
      .filter(({ plugin, handle }) => plugin === localPluginName && handle === id)
      .flatMap(({ users }) => Object.keys(users));
  return {
    list,
    async kill(id) {
      for (const uid of await list(id)) cgroups.kill(uid);
    },
    async areFenced(id) {
      const expired = fencing.expiredPods;
      return expired.length > 0 && (await list(id)).some((uid) => expired.includes(uid));
    },
  };
}
