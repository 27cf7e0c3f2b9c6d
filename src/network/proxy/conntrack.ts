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
import type { Pool, Target } from "./endpoint-groups.ts";
import { externalAddressesOf } from "./external-addresses.ts";
import type { ServicePort } from "./service-port.ts";

/**
 * Maps "PORT IP,IP,..." to the valid endpoints of the flows to that port at any of these addresses. A NodePort has no
 * addresses. One key for each pair would take quadratic time.
 */
export type Targets = ReadonlyMap<string, readonly Target[]>;

/** A port with more targets counts as changed, because comparing them would take quadratic time. */
const comparedTargetsMax = 16;
const addressSets = new WeakMap<Pool, ReadonlySet<string>>();

export function targetsOf(ports: readonly ServicePort[], protocol: Protocol): Targets {
  const targets = new Map<string, Target[]>();
  for (const each of ports) {
    if (each.protocol !== protocol) continue;
    const { port, endpoints, localEndpoints, drainingEndpoints } = each;
    const internal = [...(each.internalLocal ? localEndpoints : endpoints), ...drainingEndpoints];
    targets.set(`${port} ${each.clusterIP}`, internal);
    // Clients inside the cluster can reach any endpoint, even with `externalTrafficPolicy: Local`.
    const external = [...endpoints, ...drainingEndpoints, ...(each.externalLocal ? localEndpoints : [])];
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
  const changed = new Map<string, readonly Target[]>();
  const losesEndpoint = lossTest();
  for (const address of before.keys()) if (!after.has(address)) changed.set(address, []);
  for (const [address, current] of after) {
    const old = before.get(address);
    if (old === undefined || (old.length === 0 ? current.length > 0 : losesEndpoint(old, current)))
      changed.set(address, current);
  }
  return changed;
}

/** `nodeIPs` are the addresses that serve NodePorts. Flows to the same port of another host are ignored. */
export function staleFlowTest(targets: Targets, nodeIPs: ReadonlySet<string>): (flow: Flow) => boolean {
  const byList = new Map<string, Map<number, readonly Target[]>>();
  for (const [name, allowed] of targets) {
    const [port, list = ""] = name.split(" ");
    byList.getOrInsertComputed(list, () => new Map()).set(Number(port), allowed);
  }
  const byAddress = new Map<string, Map<number, readonly Target[]>[]>();
  for (const [list, ports] of byList)
    for (const ip of list.split(",")) byAddress.getOrInsert(ip, []).push(ports);
  const find = (ip: string, port: number) =>
    (byAddress.get(ip) ?? []).map((ports) => ports.get(port)).filter((each) => each !== undefined);
  return ({ destination: { ip, port }, target }) => {
    // After a change of a Service's addresses, one that remains is in the old list and in the new one.
    const own = find(ip, port);
    const candidates = own.length === 0 && nodeIPs.has(ip) ? find("", port) : own;
    return candidates.length > 0 && !candidates.some((allowed) => includes(allowed, target));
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

/** The returned function compares two pools only once, however many ports have them. */
function lossTest(): (before: readonly Target[], after: readonly Target[]) => boolean {
  type Addresses = readonly string[];
  const differences = new Map<Addresses, Map<Pool, Addresses>>();
  const subtract = (ips: Addresses, { pool }: Target): Addresses =>
    differences
      .getOrInsertComputed(ips, () => new Map())
      .getOrInsertComputed(pool, () => ips.filter((ip) => !addressSetOf(pool).has(ip)));
  return (before, after) =>
    after.length > comparedTargetsMax ||
    before.some(
      ({ pool, port }) => after.filter((each) => each.port === port).reduce(subtract, pool.ips).length > 0,
    );
}

function includes(targets: readonly Target[], address: Address): boolean {
  return targets.some(({ pool, port }) => port === address.port && addressSetOf(pool).has(address.ip));
}

function addressSetOf(pool: Pool): ReadonlySet<string> {
  return addressSets.getOrInsertComputed(pool, () => new Set(pool.ips));
}
