/** Defines the `replicated-storage` add-on. The leader's controllers and the nodes do its work. */
import type { ApiClient } from "#kube/client/types.ts";
import { storageAddonName } from "#kube/contracts/settings.ts";
import { replicatedStorageAddonName } from "#kube/kinds/storage/replicated-volume.ts";
import type { Addon } from "#addons/manager/addon.ts";
import { fencingAddon } from "#addons/manager/switch-only.ts";

export function replicatedStorageAddon(client: ApiClient): Addon {
  let unusableNodes: string[] = [];
  return {
    name: replicatedStorageAddonName,
    description:
      "Keeps two synchronous copies of a volume, so that its pod survives the loss of a node (StorageClass replicated)",
    requires: [fencingAddon.name, storageAddonName],
    objects: [],
    nextSteps: (apiUrl) => [
      "Replicated volumes require fencing, which is now enabled:",
      ...fencingAddon.nextSteps(apiUrl).map((line) => `  ${line}`),
      "Failover needs three control-plane nodes, or two and a witness.",
      'Set "storageClassName: replicated" in a PVC. "kubectl get replicatedvolumes" shows the copies.',
      ...unusableNodes.map((cause) => `warning: ${cause}`),
    ],
    whenDisabled:
      "No new replicated volumes will be provisioned. Existing ones keep both copies, and need fencing to fail over.",
    async prepare() {
      unusableNodes = await (await import("./preflight.ts")).requireDrbd(client);
    },
    start: async () => ({ close: () => Promise.resolve() }),
  };
}
