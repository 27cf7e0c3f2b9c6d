/** What the API accepts and this agent can't give. A pod that asks for it waits, rather than run with less isolation. */
import type { Pod } from "../types.ts";

/** Why the pod is not started; undefined when it may be. `procMount: Unmasked` is valid only with a user namespace. */
export function unsupportedFeature({ spec, status }: Pod): string | undefined {
  if (spec.hostUsers === false) return "user namespaces (hostUsers: false) are not implemented";
  if (spec.securityContext?.supplementalGroupsPolicy === "Strict")
    return "supplementalGroupsPolicy: Strict is not implemented";
  if (spec.resourceClaims?.length || status?.extendedResourceClaimStatus)
    return "preparing the devices of resource claims is not implemented";
  return undefined;
}
