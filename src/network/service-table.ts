/** The rules of all Services in one family, kept as one part for each Service: a change compiles only what it touches. Pure. */
import { equalJson } from "#base/json.ts";
import type { IpFamily } from "#kinds/ip-families.ts";
import { compileHooks, serviceTable } from "./compile-hooks.ts";
import type { ProxyNode } from "./compile-hooks.ts";
import { compilePorts } from "./compile-rules.ts";
import type { EndpointSlice, Service } from "./objects.ts";
import { RulesetParts } from "./ruleset-parts.ts";
import { servicePorts } from "./service-port.ts";
import type { ServicePort } from "./service-port.ts";

export interface ServiceSource {
  /** By "namespace/name". */
  service(key: string): Service | undefined;
  slicesOf(key: string): readonly EndpointSlice[];
}

/** Of the Services whose rules have changed. */
export interface PortChange {
  before: ServicePort[];
  after: ServicePort[];
}

export class ServiceTable {
  readonly parts: RulesetParts;
  readonly #ports = new Map<string, ServicePort[]>();

  constructor(family: IpFamily) {
    this.parts = new RulesetParts(serviceTable(family));
  }

  /** Of `node`, only zone, avoided addresses and added ranges may change; after the first two, give the keys of all Services that they concern. */
  update(keys: Iterable<string>, source: ServiceSource, node: ProxyNode): PortChange {
    this.parts.set("hooks", compileHooks(node));
    const change: PortChange = { before: [], after: [] };
    for (const key of keys) {
      const service = source.service(key);
      const before = this.#ports.get(key) ?? [];
      const after = (service === undefined ? [] : servicePorts(service, source.slicesOf(key), node)).filter(
        ({ clusterIP }) => !node.ownServiceIPs.includes(clusterIP),
      );
      if (equalJson(before, after)) continue;
      this.parts.set(key, compilePorts(after, node));
      if (after.length === 0) this.#ports.delete(key);
      else this.#ports.set(key, after);
      change.before.push(...before);
      change.after.push(...after);
    }
    return change;
  }

  allPorts(): ServicePort[] {
    return [...this.#ports.values()].flat();
  }
}
