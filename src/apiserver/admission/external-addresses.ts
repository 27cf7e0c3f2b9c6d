/**
 * Admission plugins for the external addresses of Services. Nodes send all traffic for such an address and port to the
 * Service, whoever the address belongs to (CVE-2020-8554).
 */
import { resourceAttributes } from "#apiserver/auth/authorizer.ts";
import type { Attributes, Authorizer } from "#apiserver/auth/authorizer.ts";
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { rejection } from "./rejection.ts";

/** Only a user who could make the same request in every namespace, or who was granted the address, may add one. */
export function serviceExternalAddresses(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "ServiceExternalAddresses",
    validate(request) {
      const addresses = isServiceWrite(request) ? claimedAddresses(request) : [];
      return addresses.length === 0 ? undefined : requireAddresses(authorizer, request, addresses);
    },
  };
}

export const denyServiceExternalIPs: AdmissionPlugin = {
  name: "DenyServiceExternalIPs",
  validate(request) {
    if (!isServiceWrite(request)) return;
    if (!externalIPsOf(request.object).isSubsetOf(externalIPsOf(request.old)))
      throw rejection(request, "Use of external IPs is denied by admission control");
  },
};

function isServiceWrite({ resource: { kind }, operation }: AdmissionRequest): boolean {
  return (
    kind.group === "" && kind.plural === "services" && (operation === "CREATE" || operation === "UPDATE")
  );
}

/** A new port claims every external IP again, because another server may use that port of the address. */
function claimedAddresses({ object, old }: AdmissionRequest): string[] {
  const hasNewPort = !portsOf(object).isSubsetOf(portsOf(old));
  const externalIPs = externalIPsOf(object).difference(hasNewPort ? new Set() : externalIPsOf(old));
  return [...externalIPs.union(balancerIPsOf(object).difference(balancerIPsOf(old)))];
}

async function requireAddresses(
  authorizer: Authorizer,
  request: AdmissionRequest,
  addresses: readonly string[],
): Promise<void> {
  const { user, subresource, verb = request.operation.toLowerCase() } = request;
  // Both checks are cluster-wide, so that no Role satisfies them, even with wildcards.
  const may = async (action: string, target: Partial<Attributes>): Promise<boolean> =>
    (await authorizer.authorize(resourceAttributes(user, action, target))).allowed;
  if (await may(verb, { resource: "services", subresource })) return;
  for (const name of addresses)
    if (!(await may("use", { group: "trivet.dev", resource: "externalips", name })))
      throw rejection(
        request,
        `user "${user.name}" may not direct the traffic for ${name} to a Service: request an address with the type LoadBalancer, or ask an administrator for a ClusterRole that allows "use" of externalips.trivet.dev with that name`,
      );
}

function externalIPsOf(service: Service | undefined): Set<string> {
  return new Set(service?.spec?.externalIPs?.map(canonicalAddress));
}

function balancerIPsOf(service: Service | undefined): Set<string> {
  return new Set(
    service?.status?.loadBalancer?.ingress?.flatMap(({ ip }) => (ip ? canonicalAddress(ip) : [])),
  );
}

function portsOf(service: Service | undefined): Set<string> {
  return new Set(service?.spec?.ports?.map(({ port, protocol }) => `${port}/${protocol}`));
}
