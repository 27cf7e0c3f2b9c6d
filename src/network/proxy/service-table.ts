/**
 * Holds the service proxy's nftables rules for one IP family. Each Service is a separate part, so an update compiles
 * only what changed. A Service gets no rules if its cost in nftables entries exceeds a limit (the budget), or if it is
 * quarantined because nftables rejected them. Pure.
 */
import { equalJson } from "#lib/base/json.ts";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import { budgetExcess } from "#network/nftables/budget.ts";
import { compileHooks, serviceTable } from "./compile-hooks.ts";
import type { ProxyNode } from "./compile-hooks.ts";
import { compilePorts } from "./compile-rules.ts";
import { grantExternalAddresses, hasExternalAddress } from "./external-addresses.ts";
import type { HostUsage } from "./external-addresses.ts";
import { oldestFirst } from "#network/state/objects.ts";
import type { EndpointSlice, Service } from "#network/state/objects.ts";
import type { QuarantinedTable } from "#network/nftables/quarantine.ts";
import { RulesetParts } from "#network/nftables/ruleset-parts.ts";
import { serviceCost, servicePorts } from "./service-port.ts";
import type { ServicePort } from "./service-port.ts";

export interface ServiceSource {
  /** Keys have the form "namespace/name". */
  service(key: string): Service | undefined;
  slicesOf(key: string): readonly EndpointSlice[];
}

/** The old and new ports of the Services whose rules may have changed. */
export interface PortChange {
  before: ServicePort[];
  after: ServicePort[];
}

/** Cheaper Services do not count against their namespace's budget, so large ones cannot displace them. */
const ordinaryCostMax = 1000;

export class ServiceTable {
  readonly parts: RulesetParts;
  readonly #family: IpFamily;
  readonly #ports = new Map<string, ServicePort[]>();
  /** The Services that request external addresses, with their ports as requested. */
  readonly #external = new Map<string, { service: Service; ports: ServicePort[] }>();
  /** The Services that count against their namespace's budget. */
  readonly #large = new Map<string, { namespace: string | undefined; cost: number }>();
  /** These three map keys to reasons. */
  readonly #overBudget = new Map<string, string>();
  readonly #ignoredAddresses = new Map<string, string>();
  #quarantineReasons: ReadonlyMap<string, string> = new Map();
  #hosts: HostUsage | undefined;

  constructor(family: IpFamily) {
    this.#family = family;
    this.parts = new RulesetParts(serviceTable(family));
  }

