/**
 * Compiles a Service's ports into its part of the nftables table. Pure. One verdict map lookup sends a new connection
 * to the chain that picks its endpoint, so the cost per packet does not grow with the number of Services.
 *
 * The cost of an update does not grow either. `nft` reads all chains and sets before it writes, but not their elements,
 * so a typical Service consists only of elements. Its address maps to the chain `one-of/N`, which all Services with N
 * endpoints share. That chain picks a random number, and the map `endpoints/NUMBER` has the endpoint. Only Services
 * that need more get their own chains.
 */
import { joinHostPort } from "#lib/base/host-port.ts";
import { cidrContains, parseCidr, parseIp } from "#kube/kinds/ip.ts";
import { emptyLookup, fromPodDevices, serviceTable, setMark } from "./compile-hooks.ts";
import type { Lookup, ProxyNode } from "./compile-hooks.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { emptyRuleset } from "#network/nftables/ruleset.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import { sharedEndpointsMax } from "./service-port.ts";
import type { ServiceEndpoint, ServicePort } from "./service-port.ts";

/** Returns the chains and elements that the ports add to the table of compile-hooks.ts. */
export function compilePorts(ports: readonly ServicePort[], node: ProxyNode): Ruleset {
  const ruleset = emptyRuleset(serviceTable(node.family));
  for (const port of ports) {
    const context = { ruleset, port, node };
    compileClusterIP(context);
    compileExternal(context);
    compileSourceRanges(context);
    for (const { ip, local } of [...port.endpoints, ...port.localEndpoints])
      if (local) put(context, "hairpins", `${ip} . ${ip}`, "");
  }
  return ruleset;
}

interface PortContext {
  ruleset: Ruleset;
  port: ServicePort;
  node: ProxyNode;
}

function compileClusterIP(context: PortContext): void {
  const { port } = context;
  const key = keyOf(port, port.clusterIP);
  const endpoints = port.internalLocal ? port.localEndpoints : port.endpoints;
  if (endpoints.length === 0)
    return put(context, "refused-ips", key, port.endpoints.length > 0 ? "goto discard" : "goto refuse");
  const chain =
    port.affinitySeconds === undefined && endpoints.length <= sharedEndpointsMax
      ? sharedChain(context, key, endpoints)
      : dedicatedChain(context, port.internalLocal ? "local" : "service", endpoints);
  put(context, "service-ips", key, `goto ${chain}`);
}

function compileExternal(context: PortContext): void {
  const { port } = context;
  const addresses = [...port.externalIPs, ...port.loadBalancerIPs];
  if (addresses.length === 0 && port.nodePort === undefined) return;
  const chain = port.endpoints.length === 0 ? undefined : externalChain(context);
  // Drop instead of rejecting, because a load balancer may send the client's retry to a node with endpoints.
  const shouldDrop = port.externalLocal && port.localEndpoints.length === 0;
  const denyVerdict = chain === undefined ? "goto refuse" : shouldDrop ? "goto discard" : undefined;
  const addEntry = (dnatMap: Lookup, denyMap: Lookup, key: string): void => {
    if (chain !== undefined) put(context, dnatMap, key, `goto ${chain}`);
    if (denyVerdict !== undefined) put(context, denyMap, key, denyVerdict);
  };
  for (const ip of addresses) addEntry("service-ips", "refused-ips", keyOf(port, ip));
  if (port.nodePort !== undefined)
    addEntry("node-ports", "refused-node-ports", `${port.protocol} . ${port.nodePort}`);
}

/** `loadBalancerSourceRanges` applies only to load balancer addresses, not to NodePorts. */
function compileSourceRanges(context: PortContext): void {
  const { ruleset, port, node } = context;
  if (port.sourceRanges.length === 0 || port.loadBalancerIPs.length === 0) return;
  const nodeIP = parseIp(node.nodeIP ?? "");
  // A node that holds the load balancer's address uses it as the source when it connects to that address.
  const isNodeAllowed = nodeIP && port.sourceRanges.some((range) => cidrContains(parseCidr(range)!, nodeIP));
  const sources = [...port.sourceRanges, ...(isNodeAllowed ? port.loadBalancerIPs : [])];
  const name = `guard/${port.id}`;
  const { ip } = familySyntax[node.family];
  ruleset.chains.set(name, { rules: [...sources.map((source) => `${ip} saddr ${source} return`), "drop"] });
  for (const address of port.loadBalancerIPs)
    put(context, "guarded-ips", keyOf(port, address), `goto ${name}`);
}

/**
 * With `externalTrafficPolicy: Cluster`, traffic is masqueraded and goes to any endpoint. With `Local`, it keeps its
 * source and goes to a local endpoint, but pods and this node's processes can still reach any endpoint.
 */
