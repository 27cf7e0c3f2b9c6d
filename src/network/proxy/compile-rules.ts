/**
 * Compiles a Service's ports into its part of the nftables table. Pure. One verdict map lookup sends a new connection
 * to the chain that picks its endpoint, so the cost per packet does not grow with the number of Services.
 *
 * The cost of an update does not grow either. `nft` reads all chains and sets before it writes, but not their elements,
 * so a typical Service consists only of elements. Its address maps to the chain `one-of/N`, which all Services with N
 * endpoints share. That chain picks a random number, and the map `endpoints/NUMBER` has the endpoint. Only Services
 * that need more get their own chains (see compile-endpoints.ts).
 */
import { cidrContains, parseCidr, parseIp } from "#kube/kinds/ip.ts";
import { EndpointCompiler } from "./compile-endpoints.ts";
import { emptyLookup, fromPodDevices, overflowChains, serviceTable, setMark } from "./compile-hooks.ts";
import type { Lookup, ProxyNode } from "./compile-hooks.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { emptyRuleset } from "#network/nftables/ruleset.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import { externalAddressesOf, hasExternalAddress } from "./external-addresses.ts";
import type { ServicePort } from "./service-port.ts";

/** More combinations of addresses and ports than this are not listed one by one. */
const listedPairsMax = 1000;

/** Returns the chains and elements that the ports add to the table of compile-hooks.ts. */
export function compilePorts(ports: readonly ServicePort[], node: ProxyNode): Ruleset {
  const ruleset = emptyRuleset(serviceTable(node.family));
  const guards = new Map<string, string>();
  const chains = new EndpointCompiler(ruleset, node.family);
  for (const group of Map.groupBy(ports, (port) => externalAddressesOf(port).join()).values()) {
    const contexts = group.map((port) => ({ ruleset, port, node, chains }));
    const verdicts = contexts.map((context) => {
      compileClusterIP(context);
      const external = compileExternal(context);
      compileSourceRanges(context, guards);
      return external;
    });
    for (const map of ["service-ips", "refused-ips"] as const)
      routeAddresses(
        map,
        contexts.flatMap((context, index) => {
          const verdict = verdicts[index]![map];
          return verdict === undefined ? [] : { ...context, verdict };
        }),
      );
  }
  const targets = ports.flatMap(({ endpoints, localEndpoints }) => [...endpoints, ...localEndpoints]);
  for (const { localIPs } of new Set(targets.map(({ pool }) => pool)))
    for (const ip of localIPs) put({ ruleset, node }, "hairpins", `${ip} . ${ip}`, "");
  return ruleset;
}

interface PortContext {
  ruleset: Ruleset;
  port: ServicePort;
  node: ProxyNode;
  chains: EndpointCompiler;
}

type AddressMap = keyof typeof overflowChains;

function compileClusterIP(context: PortContext): void {
  const { port } = context;
  const key = keyOf(port, port.clusterIP);
  const endpoints = port.internalLocal ? port.localEndpoints : port.endpoints;
  if (endpoints.length === 0)
    return put(context, "refused-ips", key, port.endpoints.length > 0 ? "goto discard" : "goto refuse");
  put(context, "service-ips", key, `goto ${context.chains.forClusterIP(port, key)}`);
}

/** Compiles the NodePort, and returns the verdicts for the port's external addresses. */
function compileExternal(context: PortContext): Partial<Record<AddressMap, string | undefined>> {
  const { port } = context;
  if (!hasExternalAddress(port) && port.nodePort === undefined) return {};
  const translate = port.endpoints.length === 0 ? undefined : `goto ${externalChain(context)}`;
  // Drop instead of rejecting, because a load balancer may send the client's retry to a node with endpoints.
  const shouldDrop = port.externalLocal && port.localEndpoints.length === 0;
  const deny = translate === undefined ? "goto refuse" : shouldDrop ? "goto discard" : undefined;
  if (port.nodePort !== undefined) {
    const key = `${port.protocol} . ${port.nodePort}`;
    if (translate !== undefined) put(context, "node-ports", key, translate);
    if (deny !== undefined) put(context, "refused-node-ports", key, deny);
  }
  return { "service-ips": translate, "refused-ips": deny };
}

