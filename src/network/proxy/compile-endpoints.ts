/**
 * Compiles the chains that send a new connection to one of a port's endpoints. Pure.
 *
 * A small Service lists each pair of address and port. In a larger one, the ports share a pool chain. That chain picks
 * the address, and looks up the endpoint's port in a map, by the port to which the client has connected.
 */
import { joinHostPort } from "#lib/base/host-port.ts";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import { sharedEndpointsMax } from "./endpoint-groups.ts";
import type { Pool, Target } from "./endpoint-groups.ts";
import type { ServicePort } from "./service-port.ts";

interface Endpoint extends Target {
  ip: string;
}

interface PoolChain {
  /** The map of target ports has the same name as the chain. */
  name: string;
  targetPorts: Map<string, string>;
}

/** `selection` is part of chain names: a port has one chain for all of its endpoints, and one for the local ones. */
type Selection = "service" | "local";

/** Adds chains to a ruleset. Each public method returns the name of the chain to go to. */
export class EndpointCompiler {
  readonly #ruleset: Ruleset;
  readonly #syntax: (typeof familySyntax)[IpFamily];
  readonly #poolChains = new Map<Pool, PoolChain[]>();

  constructor(ruleset: Ruleset, family: IpFamily) {
    this.#ruleset = ruleset;
    this.#syntax = familySyntax[family];
  }

  /** Uses only map elements if it can. `key` is the element's key for the cluster IP and the port. */
  forClusterIP(port: ServicePort, key: string): string {
    const selection = port.internalLocal ? "local" : "service";
    const targets = targetsOf(port, selection);
    if (port.affinitySeconds !== undefined || targets.some(({ pool }) => pool.isShared))
      return this.forAnyAddress(port, selection);
    const endpoints = listEndpoints(targets);
    return endpoints.length > sharedEndpointsMax
      ? this.forAnyAddress(port, selection)
      : this.#oneOf(key, endpoints);
  }

  /** The port must have an endpoint in this selection. */
  forAnyAddress(port: ServicePort, selection: Selection): string {
    const name = `${selection}/${port.id}`;
    const targets = targetsOf(port, selection);
    const listed = listEndpoints(targets.filter(({ pool }) => !pool.isShared));
    const pools = targets
      .filter(({ pool }) => pool.isShared)
      .map((target, index) => ({
        chain: this.#poolChain(port, target, `pool/${name}/${index}`),
        size: target.pool.ips.length,
      }));
    const hasAffinity = port.affinitySeconds !== undefined;
    if (!hasAffinity && targets.length === 1 && pools[0]) return pools[0].chain;
    const { recall, pick } = this.#listedRules(port, listed);
    if (hasAffinity) recall.push(...pools.map(({ chain }) => `jump ${chain}/recall`));
    // Each pool gets its share of the connections that the pools before it have left.
    let remaining = pools.reduce((sum, { size }) => sum + size, listed.length);
    const shares = pools.map(({ chain, size }) => {
      const condition = size < remaining ? `numgen random mod ${remaining} < ${size} ` : "";
      remaining -= size;
      return `${condition}goto ${chain}`;
    });
    this.#ruleset.chains.set(name, { rules: [...recall, ...shares, ...pick] });
    return name;
  }

