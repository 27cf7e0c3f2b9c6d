/**
 * An internal Gateway is reachable only from pods and nodes. It has its own Service, whose NodePorts the nodes' service
 * proxies close to other clients, and it is never served on a shared port or behind a load balancer.
 */
import { internalAnnotation } from "../names.ts";
import type { Gateway } from "./gateway-api.ts";
import { Problem } from "./view.ts";

/** A mistyped value must not expose the Gateway. */
export function isInternal({ spec }: Gateway): boolean {
  return (spec.infrastructure?.annotations?.[internalAnnotation] ?? "false") !== "false";
}

/** Returns why an internal Gateway cannot be kept inside the cluster, in which case it must not be served. */
export function exposureOf(gateway: Gateway, hasExternalProxy: boolean): Problem | undefined {
  if (!isInternal(gateway)) return undefined;
  if (gateway.spec.addresses?.some(({ value }) => value))
    return new Problem(
      "UnsupportedAddress",
      "an internal Gateway has only a cluster IP: remove spec.addresses",
    );
  if (hasExternalProxy) return new Problem("Invalid", "an internal Gateway requires Trivet's Service proxy");
  return undefined;
}
