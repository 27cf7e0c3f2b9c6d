/**
 * Defines the add-ons that are only feature flags, and start nothing themselves. The leader's controllers check whether
 * they are enabled, and each kubelet checks `image-collection` and `eviction` before it acts.
 */
import { balancerAddonName } from "#kube/contracts/load-balancing.ts";
import { compatibilityAddonName, compatibilityClasses } from "#kube/contracts/compatibility-classes.ts";
import { evictionAddonName, imageCollectionAddonName, storageAddonName } from "#kube/contracts/settings.ts";
import type { Addon } from "./addon.ts";

export const compatibilityAddon = featureFlagAddon({
  name: compatibilityAddonName,
  description: "Provides the StorageClass and IngressClass names of MicroK8s and k3s",
  nextSteps: () => [
    ...Object.entries(compatibilityClasses).map(
      ([kind, { servedBy, names }]) => `With the ${servedBy} add-on: ${kind} ${names.join(", ")}`,
    ),
    "Before you install another controller that has one of these classes, delete the class.",
  ],
  whenDisabled: "Volumes of these classes keep their data. Ingresses of these classes are no longer served.",
});

export const fencingAddon = featureFlagAddon({
  name: "fencing",
  description: "Moves StatefulSet pods and their volumes off a failed node, without ever running a pod twice",
  nextSteps: () => [
    "a node that loses contact with the cluster for 20 s now stops its pods that must be unique; if quorum is lost, all nodes do so",
    "a node with such pods is reset by its watchdog if trivet hangs or is down for 15 s",
    '"trivet status" lists the nodes that cannot be fenced',
  ],
});

export const loadBalancerAddon = featureFlagAddon({
  name: balancerAddonName,
  description: "Assigns node addresses, or an address from a pool, to Services of type LoadBalancer",
  nextSteps: () => ["To try it: kubectl expose deployment NAME --type LoadBalancer --port 80"],
});

export const rebalanceAddon = featureFlagAddon({
  name: "rebalance",
  description: "Rebalances replicas after a failed node recovers",
  nextSteps: () => ["To exempt a workload: kubectl annotate deployment NAME trivet.dev/rebalance=false"],
});

export const storageAddon = featureFlagAddon({
  name: storageAddonName,
  description: "Provisions PersistentVolumes on the pod's node (StorageClass local)",
  nextSteps: () => ['"kubectl get storageclass" shows the new StorageClass and whether it is the default.'],
  whenDisabled:
    "No new volumes will be provisioned. Existing volumes keep their data and continue to work. To list them: kubectl get pv",
});

export const imageCollectionAddon = featureFlagAddon({
  name: imageCollectionAddonName,
  description: "Removes pulled images that no pod uses when a disk fills up",
  nextSteps: () => [
    "To also remove images by age: kubectl annotate node NAME trivet.dev/image-maximum-gc-age=168h",
  ],
});

export const evictionAddon = featureFlagAddon({
  name: evictionAddonName,
  description:
    "Evicts pods when a node runs low on memory, disk or PIDs, and pods that exceed their storage limits",
  nextSteps: () => [
    "To set thresholds: kubectl annotate node NAME trivet.dev/eviction-hard='memory.available<500Mi'",
  ],
});

function featureFlagAddon(addon: Omit<Addon, "requires" | "objects" | "start">): Addon {
  return { ...addon, requires: [], objects: [], start: async () => ({ close: () => Promise.resolve() }) };
}
