/** Manages the finalizers that keep PVCs, PVs and VolumeAttributesClasses from being deleted while they are in use. */
import { keyOf, list, on, patch, requeueAfter, self, splitKey } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { attributesClassesOf } from "#kube/kinds/core/persistent-volume-claim-spec.ts";
import {
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  volumeAttributesClasses,
} from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { claimKeysOfPod, claimsOfPod } from "../pod.ts";
import { hasEnded, reportUsage } from "./claim-usage.ts";

const claimFinalizer = "kubernetes.io/pvc-protection";
const volumeFinalizer = "kubernetes.io/pv-protection";
const attributesClassFinalizer = "kubernetes.io/vac-protection";
const cacheLagRetryMs = 1000;

export const claimProtectionController: Controller = {
  name: "pvc-protection-controller",
  triggers: [on(persistentVolumeClaims, self), on(pods, claimKeysOfPod, mayChangeUsage)],
  writes: [persistentVolumeClaims],
  *plan(view, key, nowMs) {
    const { namespace, name } = splitKey(key);
    const claim = view.get(persistentVolumeClaims, namespace, name);
    if (claim === undefined) return;
    const inUse = (): boolean => view.byIndex(pods, "claims", key).some((pod) => usesClaim(pod, name));
    const { deletionTimestamp, finalizers = [] } = claim.metadata;
    if (deletionTimestamp !== undefined && finalizers.includes(claimFinalizer) && !inUse()) {
      // The pod cache may lag behind the PVC cache, and releasing the PVC may delete its data.
      const live = yield* list(pods, namespace);
      if (live.some((pod) => usesClaim(pod, name))) return yield* requeueAfter(cacheLagRetryMs);
    }
    yield* syncFinalizer(persistentVolumeClaims, claim, claimFinalizer, inUse);
    // The report comes last, so that its failure cannot delay the finalizer.
    const current = view.get(persistentVolumeClaims, namespace, name);
    if (current !== undefined) yield* reportUsage(view, current, nowMs);
  },
};

export const volumeProtectionController: Controller = {
  name: "pv-protection-controller",
  triggers: [on(persistentVolumes, self)],
  writes: [persistentVolumes],
  *plan(view: View, key: string) {
    const volume = view.get(persistentVolumes, undefined, key);
    if (volume === undefined) return;
    const inUse = (): boolean => volume.status.phase === "Bound";
    yield* syncFinalizer(persistentVolumes, volume, volumeFinalizer, inUse);
  },
};

export const attributesClassProtectionController: Controller = {
  name: "volumeattributesclass-protection-controller",
  triggers: [
    on(volumeAttributesClasses, self),
    on(persistentVolumeClaims, terminatingClasses),
    on(persistentVolumes, terminatingClasses),
  ],
  writes: [volumeAttributesClasses],
  *plan(view, name) {
    const attributesClass = view.get(volumeAttributesClasses, undefined, name);
    if (attributesClass === undefined) return;
    const inUse = (): boolean =>
      view.list(persistentVolumes).some(({ spec }) => spec.volumeAttributesClassName === name) ||
      view.list(persistentVolumeClaims).some((claim) => attributesClassesOf(claim).includes(name));
    yield* syncFinalizer(volumeAttributesClasses, attributesClass, attributesClassFinalizer, inUse);
  },
};

function usesClaim(pod: Pod, claimName: string): boolean {
  // An unscheduled pod will not be scheduled while its PVC is terminating.
  if (!pod.spec.nodeName) return false;
  if (!isShutDown(pod)) return [...claimsOfPod(pod)].includes(claimName);
  // Ignore ephemeral PVCs, because a pod in foreground deletion waits for them to be deleted.
  return (pod.spec.volumes ?? []).some((each) => each.persistentVolumeClaim?.claimName === claimName);
}

function mayChangeUsage(pod: Pod | undefined, old: Pod | undefined): boolean {
  if (pod === undefined || old === undefined) return true;
  return isShutDown(pod) !== isShutDown(old) || hasEnded(pod) !== hasEnded(old);
}

/** Returns true if the kubelet or a force deletion has removed the pod, so that only finalizers keep it. */
function isShutDown(pod: Pod): boolean {
  return pod.metadata.deletionGracePeriodSeconds === 0;
}

function terminatingClasses(_user: KubeObject, view: View): string[] {
  return view
    .list(volumeAttributesClasses)
    .filter(({ metadata }) => metadata.deletionTimestamp !== undefined)
    .map(keyOf);
}

function* syncFinalizer(
  resource: Resource,
  object: KubeObject,
  finalizer: string,
  inUse: () => boolean,
): Plan {
  const { uid, resourceVersion, deletionTimestamp } = object.metadata;
  const finalizers = object.metadata.finalizers ?? [];
  const hasFinalizer = finalizers.includes(finalizer);
  if (deletionTimestamp === undefined ? hasFinalizer : !hasFinalizer || inUse()) return;
  const next = hasFinalizer ? finalizers.filter((each) => each !== finalizer) : [...finalizers, finalizer];
  yield* patch(resource, object, "merge", { metadata: { uid, resourceVersion, finalizers: next } });
}