function externalChain(context: PortContext): string {
  const { ruleset, port, node } = context;
  const toAnyEndpoint = `goto ${dedicatedChain(context, "service", port.endpoints)}`;
  const rules = port.externalLocal
    ? [
        `${familySyntax[node.family].ip} saddr ${node.clusterCidr} ${toAnyEndpoint}`,
        ...fromPodDevices(node, toAnyEndpoint),
        `fib saddr type local ${setMark} ${toAnyEndpoint}`,
        ...(port.localEndpoints.length > 0
          ? [`goto ${dedicatedChain(context, "local", port.localEndpoints)}`]
          : []),
      ]
    : [`${setMark} ${toAnyEndpoint}`];
  const name = `external/${port.id}`;
  ruleset.chains.set(name, { rules });
  return name;
}

function sharedChain({ ruleset, node }: PortContext, key: string, endpoints: ServiceEndpoint[]): string {
  const { ip, addressType } = familySyntax[node.family];
  const declaration = `type ${addressType} . inet_proto . inet_service : ${addressType} . inet_service;`;
  const choices = endpoints.map((endpoint, number) => {
    const name = `endpoints/${number}`;
    const map = ruleset.collections.get(name) ?? { type: "map", declaration, elements: new Map() };
    map.elements.set(key, `${endpoint.ip} . ${endpoint.port}`);
    ruleset.collections.set(name, map);
    ruleset.chains.set(name, {
      rules: [
        `meta l4proto { tcp, udp, sctp } dnat ${ip} to ${ip} daddr . meta l4proto . th dport map @${name}`,
      ],
    });
    return `${number} : goto ${name}`;
  });
  const name = `one-of/${endpoints.length}`;
  ruleset.chains.set(name, { rules: [`numgen random mod ${choices.length} vmap { ${choices.join(", ")} }`] });
  return name;
}

/**
 * Adds a chain that sends a new connection to one of the endpoints, regardless of its destination. Returns the chain's
 * name.
 */
function dedicatedChain(
  context: PortContext,
  group: "service" | "local",
  endpoints: ServiceEndpoint[],
): string {
  const { ruleset, port } = context;
  const name = `${group}/${port.id}`;
  const rules =
    port.affinitySeconds === undefined
      ? [pickAtRandom(context, endpoints)]
      : pickByAffinity(context, port.affinitySeconds, endpoints);
  ruleset.chains.set(name, { rules });
  return name;
}

function pickAtRandom({ port, node }: PortContext, endpoints: ServiceEndpoint[]): string {
  const choices = endpoints.map((endpoint, number) => `${number} : ${endpoint.ip} . ${endpoint.port}`);
  return `meta l4proto ${port.protocol} dnat ${familySyntax[node.family].ip} to numgen random mod ${choices.length} map { ${choices.join(", ")} }`;
}

/**
 * Each endpoint has a set of its recent clients. A client that returns within the timeout goes to the same endpoint.
 */
function pickByAffinity(
  { ruleset, port, node }: PortContext,
  timeoutSeconds: number,
  endpoints: ServiceEndpoint[],
): string[] {
  const { ip, addressType } = familySyntax[node.family];
  const names = endpoints.map((endpoint) => {
    // An nftables name cannot contain a colon.
    const id = `${port.id}/${endpoint.ip.replaceAll(":", "-")}/${endpoint.port}`;
    // The timeout is part of the name, because a set's declaration cannot change. Names are limited to 255 bytes.
    const [clients, chain] = [`seen/${id}/${timeoutSeconds}`, `endpoint/${id}`];
    ruleset.collections.set(clients, {
      type: "set",
      declaration: `type ${addressType}; flags dynamic,timeout; timeout ${timeoutSeconds}s;`,
      elements: new Map(),
    });
    ruleset.chains.set(chain, {
      rules: [
        `update @${clients} { ${ip} saddr }`,
        `meta l4proto ${port.protocol} dnat to ${joinHostPort(endpoint.ip, endpoint.port)}`,
      ],
    });
    return { clients, chain };
  });
  const choices = names.map(({ chain }, number) => `${number} : goto ${chain}`);
  return [
    ...names.map(({ clients, chain }) => `${ip} saddr @${clients} goto ${chain}`),
    `numgen random mod ${choices.length} vmap { ${choices.join(", ")} }`,
  ];
}

function put({ ruleset, node }: PortContext, name: Lookup, key: string, value: string): void {
  const collection = ruleset.collections.get(name) ?? emptyLookup(name, node.family);
  collection.elements.set(key, value);
  ruleset.collections.set(name, collection);
}

function keyOf({ protocol, port }: ServicePort, ip: string): string {
  return `${ip} . ${protocol} . ${port}`;
}
