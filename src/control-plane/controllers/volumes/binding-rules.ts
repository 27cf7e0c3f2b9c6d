/**
 * Decides what becomes of a PVC or a PV. A binding is two pointers, the PV's `claimRef` and the PVC's `volumeName`, which
 * users, provisioners and the scheduler may also set. Every combination of the two therefore has a verdict.
 */
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import { commandToProvide } from "#kube/contracts/compatibility-classes.ts";
import { defaultStorageClass, specifiesStorageClass, storageClassOf } from "#kube/kinds/default-class.ts";
import { compareQuantities } from "#kube/kinds/quantity.ts";
import { persistentVolumes, pods, storageClasses } from "#kube/kinds/resources.ts";
import type { PersistentVolume, PersistentVolumeClaim } from "#kube/kinds/resources.ts";
import { effectiveClass } from "#kube/kinds/storage/provisioning.ts";
import type { View } from "../controller.ts";
import { claimsOfPod, isPodFinished } from "../pod.ts";
import { provisionedBy } from "./volume-reclaim.ts";

export const bindCompleted = "pv.kubernetes.io/bind-completed";

type Notice = [eventType: "Normal" | "Warning", reason: string, message: string];

export type ClaimVerdict =
  | { type: "bind"; volume: PersistentVolume }
  | { type: "unbound"; phase: "Pending" | "Lost"; notice?: Notice }
  | { type: "setClass"; storageClassName: string }
  | { type: "provision"; provisioner: string };

export function judgeClaim(view: View, claim: PersistentVolumeClaim): ClaimVerdict {
  const { volumeName } = claim.spec;
  const volume = volumeName ? view.get(persistentVolumes, undefined, volumeName) : undefined;
  const holder = volume?.spec.claimRef;
  if (wasBound(claim)) {
    if (volume === undefined) {
      const what = volumeName ? "its" : "reference to";
      return lost("ClaimLost", `Bound claim has lost ${what} PersistentVolume. Data on the volume is lost!`);
    }
    if (holder === undefined || holder.uid === claim.metadata.uid) return { type: "bind", volume };
    return lost("ClaimMisbound", "Two claims are bound to the same volume, this one is bound incorrectly");
  }
  if (!volumeName) return judgeOpenRequest(view, claim);
  if (volume === undefined) return { type: "unbound", phase: "Pending" };
  if (isReserved(volume, claim)) return { type: "bind", volume };
  if (holder !== undefined)
    return pending("Warning", "FailedBinding", `volume "${volumeName}" already bound to a different claim.`);
  const mismatch = firstMismatch(volume, claim);
  if (mismatch === undefined) return { type: "bind", volume };
  return pending("Warning", "VolumeMismatch", `Cannot bind to requested volume "${volumeName}": ${mismatch}`);
}

/** Judges a PVC that names no PV. */
function judgeOpenRequest(view: View, claim: PersistentVolumeClaim): ClaimVerdict {
  const className = storageClassOf(claim);
  const storageClass = effectiveClass(view.get(storageClasses, undefined, className));
  // Only the scheduler knows which of the free PVs a pod can reach. It reserves one, or selects a node to provision on.
  const isDelayed = storageClass?.volumeBindingMode === "WaitForFirstConsumer";
  const volume = bestVolume(view.list(persistentVolumes), claim, !isDelayed);
  if (volume !== undefined) return { type: "bind", volume };
  const storageClassName = specifiesStorageClass(claim)
    ? undefined
    : defaultStorageClass(view.list(storageClasses));
  if (storageClassName !== undefined) return { type: "setClass", storageClassName };
  if (isDelayed && claim.metadata.annotations?.["volume.kubernetes.io/selected-node"] === undefined)
    return awaitConsumer(view, claim);
  if (className === "")
    return pending(
      "Normal",
      "FailedBinding",
      "no persistent volumes available for this claim and no storage class is set",
    );
  if (storageClass === undefined) {
    const command = commandToProvide("StorageClass", className);
    const advice = command === undefined ? "" : `; to provide it, run "${command}"`;
    return pending(
      "Warning",
      "ProvisioningFailed",
      `storageclass.storage.k8s.io "${className}" not found${advice}`,
    );
  }
  const { provisioner } = storageClass;
  return provisioner.startsWith("kubernetes.io/")
    ? pending("Warning", "ProvisioningFailed", `no volume plugin matched name: ${provisioner}`)
    : { type: "provision", provisioner };
}

