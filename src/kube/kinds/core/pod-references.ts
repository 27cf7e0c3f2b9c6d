/** Lists the objects that a pod or PersistentVolume references, which its kubelet therefore needs to read. */
import type { PersistentVolumeSpec, PodSpec, SecretReference, Volume } from "#kube/kinds/types/core-v1.d.ts";
import { isObject } from "#lib/base/json.ts";
import type { KubeObject } from "../object.ts";

export type Reference = readonly [resource: string, name: string];
type Candidate = readonly [resource: string, name: string | undefined];

interface ClaimName {
  resourceClaimName?: string;
}

export function isMirrorPod({ metadata }: KubeObject): boolean {
  return metadata.annotations?.["kubernetes.io/config.mirror"] !== undefined;
}

export function podSpecOf(pod: KubeObject | undefined): Partial<PodSpec> {
  return pod?.["spec"] ?? {};
}

/** All referenced objects are in the pod's namespace. */
export function podReferences(pod: KubeObject): Reference[] {
  return [...candidates(pod)].filter((each): each is Reference => Boolean(each[1]));
}

/** Returns the first API resource that the pod depends on, worded for an admission error. */
export function firstReferencedResource(pod: KubeObject): string | undefined {
  const { resourceClaims = [], volumes = [] } = podSpecOf(pod);
  if (resourceClaims.length > 0) return "resourceclaims";
  for (const { csi, glusterfs, projected } of volumes) {
    if (csi) return "csidrivers (via CSI volumes)";
    if (glusterfs) return "endpoints (via glusterFS volumes)";
    if (projected?.sources?.some((each) => each.serviceAccountToken))
      return "serviceaccounts (via projected volumes)";
    if (projected?.sources?.some((each) => each.clusterTrustBundle)) return "clustertrustbundles";
    if (projected?.sources?.some((each) => each.podCertificate)) return "podcertificates";
  }
  return podReferences(pod)[0]?.[0];
}

export function claimOfVolume(pod: KubeObject, volume: Volume): string | undefined {
  return volume.ephemeral ? `${pod.metadata.name}-${volume.name}` : volume.persistentVolumeClaim?.claimName;
}

/** Returns a PV's Secrets as NAMESPACE/NAME. CSI controller Secrets are excluded, because nodes must not read them. */
export function volumeSecrets(spec: PersistentVolumeSpec): string[] {
  return secretsOfSources(spec).map(
    ({ namespace, name }) => `${namespace || spec.claimRef?.namespace}/${name}`,
  );
}

function* candidates(pod: KubeObject): Generator<Candidate> {
  const spec = podSpecOf(pod);
  yield ["serviceaccounts", spec.serviceAccountName];
  for (const { name } of spec.imagePullSecrets ?? []) yield ["secrets", name];
  for (const container of [spec.containers, spec.initContainers, spec.ephemeralContainers].flat()) {
    for (const { valueFrom } of container?.env ?? []) {
      yield ["secrets", valueFrom?.secretKeyRef?.name];
      yield ["configmaps", valueFrom?.configMapKeyRef?.name];
    }
    for (const { secretRef, configMapRef } of container?.envFrom ?? []) {
      yield ["secrets", secretRef?.name];
      yield ["configmaps", configMapRef?.name];
    }
  }
  for (const volume of spec.volumes ?? []) {
    for (const { name } of secretsOfSources(volume)) yield ["secrets", name];
    yield ["configmaps", volume.configMap?.name];
    yield ["persistentvolumeclaims", claimOfVolume(pod, volume)];
    for (const { secret, configMap } of volume.projected?.sources ?? []) {
      yield ["secrets", secret?.name];
      yield ["configmaps", configMap?.name];
    }
  }
  const status: { resourceClaimStatuses?: ClaimName[]; extendedResourceClaimStatus?: ClaimName } =
    pod["status"] ?? {};
  const declared = spec.resourceClaims as ClaimName[] | undefined;
  for (const claim of [declared, status.resourceClaimStatuses, status.extendedResourceClaimStatus].flat())
    yield ["resourceclaims", claim?.resourceClaimName];
}

/** Collects Secret references by field name, since all volume types use the same few names. */
function secretsOfSources(volume: object): SecretReference[] {
  return Object.values(volume)
    .filter(isObject)
    .flatMap(({ secretName: name, secretNamespace: namespace, ...source }) => [
      name && { name, namespace },
      ...["secretRef", "nodeStageSecretRef", "nodePublishSecretRef", "nodeExpandSecretRef"].map(
        (key) => source[key],
      ),
    ])
    .filter(isObject);
}
