/**
 * Declares the built-in add-ons. The commands, config.yaml, the defaults of a new cluster and the manual's table follow
 * from this file. `main/addons.ts` names the code that an add-on runs, if any.
 */
import { compatibilityClasses } from "./compatibility-classes.ts";
import { registryHost } from "./registry.ts";

export interface AddonDeclaration {
  /** One sentence, for `trivet addons` and the manual. */
  description: string;
  /** Its page in the manual, below `docs`. */
  guide: string;
  /** Whether a new cluster enables it. */
  isDefault?: boolean;
  /** What to know before an existing cluster adopts this default. */
  caution?: string;
  /** Enabling the add-on also enables these. */
  requires?: readonly string[];
  /** Whether it keeps files of the cluster in the data directory, under its name. They leave with the cluster. */
  hasDirectory?: boolean;
  /** The hints that `trivet enable` prints, before those of the add-on's code. */
  nextSteps?: readonly string[];
  /** What `trivet disable` says about the remaining data. */
  whenDisabled?: string;
}

const effectsOfFencing = [
  "a node that loses contact with the cluster for 20 s now stops its pods that must be unique; if quorum is lost, all nodes do so",
  "a node with such pods is reset by its watchdog if trivet hangs or is down for 15 s",
  '"trivet status" lists the nodes that cannot be fenced',
];

