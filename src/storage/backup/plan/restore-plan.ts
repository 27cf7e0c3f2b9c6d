/** Decides which volumes of a backup are restored, into which PVCs, and on which nodes. */
import { isAllowedByClass } from "#kube/kinds/storage/provisioning.ts";
import { storageClassOf } from "#kube/kinds/default-class.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";
import { isReplicated } from "#kube/kinds/storage/replicated-volume.ts";
import type {
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  Pod,
  StorageClass,
} from "#kube/kinds/resources.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import { claimKeysOfPod, isPodFinished } from "#control-plane/controllers/pod.ts";
import { driverName } from "#storage/local/plan/calls.ts";
import { handleOf, isDeleted } from "#storage/local/plan/objects.ts";
import { formatVolumeSize, volumeSize } from "#storage/local/plan/placement.ts";
import { describeLiveCopy, describeOmission } from "./manifest.ts";
import type { Manifest, SavedVolume } from "./manifest.ts";
import { localParametersOf } from "./parameters.ts";
import type { RestoreRequest } from "./restore-request.ts";
import type { ClusterObjects } from "./selection.ts";

export interface RestoreView extends ClusterObjects {
  classes: readonly StorageClass[];
  /** The state of each local PersistentVolume's data, as in `trivet volumes`. */
  dataStates: ReadonlyMap<string, string>;
  /** Has an entry for each node that supports a class. `imageBytes` replaces `freeBytes` for a replicated volume. */
  capacities: readonly { node: string; className: string; freeBytes: number; imageBytes?: number }[];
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
  for (const [origin, steps] of Map.groupBy(unplaced, ({ saved }) => saved.node)) {
    const requested = request.nodes.get(origin) ?? request.nodes.get("");
    const siblings = manifest.volumes
      .filter(({ node }) => node === origin)
      .map(({ name }) => currentNodeOf(view, name));
    const homeOf = (step: UnplacedStep): Node | undefined =>
      [handleOf(step.volume)?.node, origin, ...siblings]
        .flatMap((name) => view.nodes.filter((each) => keyOf(each) === name))
        .find((node) => isSuitable(view, node, step));
    if (requested !== undefined) for (const step of steps) placeOnRequestedNode(plan, view, step, requested);
    else for (const [home, group] of Map.groupBy(steps, homeOf)) placeGroup(plan, view, group, home);
  }
  for (const step of plan.steps) {
    const { saved, target } = step;
    if (!saved.isPointInTime) plan.notes.push(describeLiveCopy(saved));
    if ((saved.minVolumeBytes ?? 0) > saved.sizeBytes)
      plan.notes.push(`${target}: is enlarged to ${describeSize(step)}, so that its files fit`);
  }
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
    // A volume may have outgrown a size that was not enforced, or have more files than a new one of its size holds.
    saved.minVolumeBytes ?? saved.dataBytes,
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

export function isReplicatedClass({ provisioner, parameters }: StorageClass): boolean {
  return provisioner === driverName && Number(parameters?.["replicas"]) > 1;
}

function objectsOf({ claims, volumes }: RestoreView, key: string): Pick<RestoreStep, "claim" | "volume"> {
  const claim = claims.find((each) => keyOf(each) === key);
  return { claim, volume: volumes.find((each) => keyOf(each) === claim?.spec.volumeName) };
}

function currentNodeOf(view: RestoreView, claim: string): string | undefined {
  return handleOf(objectsOf(view, claim).volume)?.node;
}

function placeOnRequestedNode(plan: RestorePlan, view: RestoreView, step: UnplacedStep, name: string): void {
  const node = view.nodes.find((each) => keyOf(each) === name);
  const spare = node === undefined ? -Infinity : spareBytes(view, node, [step], plan.steps);
  if (node !== undefined && spare >= 0) plan.steps.push({ ...step, node });
  else if (spare === -Infinity) reject(plan, step, `"${name}" is not a ready node that supports`);
  else reject(plan, step, `node "${name}" does not have ${describeSize(step)} free in`);
}

/** Tries `home`, and then the emptiest nodes. Splits the group only if no node has space for all of it. */
function placeGroup(
  plan: RestorePlan,
  view: RestoreView,
  group: readonly UnplacedStep[],
  home: Node | undefined,
): void {
  const used = new Set([home ?? []].flat());
  function candidatesFor(steps: readonly UnplacedStep[]): Node[] {
    const spare = (node: Node): number => spareBytes(view, node, steps, plan.steps);
    const isCandidate = (node: Node): boolean => steps.every((step) => isSuitable(view, node, step));
    const others = view.nodes.filter(isSchedulable).filter(isCandidate);
    return [...used, ...others.sort((a, b) => spare(b) - spare(a))].filter(isCandidate);
  }
  const nodeFor = (steps: readonly UnplacedStep[]): Node | undefined =>
    candidatesFor(steps).find((node) => spareBytes(view, node, steps, plan.steps) >= 0);
  const common = nodeFor(group);
  for (const step of group) {
    const node = common ?? nodeFor([step]);
    if (node === undefined) {
      const isSupported = candidatesFor([step]).length > 0;
      reject(
        plan,
        step,
        `no schedulable node ${isSupported ? `has ${describeSize(step)} free in` : "supports"}`,
      );
      continue;
    }
    plan.steps.push({ ...step, node });
    const [first = node] = used;
    used.add(node);
    if (node !== first)
      plan.notes.push(
        `${step.target}: goes to node "${keyOf(node)}", because "${keyOf(first)}" lacks space or its StorageClass; a pod's local volumes must share a node`,
      );
  }
}

/** The StorageClass completes the sentence in `cause`. */
function reject({ problems }: RestorePlan, { target, storageClass }: UnplacedStep, cause: string): void {
  problems.push(`${target}: ${cause} StorageClass "${keyOf(storageClass)}": use --node or --storage-class`);
}

function describeSize({ sizeBytes }: UnplacedStep): string {
  return formatVolumeSize(volumeSize(sizeBytes, undefined));
}

function isSuitable(view: RestoreView, node: Node, step: UnplacedStep): boolean {
  return isAllowedByClass(node.metadata.labels, step.storageClass) && freeBytes(view, node, step) > -Infinity;
}

/**
 * Returns the space that `added` would leave on the node after the `planned` steps, which is negative if they do not
 * fit. The node checks again, because only it knows the overhead of file systems and which directories share a disk.
 */
function spareBytes(
  view: RestoreView,
  node: Node,
  added: readonly UnplacedStep[],
  planned: readonly RestoreStep[],
): number {
  const usedBytes = new Map<string, number>();
  function use({ storageClass, shouldReplicate, sizeBytes }: UnplacedStep): number {
    const { volumeGroup, directory } = localParametersOf(storageClass, shouldReplicate);
    const pool = JSON.stringify([volumeGroup, directory]);
    usedBytes.set(pool, (usedBytes.get(pool) ?? 0) + sizeBytes);
    return usedBytes.get(pool)!;
  }
  for (const step of planned) if (step.node === node) use(step);
  return Math.min(...added.map((step) => freeBytes(view, node, step) - use(step)));
}

/** Returns -Infinity if the node does not support the step's class. */
function freeBytes({ capacities }: RestoreView, node: Node, step: UnplacedStep): number {
  const [name, className] = [node, step.storageClass].map(keyOf);
  const capacity = capacities.find((each) => each.node === name && each.className === className);
  return (step.shouldReplicate ? capacity?.imageBytes : undefined) ?? capacity?.freeBytes ?? -Infinity;
}

function isSchedulable(node: Node): boolean {
  const { unschedulable, taints = [] } = node.spec;
  return isNodeReady(node) && !unschedulable && taints.every(({ effect }) => effect === "PreferNoSchedule");
}
