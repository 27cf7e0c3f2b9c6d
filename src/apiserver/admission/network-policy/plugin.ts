/** NetworkPolicyWarnings: tells the author of a policy about rules that miss a component on the hosts. */
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import type { AdmissionPlugin } from "../admission.ts";
import type { ClusterNetwork } from "./cluster-view.ts";

export function networkPolicyWarnings(
  registry: () => ResourceRegistry,
  network: ClusterNetwork,
): AdmissionPlugin {
  return {
    name: "NetworkPolicyWarnings",
    validate({ resource: { kind }, subresource, object, warnings }) {
      if (object === undefined || subresource !== "") return undefined;
      return loadCheck(kind.group, kind.plural)?.then((policyWarnings) => {
        warnings.push(...policyWarnings(object, registry(), network));
      });
    },
  };
}

function loadCheck(group: string, plural: string) {
  if (!plural.endsWith("networkpolicies")) return undefined;
  if (group === "networking.k8s.io")
    return import("./warnings.ts").then(({ policyWarnings }) => policyWarnings);
  if (group === "cilium.io")
    return import("./cilium-warnings.ts").then(({ ciliumWarnings }) => ciliumWarnings);
  return undefined;
}
