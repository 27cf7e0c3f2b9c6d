/** Decides whether a PodCertificateRequest gets a certificate, and what the certificate says. Pure. */
import type { WorkloadCertificate } from "#cluster/pki/signing.ts";
import { dnsNamesOf, podSignerName } from "#kube/contracts/pod-certificates.ts";
import type { Node, Pod, PodCertificateRequest, Service, ServiceAccount } from "#kube/kinds/resources.ts";

/** The current objects with the names that the request mentions, and the Services of its namespace. */
export interface RequestContext {
  pod: Pod | undefined;
  serviceAccount: ServiceAccount | undefined;
  node: Node | undefined;
  services: readonly Service[];
  clusterDomain: string;
}

export type Verdict =
  | { type: "Issued"; certificate: WorkloadCertificate; refreshMs: number }
  | { type: "Denied"; reason: string; message: string };

const maxLifetimeSeconds = 24 * 60 * 60;
/** Tolerates peers whose clocks are behind. The API rejects a start that is five minutes from its own time. */
const backdateMs = 2 * 60 * 1000;

/** No name comes from the request. Admission has checked it too, but not an administrator's, and not recently. */
export function reviewRequest(
  request: PodCertificateRequest,
  context: RequestContext,
  nowMs: number,
): Verdict {
  const { spec, metadata } = request;
  const { pod, serviceAccount, node, services, clusterDomain } = context;
  if (Object.keys(spec.unverifiedUserAnnotations ?? {}).length > 0)
    return denied("InvalidUnverifiedUserAnnotations", `${podSignerName} accepts no userAnnotations`);
  if (pod === undefined || pod.metadata.uid !== spec.podUID || pod.metadata.namespace !== metadata.namespace)
    return denied("PodMismatch", "the pod was deleted or replaced");
  if (!mountsSigner(pod)) return denied("PodMismatch", `the pod has no volume for ${podSignerName}`);
  if (pod.spec?.nodeName !== spec.nodeName || node?.metadata.uid !== spec.nodeUID)
    return denied("NodeMismatch", "the pod is on another node, or the node was deleted or replaced");
  const account = spec.serviceAccountName;
  if (pod.spec.serviceAccountName !== account || serviceAccount?.metadata.uid !== spec.serviceAccountUID)
    return denied(
      "ServiceAccountMismatch",
      "the pod has another ServiceAccount, or the ServiceAccount was deleted or replaced",
    );

  const lifetimeSeconds = Math.min(spec.maxExpirationSeconds ?? Infinity, maxLifetimeSeconds);
  const notBeforeMs = Math.floor((nowMs - backdateMs) / 1000) * 1000;
  return {
    type: "Issued",
    certificate: {
      // Some clients match a host against the common name if there is no DNS name. No host name contains a colon.
      commonName: `system:serviceaccount:${metadata.namespace}:${account}`,
      uri: `spiffe://${clusterDomain.toLowerCase()}/ns/${metadata.namespace}/sa/${account}`,
      dnsNames: dnsNamesOf(pod, services, clusterDomain),
      notBeforeMs,
      notAfterMs: notBeforeMs + lifetimeSeconds * 1000,
    },
    refreshMs: notBeforeMs + Math.floor(lifetimeSeconds / 2) * 1000,
  };
}

export function isPending({ metadata, spec, status }: PodCertificateRequest): boolean {
  return (
    spec.signerName === podSignerName &&
    metadata.deletionTimestamp === undefined &&
    !status?.conditions?.some(({ type }) => ["Issued", "Denied", "Failed"].includes(type))
  );
}

/** A node can create a mirror pod in any namespace, but the API rejects one that has such a volume. */
function mountsSigner({ spec }: Pod): boolean {
  return (spec?.volumes ?? [])
    .flatMap(({ projected }) => projected?.sources ?? [])
    .some(({ podCertificate }) => podCertificate?.signerName === podSignerName);
}

function denied(reason: string, message: string): Verdict {
  return { type: "Denied", reason, message };
}