  /** Maps the "namespace/name" of each Service with missing rules to the reason. */
  get rejected(): Map<string, string> {
    return new Map([...this.#ignoredAddresses, ...this.#overBudget, ...this.#quarantineReasons]);
  }

  /**
   * Recompiles the Services in `keys`. Only five fields of `node` may change between calls. `closed` and `dnsFailover`
   * affect no Service. If `zone` or `avoids` (the test for endpoints on unreachable nodes) changes, pass the keys of
   * all affected Services. If `addedRanges` (the additional ServiceCIDRs) changes, pass a new `hosts` (the addresses
   * and ports that the hosts use themselves).
   */
  update(keys: Iterable<string>, source: ServiceSource, node: ProxyNode, hosts?: HostUsage): PortChange {
    this.parts.set("hooks", compileHooks(node));
    const next = new Map<string, ServicePort[]>();
    let needsGrants = hosts !== this.#hosts;
    this.#hosts = hosts;
    const pending = [...keys];
    // A change to a large Service may free budget, so the Services that are over budget are retried.
    const waiting = pending.some((key) => this.#large.has(key)) ? [...this.#overBudget.keys()] : [];
    for (const key of new Set([...pending, ...waiting])) {
      const ports = this.#requestedPorts(key, source, node);
      const granted = this.#request(key, source.service(key), ports);
      needsGrants ||= granted === undefined;
      next.set(key, granted ?? ports);
    }
    if (needsGrants) this.#grantAddresses(node, next);
    const change: PortChange = { before: [], after: [] };
    for (const [key, ports] of next) this.#setPorts(key, ports, node, change);
    return change;
  }

  /** Adapts this table for a `Quarantine`. `write` sends the parts to the kernel. */
  quarantined<T>(node: ProxyNode, write: (parts: RulesetParts) => Promise<T>): QuarantinedTable<T> {
    return {
      apply: (reasons) => {
        const changed = new Set(reasons.keys()).symmetricDifference(this.#quarantineReasons);
        this.#quarantineReasons = new Map(reasons);
        for (const key of changed) this.#compile(key, node);
        return write(this.parts);
      },
      keys: () => {
        const costOf = (key: string) => this.#large.get(key)?.cost ?? 0;
        return [...this.#ports.keys()].sort((a, b) => costOf(a) - costOf(b));
      },
      compile: (keys) => {
        const parts = new RulesetParts(serviceTable(this.#family));
        parts.set("hooks", compileHooks(node));
        parts.set(
          "services",
          compilePorts(
            keys.flatMap((key) => this.#ports.get(key)!),
            node,
          ),
        );
        return parts.takeWhole();
      },
    };
  }

  allPorts(): ServicePort[] {
    return [...this.#ports.values()].flat();
  }

  /** Returns no ports for a Service that exceeds the budget. */
  #requestedPorts(key: string, source: ServiceSource, node: ProxyNode): ServicePort[] {
    this.#large.delete(key);
    this.#overBudget.delete(key);
    const service = source.service(key);
    if (service === undefined) return [];
    const slices = source.slicesOf(key);
    const cost = serviceCost(service, slices, node);
    if (cost > ordinaryCostMax) {
      const { namespace } = service.metadata;
      const others = this.#large.values().filter((each) => each.namespace === namespace);
      const excess = budgetExcess(
        cost,
        others.reduce((sum, each) => sum + each.cost, 0),
      );
      if (excess !== undefined) {
        this.#overBudget.set(key, excess);
        return [];
      }
      this.#large.set(key, { namespace, cost });
    }
    return servicePorts(service, slices, node).filter(
      ({ clusterIP }) => !node.ownServiceIPs.includes(clusterIP),
    );
  }

  /** Returns the ports with their granted addresses, or undefined if the grants of all Services may change. */
  #request(key: string, service: Service | undefined, ports: ServicePort[]): ServicePort[] | undefined {
    const previous = this.#external.get(key);
    if (service === undefined || !ports.some(hasExternalAddress))
      return this.#external.delete(key) ? undefined : ports;
    this.#external.set(key, { service, ports });
    if (previous === undefined || previous.service.metadata.uid !== service.metadata.uid) return undefined;
    if (!equalJson(previous.ports.map(addressesOf), ports.map(addressesOf))) return undefined;
    return this.#ports.get(key)!.map(({ externalIPs, loadBalancerIPs }, index) => ({
      ...ports[index]!,
      externalIPs,
      loadBalancerIPs,
    }));
  }

  /** Resolves conflicts over external addresses, and stores the ports that each Service may use in `next`. */
  #grantAddresses(node: ProxyNode, next: Map<string, ServicePort[]>): void {
    const byAge = [...this.#external].sort(([, a], [, b]) => oldestFirst(a.service, b.service));
    const requests = new Map(byAge.map(([key, { ports }]) => [key, ports]));
    this.#ignoredAddresses.clear();
    for (const [key, { ports, problem }] of grantExternalAddresses(requests, node, this.#hosts)) {
      if (problem !== undefined) this.#ignoredAddresses.set(key, problem);
      next.set(key, ports);
    }
  }

  #setPorts(key: string, after: ServicePort[], node: ProxyNode, change: PortChange): void {
    const before = this.#ports.get(key) ?? [];
    // A port that was not read again has the same array. Comparing the contents would take ports times endpoints.
    const isSame = (port: ServicePort, index: number) =>
      port.endpoints === before[index]!.endpoints &&
      equalJson(addressesOf(port), addressesOf(before[index]!));
    if (before.length === after.length && after.every(isSame)) return;
    if (after.length === 0) this.#ports.delete(key);
    else this.#ports.set(key, after);
    this.#compile(key, node);
    for (const port of before) change.before.push(port);
    for (const port of after) change.after.push(port);
  }

  #compile(key: string, node: ProxyNode): void {
    this.parts.set(
      key,
      this.#quarantineReasons.has(key) ? undefined : compilePorts(this.#ports.get(key) ?? [], node),
    );
  }
}

/** Returns the fields on which the grant of external addresses depends. */
function addressesOf({ protocol, port, clusterIP, externalIPs, loadBalancerIPs }: ServicePort): unknown {
  return [protocol, port, clusterIP, externalIPs, loadBalancerIPs];
}
