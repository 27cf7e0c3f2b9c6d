/**
 * Gateways share the ingress proxies on the nodes' IP addresses. This file decides which Gateway comes first if
 * listeners overlap, and selects the ports that fit within the proxies' limit. A claim records that a namespace (the
 * holder) uses a hostname and port (the subject). The earliest claim wins.
 */
import { httpPort, httpsPort } from "../names.ts";
import { entryBytes, fairShare, sumOf } from "./budgets.ts";
import { portsMax } from "./draft.ts";
import type { Draft } from "./draft.ts";
import type { Gateway, Listener } from "./gateway-api.ts";
import { dedicatedServiceOf } from "./dedicated-address.ts";
import { anyHostname, coveringHostnames } from "./patterns.ts";
import { namespaceOf } from "./view.ts";
import type { Problem, View } from "./view.ts";

/** Appended to a holder's namespace if its listener covers only some of a wildcard's hostnames. */
const partialSuffix = "+";

/**
 * Counts Gateways against the routing table's size limits, and returns those that exceed them. A listener makes a claim
 * for each label of its hostname.
 */
export function chargeGateways({ budgets }: Draft, gateways: Gateway[]): Map<Gateway, Problem> {
  return new Map(
    gateways.flatMap((gateway) => {
      const labels = sumOf(
        gateway.spec.listeners,
        ({ hostname = anyHostname }) => hostname.split(".").length,
      );
      const overBudget = budgets.charge(gateway, labels * entryBytes);
      return overBudget ? [[gateway, overBudget]] : [];
    }),
  );
}

/**
 * Claims the listeners' hostnames. Gateways stay ordered by age, but those with a listener that overlaps an earlier
 * listener of another namespace come last. Otherwise an edit of an old Gateway would displace a newer one.
 */
export function claimListeners({ owners }: Draft, gateways: Gateway[]): Gateway[] {
  for (const gateway of gateways)
    for (const listener of gateway.spec.listeners) {
      owners.claim(listener.hostname ?? anyHostname, gateway);
      for (const { subject, holder } of claimsOf(gateway, listener))
        owners.claim(subject, gateway, { holder });
    }
  const overlapsEarlierClaim = (gateway: Gateway): boolean =>
    gateway.spec.listeners
      .flatMap((listener) => claimsOf(gateway, listener))
      .some(({ subject, holder }) => {
        const holders = owners.holdersOf(subject);
        return holders
          .slice(0, holders.indexOf(holder))
          .filter((other) => !(other.endsWith(partialSuffix) && holder.endsWith(partialSuffix)))
          .some((other) => other.replace(partialSuffix, "") !== namespaceOf(gateway));
      });
  const overlapping = new Set(gateways.filter(overlapsEarlierClaim));
  return [...gateways.filter((each) => !overlapping.has(each)), ...overlapping];
}

/** Returns the ports that may be opened, out of the listener ports and the NodePorts of the Gateways' Services. */
export function grantPorts(view: View, gateways: Gateway[]): Set<number> {
  const standard = [httpPort, httpsPort];
  const demands = gateways.flatMap((gateway) => {
    const nodePorts = (dedicatedServiceOf(view, gateway)?.spec?.ports ?? []).flatMap(
      ({ nodePort }) => nodePort ?? [],
    );
    return [...nodePorts, ...gateway.spec.listeners.map(({ port }) => port)]
      .filter((port) => !standard.includes(port))
      .map((key) => ({ key, namespace: namespaceOf(gateway), cost: 1 }));
  });
  return new Set([...standard, ...fairShare(demands, portsMax - standard.length)]);
}

function claimsOf(
  gateway: Gateway,
  { port, hostname = anyHostname }: Listener,
): { subject: string; holder: string }[] {
  return coveringHostnames(hostname).map((each) => ({
    subject: `${each}/${port}`,
    holder: namespaceOf(gateway) + (each === hostname ? "" : partialSuffix),
  }));
}