const declarations = {
  "compatibility-classes": {
    description: "Provides the StorageClass and IngressClass names of MicroK8s and k3s",
    guide: "operate/addons.md#use-the-class-names-of-microk8s-and-k3s",
    nextSteps: [
      ...Object.entries(compatibilityClasses).map(
        ([kind, { servedBy, names }]) => `With the ${servedBy} add-on: ${kind} ${names.join(", ")}`,
      ),
      "Before you install another controller that has one of these classes, delete the class.",
    ],
    whenDisabled:
      "Volumes of these classes keep their data. Ingresses of these classes are no longer served.",
  },
  dashboard: {
    description: "Web dashboard with problems, objects, logs, shells, metrics and history",
    guide: "operate/dashboard.md",
    hasDirectory: true,
  },
  devices: {
    description: "Gives USB, serial and other devices to unprivileged pods",
    guide: "operate/host-devices.md",
    nextSteps: ['"trivet devices" lists the devices of each node, and prints their declarations.'],
    whenDisabled: "Pods keep their devices, but new pods get none. The HostDevices are kept.",
  },
  eviction: {
    description:
      "Evicts pods when a node runs low on memory, disk or PIDs, and pods that exceed their storage limits",
    guide: "operate/node-resources.md",
    isDefault: true,
    nextSteps: [
      "To set thresholds: kubectl annotate node NAME trivet.dev/eviction-hard='memory.available<500Mi'",
    ],
  },
  fencing: {
    description:
      "Moves StatefulSet pods and their volumes off a failed node, without ever running a pod twice",
    guide: "concepts/fencing.md",
    nextSteps: effectsOfFencing,
  },
  "image-collection": {
    description: "Removes pulled images that no pod uses when a disk fills up",
    guide: "operate/node-resources.md",
    isDefault: true,
    nextSteps: [
      "To also remove images by age: kubectl annotate node NAME trivet.dev/image-maximum-gc-age=168h",
    ],
  },
  "image-sharing": {
    description: "Copies imported images to every node",
    caution: 'For an earlier import, run "trivet images share IMAGE" on a node that has it.',
    guide: "operate/images.md",
    isDefault: true,
    nextSteps: [
      '"trivet images import FILE" now copies the image to every node.',
      'To share an image that was imported earlier, run "trivet images share NAME" on its node.',
    ],
  },
  ingress: {
    description: "Serves Ingresses and the Gateway API on ports 80 and 443 of every node",
    guide: "networking/ingress.md",
    hasDirectory: true,
    whenDisabled: "Ingresses, Gateways, routes and the Gateway API CRDs are kept",
  },
  loadbalancer: {
    description: "Assigns node addresses, or an address from a pool, to Services of type LoadBalancer",
    caution: "Skip this if you use MetalLB or kube-vip.",
    guide: "networking/load-balancer.md",
    isDefault: true,
    nextSteps: ["To try it: kubectl expose deployment NAME --type LoadBalancer --port 80"],
  },
  mdns: {
    description: "Publishes the .local names of Ingresses, Gateways and LoadBalancer Services on the LAN",
    guide: "networking/mdns.md",
    nextSteps: [
      "Ingress and Gateway hosts that end in .local now resolve on the LAN.",
      "To name a LoadBalancer Service: kubectl annotate service NAME trivet.dev/mdns-names=NAME.local",
    ],
  },
  metrics: {
    description: "CPU and memory usage of nodes and pods, for kubectl top and the horizontal pod autoscaler",
    guide: "operate/monitoring.md",
    nextSteps: ["kubectl top nodes", "kubectl top pods -A"],
  },
  "pod-certificates": {
    description: "Issues and renews certificates for mutual TLS between pods",
    guide: "security/pod-certificates.md",
    nextSteps: [
      "Give a pod a projected volume with these sources:",
      "  - podCertificate: {signerName: trivet.dev/pod, keyType: ECDSAP256, credentialBundlePath: tls.pem}",
      '  - clusterTrustBundle: {name: "trivet.dev:pod:ca", path: ca.pem}',
    ],
    whenDisabled:
      "Certificates are no longer renewed, and expire within 24 hours. New pods that request one do not start.",
  },
  rebalance: {
    description: "Rebalances replicas after a failed node recovers",
    guide: "operate/resilience.md",
    isDefault: true,
    nextSteps: ["To exempt a workload: kubectl annotate deployment NAME trivet.dev/rebalance=false"],
  },
  registry: {
    description: `A private image registry that every node reaches at ${registryHost}`,
    guide: "operate/built-in-registry.md",
    hasDirectory: true,
    nextSteps: [
      `sudo trivet registry password | docker login ${registryHost} --username push --password-stdin`,
      `docker push ${registryHost}/NAME:TAG     # pods use this name, and need no pull secret`,
      "sudo trivet registry credentials         # address, CA and login for a workstation",
    ],
    whenDisabled: 'images and passwords are kept: run "trivet registry purge --yes" to delete them',
  },
  "replicated-storage": {
    description:
      "Keeps two synchronous copies of a volume, so that its pod survives the loss of a node (StorageClass replicated)",
    guide: "storage/replicated-volumes.md",
    requires: ["fencing", "storage"],
    nextSteps: [
      "Replicated volumes require fencing, which is now enabled:",
      ...effectsOfFencing.map((line) => `  ${line}`),
      "Failover needs three control-plane nodes, or two and a witness.",
      'Set "storageClassName: replicated" in a PVC. "kubectl get replicatedvolumes" shows the copies.',
    ],
    whenDisabled:
      "No new replicated volumes will be provisioned. Existing ones keep both copies, and need fencing to fail over.",
  },
  storage: {
    description: "Provisions PersistentVolumes on the pod's node (StorageClass local)",
    guide: "storage/local-volumes.md",
    isDefault: true,
    nextSteps: ['"kubectl get storageclass" shows the new StorageClass and whether it is the default.'],
    whenDisabled:
      "No new volumes will be provisioned. Existing volumes keep their data and continue to work. To list them: kubectl get pv",
  },
} satisfies Record<string, AddonDeclaration>;

export type AddonName = keyof typeof declarations;
export const builtInAddons: Record<AddonName, AddonDeclaration> = declarations;
export const addonNames = Object.keys(declarations).sort() as AddonName[];
export const defaultAddons = addonNames.filter((name) => builtInAddons[name].isDefault);
export const addonDirectories = addonNames.filter((name) => builtInAddons[name].hasDirectory);

export function isBuiltInAddon(name: string): name is AddonName {
  return Object.hasOwn(declarations, name);
}
