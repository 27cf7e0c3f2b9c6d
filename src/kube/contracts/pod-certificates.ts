/**
 * What the signer of the add-on `pod-certificates` and the kubelets agree on. The signer puts these names into a
 * certificate, and a kubelet renews a certificate whose names or CA are outdated.
 */
import type * as resources from "#kube/kinds/resources.ts";

type Pod = Omit<resources.Pod, "status">;
type Service = Omit<resources.Service, "status">;

export const podSignerName = "trivet.dev/pod";
/** The ClusterTrustBundle of the signer. Its first certificate is the CA that currently signs. */
export const podBundleName = "trivet.dev:pod:ca";

/** A node generates a key for each `podCertificate` source that a pod mounts, and an RSA key costs seconds of CPU. */
export const maxCertificatesPerPod = 16;

/** Keeps a certificate small enough for the API and for a TLS handshake. */
const maxServices = 50;
const maxNameLength = 253;

/**
 * Returns the sorted DNS names of the pod's certificate. Each contains the pod's namespace, followed by `.svc`. Shorter
 * forms are ambiguous: `web` is a Service in every namespace, and `example.com` is also an external host.
 */
export function dnsNamesOf(pod: Pod, services: readonly Service[], clusterDomain: string): string[] {
  const { namespace } = pod.metadata;
  const { hostname, subdomain } = pod.spec ?? {};
  // In the cluster domain `svc`, the name A.B.svc.svc belongs to the namespace B.
  const zones = [`svc.${clusterDomain.toLowerCase()}`, ...(namespace === "svc" ? [] : ["svc"])];
  return services
    .filter((service) => leadsTo(service, pod))
    .map(({ metadata }) => metadata.name)
    .sort()
    .slice(0, maxServices)
    .flatMap((name) => (hostname && subdomain === name ? [name, `${hostname}.${name}`] : [name]))
    .flatMap((host) => zones.map((zone) => `${host}.${namespace}.${zone}`))
    .filter((name) => name.length <= maxNameLength)
    .sort();
}

function leadsTo({ metadata: { namespace, name }, spec }: Service, { metadata }: Pod): boolean {
  const selector = Object.entries(spec?.selector ?? {});
  return (
    namespace === metadata.namespace &&
    !(namespace === "default" && name === "kubernetes") &&
    spec?.type !== "ExternalName" &&
    selector.length > 0 &&
    selector.every(([key, value]) => metadata.labels?.[key] === value)
  );
}