/** The ports have the same external addresses. If both are many, one rule matches the address and then the port. */
function routeAddresses(map: AddressMap, routes: readonly (PortContext & { verdict: string })[]): void {
  if (routes[0] === undefined) return;
  const { ruleset, node } = routes[0];
  const addresses = externalAddressesOf(routes[0].port);
  if (addresses.length === 1 || routes.length === 1 || addresses.length * routes.length <= listedPairsMax) {
    for (const route of routes)
      for (const ip of addresses) put(route, map, keyOf(route.port, ip), route.verdict);
    return;
  }
  const choices = routes.map(({ port, verdict }) => `${port.protocol} . ${port.port} : ${verdict}`);
  const { rules } = ruleset.chains.getOrInsert(overflowChains[map], { isCollective: true, rules: [] });
  rules.push(
    `${familySyntax[node.family].ip} daddr { ${[...new Set(addresses)].join(", ")} } meta l4proto . th dport vmap { ${choices.join(", ")} }`,
  );
}

/**
 * `loadBalancerSourceRanges` applies only to load balancer addresses, not to NodePorts. `guards` has the chains by their
 * sources, so that ports can share them.
 */
function compileSourceRanges(context: PortContext, guards: Map<string, string>): void {
  const { ruleset, port, node } = context;
  if (port.sourceRanges.length === 0 || port.loadBalancerIPs.length === 0) return;
  const name = guards.getOrInsertComputed([port.sourceRanges, port.loadBalancerIPs].join(" "), () => {
    const nodeIP = parseIp(node.nodeIP ?? "");
    // A node that holds the load balancer's address uses it as the source when it connects to that address.
    const isNodeAllowed =
      nodeIP && port.sourceRanges.some((range) => cidrContains(parseCidr(range)!, nodeIP));
    const sources = [...port.sourceRanges, ...(isNodeAllowed ? port.loadBalancerIPs : [])];
    const { ip } = familySyntax[node.family];
    const rules = [...sources.map((source) => `${ip} saddr ${source} return`), "drop"];
    ruleset.chains.set(`guard/${port.id}`, { rules });
    return `guard/${port.id}`;
  });
  for (const address of port.loadBalancerIPs)
    put(context, "guarded-ips", keyOf(port, address), `goto ${name}`);
}

/**
 * With `externalTrafficPolicy: Cluster`, traffic is masqueraded and goes to any endpoint. With `Local`, it keeps its
 * source and goes to a local endpoint, but pods and this node's processes can still reach any endpoint.
 */
function externalChain({ ruleset, port, node, chains }: PortContext): string {
  const toAnyEndpoint = `goto ${chains.forAnyAddress(port, "service")}`;
  const rules = port.externalLocal
    ? [
        `${familySyntax[node.family].ip} saddr ${node.clusterCidr} ${toAnyEndpoint}`,
        ...fromPodDevices(node, toAnyEndpoint),
        `fib saddr type local ${setMark} ${toAnyEndpoint}`,
        ...(port.localEndpoints.length > 0 ? [`goto ${chains.forAnyAddress(port, "local")}`] : []),
      ]
    : [`${setMark} ${toAnyEndpoint}`];
  const name = `external/${port.id}`;
  ruleset.chains.set(name, { rules });
  return name;
}

function put(
  { ruleset, node }: Pick<PortContext, "ruleset" | "node">,
  name: Lookup,
  key: string,
  value: string,
): void {
  const collection = ruleset.collections.getOrInsertComputed(name, () => emptyLookup(name, node.family));
  collection.elements.set(key, value);
}

function keyOf({ protocol, port }: ServicePort, ip: string): string {
  return `${ip} . ${protocol} . ${port}`;
}
