/** Defines the plan of `trivet migrate`: what happens to each object, and which data must be transferred. */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Step } from "#ops/undo/plan/step.ts";

export type Distribution = "microk8s" | "k3s" | "kubernetes";

/**
 * The stages in which objects are written, in this order.
 *
 * - `configuration`: the objects that have no effect outside the API.
 * - `workloads`: everything that runs, announces an address or intercepts requests. The source must be stopped.
 */
export type Stage = "configuration" | "workloads";

export interface MigrationPlan {
  source: { id: string; distribution: Distribution; version: string };
  /** The Trivet node that takes the place of each source node. */
  nodeNames: Record<string, string>;
  copies: Copy[];
  /** The source's CRDs, including those that are left behind. They give the API paths of custom resources. */
  crds: KubeObject[];
  leftBehind: LeftBehind[];
  /** What will not work in Trivet. These do not prevent the migration. */
  problems: Problem[];
  /** Objects that restrict access in the source, but would not in Trivet. The user must accept that. */
  lostProtections: ObjectName[];
  /** Objects that Trivet already has with other content. Nothing is written while there are any. */
  conflicts: ObjectName[];
  settings: TargetSettings;
  volumes: VolumeTransfer[];
  images: ImageUse[];
}

export interface ObjectName {
  /** The kind and group, such as "Deployment.apps". */
  type: string;
  namespace: string | undefined;
  name: string;
}

export interface Copy extends Step {
  action: "create";
  stage: Stage;
  /** The object to create. */
  object: KubeObject;
  /** The source's object, whose owners, status and field managers are restored after the creation. */
  past: KubeObject;
  /** How the object was translated. */
  notes: string[];
}

interface LeftBehind extends ObjectName {
  reason: string;
}

export interface Problem {
  objects: ObjectName[];
  cause: string;
  remedy: string;
}

/** What to configure in Trivet before objects are written. */
interface TargetSettings {
  /** The built-in add-ons to enable. */
  addons: string[];
  /** The addresses of MetalLB's pools, for `load-balancer-pool`. */
  loadBalancerPool: string[];
  /** The pool addresses that Trivet's ingress takes over in the `workloads` stage, separated by commas. */
  ingressAddresses?: string;
  /** The labels of the source's nodes, by Trivet node. The `configuration` stage adds them. */
  nodeLabels: Record<string, Record<string, string>>;
}

/** A directory on a source node whose content belongs into a PVC of Trivet's local storage. */
export interface VolumeTransfer {
  namespace: string;
  /** The PVC's name, in both clusters. */
  claim: string;
  /** The name of the source's PersistentVolume. */
  volume: string;
  /** Undefined if neither the volume nor a pod shows which of several nodes has the data. */
  sourceNode: string | undefined;
  path: string;
  /** The node on which Trivet provisions the volume. */
  targetNode: string;
  /** The data goes to the same path on the target node instead, so that the user's manifest of the volume stays valid. */
  keepsPath: boolean;
  /** The size of the new volume. */
  capacityBytes: number;
  /** Undefined until the directory has been measured. */
  usedBytes: number | undefined;
}

/** An image that a copied workload uses. */
export interface ImageUse {
  /** As written in the pod template. */
  image: string;
  /** True if the pull policy or the name shows that Trivet cannot pull the image. Other images may be local too. */
  isLocal: boolean;
  /** The source nodes that report the image or run a pod with it. */
  sourceNodes: string[];
  sizeBytes: number | undefined;
}
