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
    validate({ resource: { kind }, object, warnings }) {
      if (object === undefined || kind.group !== "networking.k8s.io" || kind.plural !== "networkpolicies")
        return undefined;
      return import("./warnings.ts").then(({ policyWarnings }) => {
        warnings.push(...policyWarnings(object, registry(), network));
      });
    },
  };
}
