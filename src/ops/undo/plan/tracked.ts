/**
 * Decides which objects have a history for `trivet undelete` and `trivet rollback`. Objects that report current state
 * or that a controller recreates have none.
 */
import { servingBundlePrefix } from "#kube/contracts/serving-trust-bundle.ts";
import { podBundleName } from "#kube/contracts/pod-certificates.ts";
import { publishedDigestAnnotation } from "#kube/contracts/settings.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { isControlled, typeOf } from "./identity.ts";

const untrackedKinds = new Set([
  "Event",
  "Event.events.k8s.io",
  "Lease.coordination.k8s.io",
  "Node",
  "CSINode.storage.k8s.io",
  "CSIStorageCapacity.storage.k8s.io",
  "ReplicatedVolume.storage.trivet.dev",
  "VolumeAttachment.storage.k8s.io",
  "CertificateSigningRequest.certificates.k8s.io",
  "PodCertificateRequest.certificates.k8s.io",
]);

export function isTrackedKind(type: string): boolean {
  return !untrackedKinds.has(type);
}

export function isTracked(object: KubeObject): boolean {
  return (
    isTrackedName(object) &&
    !isDerived(typeOf(object), (text) => JSON.stringify(object.metadata).includes(text))
  );
}

/** Like `isTracked`, but uses only the kind, namespace and name. */
export function isTrackedName(object: KubeObject): boolean {
  const type = typeOf(object);
  const { namespace, name } = object.metadata;
  if (type === "ConfigMap" && name === "kube-root-ca.crt") return false;
  if (type === "ClusterTrustBundle.certificates.k8s.io" && name?.startsWith(servingBundlePrefix))
    return false;
  if (type === "ConfigMap" && namespace === "kube-system" && name === "extension-apiserver-authentication")
    return false;
  if (namespace === "default" && name === "kubernetes" && /^(Service$|Endpoint)/.test(type)) return false;
  if (name === "kubernetes" && type === "ServiceCIDR.networking.k8s.io") return false;
  if (name === podBundleName && type === "ClusterTrustBundle.certificates.k8s.io") return false;
  return isTrackedKind(type);
}

/**
 * Reports whether a controller generates the object. `has` searches the object's JSON for a substring. Quotes inside
 * strings are escaped, so a string value cannot produce a false match.
 */
export function isDerived(type: string, has: (text: string) => boolean): boolean {
  // Endpoints without addresses and labels have no managed fields, and therefore no manager.
  if (type === "Endpoints") return has('"manager":"kube-controller-manager"') || !has('"manager":');
  if (type === "ConfigMap") return has(`"${publishedDigestAnnotation}":`);
  if (type === "IPAddress.networking.k8s.io") return has('"ipallocator.k8s.io"');
  return (type === "Pod" || type === "EndpointSlice.discovery.k8s.io") && has('"controller":true');
}

/**
 * Reports whether the object is selected only by name, never by a selector or `--all`. That applies to controlled
 * objects, Trivet's own records and bootstrap tokens.
 */
export function requiresExplicitName(object: KubeObject): boolean {
  const { namespace, name = "" } = object.metadata;
  return isControlled(object) || (namespace === "kube-system" && /^(trivet|bootstrap-token)-/.test(name));
}
