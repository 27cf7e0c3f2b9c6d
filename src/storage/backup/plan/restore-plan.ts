/** Decides which volumes of a backup are restored, into which PVCs, and on which nodes. */
import { isAllowedByClass } from "#kube/kinds/storage/provisioning.ts";
import { storageClassOf } from "#kube/kinds/default-class.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";
import { isReplicated } from "#kube/kinds/storage/replicated-volume.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import type {
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  Pod,
  StorageClass,
} from "#control-plane/controllers/kubernetes.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import { claimKeysOfPod, isPodFinished } from "#control-plane/controllers/pod.ts";
import { driverName } from "#storage/local/plan/calls.ts";
import { handleOf, isDeleted } from "#storage/local/plan/objects.ts";
import { describeLiveCopy, describeOmission } from "./manifest.ts";
import type { Manifest, SavedVolume } from "./manifest.ts";
import type { RestoreRequest } from "./restore-request.ts";
import type { ClusterObjects } from "./selection.ts";

export interface RestoreView extends ClusterObjects {
  classes: readonly StorageClass[];
  /** The state of each local PersistentVolume's data, as in `trivet volumes`. */
  dataStates: ReadonlyMap<string, string>;
  /** Has an entry for each node that supports a class. */
  capacities: readonly { node: string; className: string; freeBytes: number }[];
}

export interface RestoreStep {
  saved: SavedVolume;
  /** "namespace/name" of the PVC to restore into. */
  target: string;
  /** The existing objects. */
  claim: PersistentVolumeClaim | undefined;
  volume: PersistentVolume | undefined;
  /** True if `volume` may still have data. */
  isReplacement: boolean;
  storageClass: StorageClass;
  shouldReplicate: boolean;
  sizeBytes: number;
  node: Node;
}
type UnplacedStep = Omit<RestoreStep, "node">;

export interface RestorePlan {
  steps: RestoreStep[];
  notes: string[];
  /** Says why requested volumes cannot be restored. The other steps do not depend on them. */
  problems: string[];
}

export function planRestore(manifest: Manifest, view: RestoreView, request: RestoreRequest): RestorePlan {
  const { pvc, namespace, all } = request;
  const isSelected = ({ name }: { name: string }): boolean =>
    all === true || (namespace === undefined ? name === pvc : name.startsWith(`${namespace}/`));
  const selected = manifest.volumes.filter(isSelected);
  const omitted = manifest.omitted.filter(isSelected);
  const plan: RestorePlan = { steps: [], notes: [], problems: [] };
  const unknown = request.nodes
    .keys()
    .find((from) => from !== "" && !manifest.volumes.some(({ node }) => node === from));
  if (unknown !== undefined)
    return { ...plan, problems: [`the backup has no volume from node "${unknown}"`] };
  if (selected.length + omitted.length === 0)
    plan.problems.push(
      `the backup has no ${pvc ? `PVC ${pvc}` : `volumes${all ? "" : ` in namespace ${namespace}`}`}`,
    );
  for (const each of omitted)
    (each.isFailure || pvc ? plan.problems : plan.notes).push(describeOmission(each));

  const unplaced: UnplacedStep[] = [];
  for (const saved of selected) {
    const target = request.as ?? saved.name;
    const step = planStep(saved, target, view, request);
    if (step === undefined)
      (pvc ? plan.problems : plan.notes).push(
        `${target}: skipped, because the PVC has a volume: use --replace, or --pvc with --as`,
      );
    else if (typeof step === "string") plan.problems.push(`${target}: ${step}`);
    else unplaced.push(step);
  }

  // Volumes that shared a node stay together, because one pod may mount several of them.
  for (const [origin, group] of Map.groupBy(unplaced, ({ saved }) => saved.node)) {
    const requested = request.nodes.get(origin) ?? request.nodes.get("");
    const siblings = manifest.volumes
      .filter(({ node }) => node === origin)
      .map(({ name }) => currentNodeOf(view, name));
    const fallbacks = [origin, ...siblings, emptiestNode(view, group, plan.steps)];
    for (const step of group) {
      const className = keyOf(step.storageClass);
      const node = (requested === undefined ? [handleOf(step.volume)?.node, ...fallbacks] : [requested])
        .flatMap((name) => view.nodes.filter((each) => keyOf(each) === name))
        .filter(
          (each) => requested !== undefined || isAllowedByClass(each.metadata.labels, step.storageClass),
        )
        .find((each) => freeBytes(view, each, step) > -Infinity);
      const subject =
        requested === undefined
          ? "no schedulable node supports"
          : `"${requested}" is not a ready node that supports`;
      if (node === undefined)
        plan.problems.push(
          `${step.target}: ${subject} StorageClass "${className}": use --node or --storage-class`,
        );
      else plan.steps.push({ ...step, node });
    }
  }
  for (const { saved } of plan.steps) if (!saved.isPointInTime) plan.notes.push(describeLiveCopy(saved));
  return plan;
}