  #oneOf(key: string, endpoints: Endpoint[]): string {
    const { collections, chains } = this.#ruleset;
    const { ip, addressType } = this.#syntax;
    const declaration = `type ${addressType} . inet_proto . inet_service : ${addressType} . inet_service;`;
    const choices = endpoints.map((endpoint, number) => {
      const name = `endpoints/${number}`;
      const map = collections.getOrInsert(name, { type: "map", declaration, elements: new Map() });
      map.elements.set(key, `${endpoint.ip} . ${endpoint.port}`);
      chains.set(name, {
        rules: [
          `meta l4proto { tcp, udp, sctp } dnat ${ip} to ${ip} daddr . meta l4proto . th dport map @${name}`,
        ],
      });
      return `goto ${name}`;
    });
    const name = `one-of/${endpoints.length}`;
    chains.set(name, { rules: [atRandom("vmap", choices)] });
    return name;
  }

  #listedRules(port: ServicePort, endpoints: Endpoint[]): { recall: string[]; pick: string[] } {
    if (endpoints.length === 0) return { recall: [], pick: [] };
    if (port.affinitySeconds !== undefined)
      return this.#affinityRules(
        port,
        endpoints.map((each) => ({
          ...each,
          chain: `endpoint/${port.id}/${addressInName(each.ip)}/${each.port}`,
          destination: joinHostPort(each.ip, each.port),
        })),
      );
    const pairs = endpoints.map((each) => `${each.ip} . ${each.port}`);
    const rule = `meta l4proto ${port.protocol} dnat ${this.#syntax.ip} to ${atRandom("map", pairs)}`;
    return { recall: [], pick: [rule] };
  }

  /**
   * Adds the port to a chain of the pool, which gets `newName` if it must be created. One port's NodePort can be
   * another's number, and the two then need different chains. A port has at most two such conflicts, so a pool has at
   * most three chains.
   */
  #poolChain(port: ServicePort, target: Target, newName: string): string {
    const keys = [port.port, port.nodePort ?? port.port].map(String);
    const value = String(target.port);
    const chains = this.#poolChains.getOrInsert(target.pool, []);
    let chain = chains.find(({ targetPorts }) =>
      keys.every((key) => (targetPorts.get(key) ?? value) === value),
    );
    if (chain === undefined) chains.push((chain = this.#newPoolChain(port, target.pool, newName)));
    for (const key of keys) chain.targetPorts.set(key, value);
    return chain.name;
  }

  #newPoolChain(port: ServicePort, pool: Pool, name: string): PoolChain {
    const { collections, chains } = this.#ruleset;
    const targetPorts = new Map<string, string>();
    const declaration = "type inet_service : inet_service;";
    collections.set(name, { type: "map", declaration, elements: targetPorts });
    const withPort = (address: string) => `${address} : th dport map @${name}`;
    if (port.affinitySeconds === undefined) {
      const rule = `meta l4proto ${port.protocol} dnat to ${withPort(atRandom("map", pool.ips))}`;
      chains.set(name, { rules: [rule] });
    } else {
      const { recall, pick } = this.#affinityRules(
        port,
        pool.ips.map((ip, number) => ({
          pool,
          ip,
          chain: `${name}/${number}`,
          destination: withPort(ip.includes(":") ? `[${ip}]` : ip),
        })),
      );
      chains.set(`${name}/recall`, { rules: recall }).set(name, { rules: pick });
    }
    return { name, targetPorts };
  }

  /**
   * Each endpoint has one set of its recent clients for all ports. `recall` sends a client that returns within the
   * timeout to the same endpoint, and `pick` chooses one for a new client.
   */
  #affinityRules(
    { id, protocol, affinitySeconds }: ServicePort,
    endpoints: { pool: Pool; ip: string; chain: string; destination: string }[],
  ): { recall: string[]; pick: string[] } {
    const { ip, addressType } = this.#syntax;
    const prefix = `seen/${id.slice(0, id.lastIndexOf("/"))}`;
    const recall = endpoints.map(({ pool, ip: address, chain, destination }) => {
      // The timeout is part of the name, because a set's declaration cannot change. Names are limited to 255 bytes.
      const clients = `${prefix}/${addressInName(address)}/${pool.firstPort}/${affinitySeconds}`;
      this.#ruleset.collections.set(clients, {
        type: "set",
        declaration: `type ${addressType}; flags dynamic,timeout; timeout ${affinitySeconds}s;`,
        elements: new Map(),
      });
      this.#ruleset.chains.set(chain, {
        rules: [`update @${clients} { ${ip} saddr }`, `meta l4proto ${protocol} dnat to ${destination}`],
      });
      return `${ip} saddr @${clients} goto ${chain}`;
    });
    const choices = endpoints.map(({ chain }) => `goto ${chain}`);
    return { recall, pick: [atRandom("vmap", choices)] };
  }
}

function targetsOf(port: ServicePort, selection: Selection): Target[] {
  return selection === "local" ? port.localEndpoints : port.endpoints;
}

/** An endpoint that is moving between groups is listed once. */
function listEndpoints(targets: readonly Target[]): Endpoint[] {
  const all = targets.flatMap((target) => target.pool.ips.map((ip) => ({ ...target, ip })));
  return [...new Map(all.map((each) => [`${each.ip} ${each.port}`, each])).values()];
}

function atRandom(kind: "map" | "vmap", choices: readonly string[]): string {
  const elements = choices.map((choice, number) => `${number} : ${choice}`);
  return `numgen random mod ${choices.length} ${kind} { ${elements.join(", ")} }`;
}

/** An nftables name cannot contain a colon. */
function addressInName(ip: string): string {
  return ip.replaceAll(":", "-");
}
