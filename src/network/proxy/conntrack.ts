/**
 * Decides which conntrack entries are stale and must be deleted, so that their next packet is evaluated by the rules
 * again. Pure.
 *
 * Conntrack pins a client's source port to the endpoint that was chosen first, even after that endpoint is removed, or
 * to no endpoint if there was none. This also affects a later client that reuses the port.
 */
import type { Address, Flow } from "#network/kernel/flows.ts";
import type { Avoidance } from "#network/liveness/reachability-tracker.ts";
import type { Protocol } from "#network/state/objects.ts";
import { externalAddressesOf } from "./external-addresses.ts";
import type { ServicePort } from "./service-port.ts";

/**
 * Maps "PORT IP,IP,..." to the valid endpoints of the flows to that port at any of these addresses. A NodePort has no
 * addresses. One key for each pair would take quadratic time.
 */
export type Targets = ReadonlyMap<string, ReadonlySet<string>>;

export function targetsOf(ports: readonly ServicePort[], protocol: Protocol): Targets {
  const targets = new Map<string, Set<string>>();
  for (const each of ports) {
    if (each.protocol !== protocol) continue;
    const { port, endpoints, localEndpoints, drainingEndpoints } = each;
    const internal = [...(each.internalLocal ? localEndpoints : endpoints), ...drainingEndpoints];
    targets.set(`${port} ${each.clusterIP}`, new Set(internal.map(key)));
    // Clients inside the cluster can reach any endpoint, even with `externalTrafficPolicy: Local`.
    const external = new Set(
      [...endpoints, ...drainingEndpoints, ...(each.externalLocal ? localEndpoints : [])].map(key),
    );
    const addresses = externalAddressesOf(each);
    if (addresses.length > 0) targets.set(`${port} ${addresses.join()}`, external);
    if (each.nodePort !== undefined) targets.set(`${each.nodePort} `, external);
  }
  return targets;
}

/**
 * Returns the addresses that may now have stale flows: those that were added or removed, lost an endpoint, or got their
 * first.
 */
export function changedTargets(before: Targets, after: Targets): Targets {
  const changed = new Map<string, ReadonlySet<string>>();
  for (const address of before.keys()) if (!after.has(address)) changed.set(address, new Set());
  for (const [address, current] of after) {
    const old = before.get(address);
    if (
      old === undefined ||
      (old.size === 0 ? current.size > 0 : [...old].some((each) => !current.has(each)))
    )
      changed.set(address, current);
  }
  return changed;
}

/** `nodeIPs` are the addresses that serve NodePorts. Flows to the same port of another host are ignored. */
export function staleFlowTest(targets: Targets, nodeIPs: ReadonlySet<string>): (flow: Flow) => boolean {
  const byList = new Map<string, Map<number, ReadonlySet<string>>>();
  for (const [name, allowed] of targets) {
    const [port, list = ""] = name.split(" ");
    byList.getOrInsertComputed(list, () => new Map()).set(Number(port), allowed);
  }
  const byAddress = new Map<string, Map<number, ReadonlySet<string>>[]>();
  for (const [list, ports] of byList)
    for (const ip of list.split(",")) byAddress.getOrInsert(ip, []).push(ports);
  const find = (ip: string, port: number) =>
    byAddress.get(ip)?.flatMap((ports) => ports.get(port) ?? []) ?? [];
  return ({ destination: { ip, port }, target }) => {
    // After a change of a Service's addresses, one that remains is in the old list and in the new one.
    const own = find(ip, port);
    const candidates = own.length === 0 && nodeIPs.has(ip) ? find("", port) : own;
    return candidates.length > 0 && !candidates.some((allowed) => allowed.has(key(target)));
  };
}

/**
 * Returns true if a stale connection will not finish normally. A connection to a gracefully terminating pod is left to
 * finish. An unanswered attempt would blackhole its source port for two minutes. `avoidance` matches the addresses on
 * unreachable nodes.
 */
export function isAbandoned({ isAnswered, target }: Flow, avoidance: Avoidance): boolean {
  return !isAnswered || (avoidance.dropsConnections && avoidance.covers(target.ip));
}

function key({ ip, port }: Address): string {
  return `${ip}:${port}`;
}
