/**
 * HostOwnership: keeps an Ingress, Gateway or route from taking the requests, and therefore the cookies, of another
 * namespace's hostname. An author who could write the same object in the owner's namespace is not restricted.
 */
import type { Authorizer } from "#apiserver/auth/authorizer.ts";
import type { WatchHub } from "#apiserver/registry/cache/watch-hub.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import type { AdmissionPlugin } from "../admission.ts";

const routingResources = /^(networking\.k8s\.io ingresses|gateway\.networking\.k8s\.io \w+)$/;

export function hostOwnership(
  registry: ResourceRegistry,
  hub: WatchHub,
  authorizer: Authorizer,
): AdmissionPlugin {
  return {
    name: "HostOwnership",
    validate(request) {
      const { group, plural } = request.resource.kind;
      if (request.subresource !== "" || !routingResources.test(`${group} ${plural}`)) return undefined;
      return import("./check.ts").then(({ checkHosts }) =>
        checkHosts(request, { registry, hub, authorizer }),
      );
    },
  };
}
