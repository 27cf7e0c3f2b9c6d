/** Starts the frontend of cluster DNS. Running pods need it, so it is the first component to start and the last to stop. */
import { nthAddressInCidr } from "#kube/kinds/ip-families.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { DnsFrontend } from "#network/dns/frontend.ts";
import type { NodeContext } from "./context.ts";

/** The index of the DNS Service's address in the Service CIDR. */
const dnsServiceIndex = 10;

export function startDnsFrontend({
  identity: { address, settings },
  lifecycle,
  logger,
}: NodeContext): DnsFrontend {
  const frontend = new DnsFrontend({
    dnsServiceIP: nthAddressInCidr(settings.serviceCidr, dnsServiceIndex),
    nodeIP: address,
    hasExternalCni: settings.cni === "none",
    hasExternalProxy: settings.serviceProxy === "none",
    clock: systemClock,
    logger,
  });
  return lifecycle.add("DNS frontend", frontend);
}
