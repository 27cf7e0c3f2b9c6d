/**
 * Computes the quota usage of a ResourceClaim: the maximum number of devices that it could be allocated, per
 * DeviceClass and per extended resource name.
 */
import type { Pod } from "#kube/kinds/types/core-v1.d.ts";
import type { DeviceClass } from "#kube/kinds/types/resource-v1.d.ts";
import type { Quantities } from "../core/pod-requests.ts";
import { isExtendedResource } from "../core/resource-names.ts";
import type { KubeObject, OwnerReference } from "../object.ts";
import { parseQuantity, quantityValue } from "../quantity.ts";
import { maxDevicesPerClaim, requestAlternatives } from "./claim-spec.ts";
import { classResourcePrefix, extendedClaimAnnotation, owningPod } from "./claim-consumers.ts";
import type { ResourceClaim } from "./types.ts";

/** Looks up the other objects that a claim's usage depends on. */
export interface QuotaLookup {
  deviceClass(name: string): KubeObject | undefined;
  pod(namespace: string, name: string): KubeObject | undefined;
  claims(namespace: string): KubeObject[];
  nowMs: number;
}

const claimCount = "count/resourceclaims.resource.k8s.io";
const deviceClassSuffix = ".deviceclass.resource.k8s.io/devices";

/** Returns true if DRA devices can back this container resource. */
export function isDeviceResource(name: string): boolean {
  return name.startsWith(classResourcePrefix) || isExtendedResource(name);
}

export function isClaimQuotaResource(name: string): boolean {
  const isRequest = name.startsWith("requests.") && isDeviceResource(name.slice("requests.".length));
  return isRequest || name === claimCount || name.endsWith(deviceClassSuffix);
}

/** `podUsage` returns what a pod is charged, which its extended resource claim is not charged again. */
export function claimUsage(
  claim: ResourceClaim,
  lookup: QuotaLookup,
  podUsage: (pod: KubeObject) => Quantities,
): Quantities {
  const counts = new Map([[claimCount, 1]]);
  const add = (name: string, count: number) => counts.set(name, Math.max(0, (counts.get(name) ?? 0) + count));
  for (const request of claim.spec.devices.requests ?? [])
    for (const [className, alternatives] of Map.groupBy(
      requestAlternatives(request),
      (each) => each.deviceClassName,
    )) {
      const maxCount = Math.max(...alternatives.map(({ count = maxDevicesPerClaim }) => Number(count)));
      const resource = (lookup.deviceClass(className) as DeviceClass | undefined)?.spec.extendedResourceName;
      add(`${className}${deviceClassSuffix}`, maxCount);
      add(`requests.${classResourcePrefix}${className}`, maxCount);
      if (resource !== undefined) add(`requests.${resource}`, maxCount);
    }
  const pod = payingPod(claim, lookup);
  for (const [name, amount] of pod ? podUsage(pod) : [])
    if (counts.has(name)) add(name, -quantityValue(amount));
  return new Map(counts.entries().map(([name, count]) => [name, parseQuantity(count)]));
}

/**
 * Returns the pod whose extended resource claim this is. Users can write such claims too, so a pod pays for only one:
 * the claim in its status, or else its oldest. A claim that is not stored yet is the newest.
 */
function payingPod(claim: ResourceClaim, lookup: QuotaLookup): KubeObject | undefined {
  const { namespace = "", name } = claim.metadata;
  const owner = extendedClaimOwner(claim);
  const pod = owner && lookup.pod(namespace, owner.name);
  if (pod === undefined || pod.metadata.uid !== owner?.uid) return undefined;
  const ageOrder = ({ metadata }: KubeObject) => `${metadata.creationTimestamp} ${metadata.name}`;
  const paidName =
    (pod as Pod).status?.extendedResourceClaimStatus?.resourceClaimName ??
    lookup
      .claims(namespace)
      .filter((each) => extendedClaimOwner(each)?.uid === pod.metadata.uid)
      .sort((a, b) => (ageOrder(a) < ageOrder(b) ? -1 : 1))[0]?.metadata.name;
  return (paidName ?? name) === name ? pod : undefined;
}

function extendedClaimOwner(claim: KubeObject): OwnerReference | undefined {
  return claim.metadata.annotations?.[extendedClaimAnnotation] === "true" ? owningPod(claim) : undefined;
}