function awaitConsumer(view: View, { metadata }: PersistentVolumeClaim): ClaimVerdict {
  const names = view
    .list(pods, metadata.namespace)
    .filter(
      (pod) => !pod.spec.nodeName && !isPodFinished(pod) && [...claimsOfPod(pod)].includes(metadata.name),
    )
    .map((pod) => pod.metadata.name);
  if (names.length === 0)
    return pending(
      "Normal",
      "WaitForFirstConsumer",
      "waiting for first consumer to be created before binding",
    );
  const noun = names.length === 1 ? "pod" : "pods";
  return pending("Normal", "WaitForPodScheduled", `waiting for ${noun} ${names.join(",")} to be scheduled`);
}

/** Prefers the fewest access modes, so that versatile PVs remain, then a reserved PV, and then the smallest. */
function bestVolume(
  volumes: readonly PersistentVolume[],
  claim: PersistentVolumeClaim,
  mayTakeFree: boolean,
): PersistentVolume | undefined {
  const { selector = {} } = claim.spec;
  const isFree = ({ metadata, spec, status }: PersistentVolume): boolean =>
    spec.claimRef === undefined &&
    status.phase === "Available" &&
    matchesLabelSelector(selector, metadata.labels);
  const modes = ({ spec }: PersistentVolume): number => new Set(spec.accessModes).size;
  const compare = (a: PersistentVolume, b: PersistentVolume): number =>
    modes(a) - modes(b) ||
    Number(isReserved(b, claim)) - Number(isReserved(a, claim)) ||
    compareQuantities(sizeOf(a), sizeOf(b));
  let best: PersistentVolume | undefined;
  for (const volume of volumes) {
    const isOffered = isReserved(volume, claim) || (mayTakeFree && isFree(volume));
    if (
      isOffered &&
      firstMismatch(volume, claim) === undefined &&
      (best === undefined || compare(volume, best) < 0)
    )
      best = volume;
  }
  return best;
}

/** A PV that is reserved for the PVC may have any class. */
function firstMismatch(volume: PersistentVolume, claim: PersistentVolumeClaim): string | undefined {
  const [offer, request] = [volume.spec, claim.spec];
  if (volume.metadata.deletionTimestamp !== undefined)
    return `the volume is marked for deletion "${volume.metadata.name}"`;
  if (compareQuantities(sizeOf(volume), request.resources?.requests?.["storage"] ?? "0") < 0)
    return "requested PV is too small";
  if (storageClassOf(volume) !== storageClassOf(claim) && !isReserved(volume, claim))
    return "storageClassName does not match";
  if ((offer.volumeAttributesClassName ?? "") !== (request.volumeAttributesClassName ?? ""))
    return "volumeAttributesClassName does not match";
  if (!haveSameMode(volume, claim)) return "incompatible volumeMode";
  if (request.accessModes?.some((mode) => !offer.accessModes?.includes(mode)))
    return "incompatible accessMode";
  return undefined;
}

export type VolumeVerdict = "available" | "bound" | "awaitClaim" | "wrongMode" | "detach" | "reclaim";

/** `claim` is the PVC that has the name in the PV's claimRef, if there is one. */
export function judgeVolume(
  volume: PersistentVolume,
  claim: PersistentVolumeClaim | undefined,
): VolumeVerdict {
  const { claimRef, persistentVolumeReclaimPolicy } = volume.spec;
  if (!claimRef?.uid) return "available";
  if (claim?.metadata.uid !== claimRef.uid) return "reclaim";
  if (!claim.spec.volumeName) return haveSameMode(volume, claim) ? "awaitClaim" : "wrongMode";
  if (claim.spec.volumeName === volume.metadata.name) return "bound";
  // The PVC took another PV. A PV that was provisioned for it has never been used.
  const isDisposable =
    persistentVolumeReclaimPolicy === "Delete" && volume.metadata.annotations?.[provisionedBy] !== undefined;
  return isDisposable ? "reclaim" : "detach";
}

export function wasBound({ metadata }: PersistentVolumeClaim): boolean {
  return metadata.annotations?.[bindCompleted] !== undefined;
}

export function sizeOf({ spec }: PersistentVolume): string {
  return spec.capacity?.["storage"] ?? "0";
}

function isReserved({ spec: { claimRef } }: PersistentVolume, { metadata }: PersistentVolumeClaim): boolean {
  return (
    claimRef?.name === metadata.name &&
    claimRef.namespace === metadata.namespace &&
    (!claimRef.uid || claimRef.uid === metadata.uid)
  );
}

function haveSameMode(volume: PersistentVolume, claim: PersistentVolumeClaim): boolean {
  return (volume.spec.volumeMode ?? "Filesystem") === (claim.spec.volumeMode ?? "Filesystem");
}

function pending(...notice: Notice): ClaimVerdict {
  return { type: "unbound", phase: "Pending", notice };
}

function lost(reason: string, message: string): ClaimVerdict {
  return { type: "unbound", phase: "Lost", notice: ["Warning", reason, message] };
}