/** Returns the pods that a node runs, or tries to start, with the PVC. */
export function podsUsing(pods: readonly Pod[], claim: string): Pod[] {
  return pods.filter(
    (pod) => pod.spec.nodeName && !isPodFinished(pod) && [...claimKeysOfPod(pod)].includes(claim),
  );
}

/** Returns a problem as text, or undefined if the PVC keeps its present volume. */
function planStep(
  saved: SavedVolume,
  target: string,
  view: RestoreView,
  request: RestoreRequest,
): UnplacedStep | string | undefined {
  const { claim, volume } = objectsOf(view, target);
  if (claim && isDeleted(claim)) return "the PVC is being deleted: wait until it is gone";
  if (volume && volume.spec.claimRef?.uid !== claim?.metadata.uid)
    return `PersistentVolume ${keyOf(volume)} is not bound to the PVC`;
  const state = volume === undefined ? "missing" : (view.dataStates.get(keyOf(volume)) ?? "ok");
  const isReplacement = state !== "missing";
  if (isReplacement) {
    const node = handleOf(volume)?.node;
    if (state === "unknown")
      return `node "${node}" may still have the data: start the node, or run "trivet remove-node ${node}"`;
    if (!request.replace)
      return state === "ok" ? undefined : `the volume is ${state}: see "trivet volumes", or use --replace`;
    if (node === undefined)
      return "Trivet does not manage the PVC's volume: delete the PVC, or use --pvc with --as";
    const [pod] = podsUsing(view.pods, target);
    if (pod !== undefined) return `pod ${keyOf(pod)} uses the PVC: stop it first`;
  }
  if (claim && (claim.spec.volumeMode === "Block") !== saved.isBlock)
    return "the PVC has another volume mode than the backup";
  const className = request.storageClass ?? (claim ? storageClassOf(claim) : saved.storageClassName);
  const storageClass = view.classes.find(
    (each) => keyOf(each) === className && each.provisioner === driverName,
  );
  if (storageClass === undefined)
    return `there is no StorageClass "${className}" of ${driverName}: use --storage-class`;
  const sizeBytes = Math.max(
    saved.sizeBytes,
    // A volume whose size was not enforced may have outgrown it.
    saved.dataBytes,
    request.minSizeBytes,
    quantityValue((claim?.status.capacity ?? claim?.spec.resources?.requests)?.["storage"] ?? saved.request),
  );
  // A converted volume is replicated although its class is not.
  const wasReplicated = volume
    ? isReplicated(volume)
    : saved.isReplicated && className === saved.storageClassName;
  const shouldReplicate =
    isReplicatedClass(storageClass) || (wasReplicated && request.storageClass === undefined);
  if (shouldReplicate && !view.classes.some(isReplicatedClass))
    return `the volume was replicated: run "trivet enable replicated-storage", or use --storage-class`;
  return { saved, target, claim, volume, isReplacement, storageClass, shouldReplicate, sizeBytes };
}

function isReplicatedClass({ provisioner, parameters }: StorageClass): boolean {
  return provisioner === driverName && Number(parameters?.["replicas"]) > 1;
}

function objectsOf({ claims, volumes }: RestoreView, key: string): Pick<RestoreStep, "claim" | "volume"> {
  const claim = claims.find((each) => keyOf(each) === key);
  return { claim, volume: volumes.find((each) => keyOf(each) === claim?.spec.volumeName) };
}

function currentNodeOf(view: RestoreView, claim: string): string | undefined {
  return handleOf(objectsOf(view, claim).volume)?.node;
}

/** Returns -Infinity if the node does not support the step's class. */
function freeBytes({ capacities }: RestoreView, node: Node, { storageClass }: UnplacedStep): number {
  const [name, className] = [node, storageClass].map(keyOf);
  return (
    capacities.find((each) => each.node === name && each.className === className)?.freeBytes ?? -Infinity
  );
}

/** Returns the schedulable node that supports all classes of the group, and has the most space after the earlier steps. */
function emptiestNode(
  view: RestoreView,
  group: readonly UnplacedStep[],
  earlier: readonly RestoreStep[],
): string | undefined {
  const candidates = view.nodes.filter(isSchedulable).map((node) => {
    const free = group.map((step) =>
      isAllowedByClass(node.metadata.labels, step.storageClass) ? freeBytes(view, node, step) : -Infinity,
    );
    const plannedBytes = earlier.reduce((sum, step) => sum + (step.node === node ? step.sizeBytes : 0), 0);
    return { name: keyOf(node), bytes: Math.min(...free) - plannedBytes };
  });
  return candidates.filter(({ bytes }) => bytes > -Infinity).sort((a, b) => b.bytes - a.bytes)[0]?.name;
}

function isSchedulable(node: Node): boolean {
  const { unschedulable, taints = [] } = node.spec;
  return isNodeReady(node) && !unschedulable && taints.every(({ effect }) => effect === "PreferNoSchedule");
}
