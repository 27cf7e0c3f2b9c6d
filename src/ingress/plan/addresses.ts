/**
 * Determines the addresses for the status of Ingresses and Gateways. Each node runs an ingress proxy, so they follow
 * from the ports that nodes report and from any load balancer in front of the nodes.
 */
import * as v from "valibot";
import { tryParseJson } from "#lib/base/validate.ts";
import { isObject } from "#lib/base/json.ts";
import { parseIp } from "#kube/kinds/ip.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { h2cKey, ingressKey, portsAnnotation, reloadKey } from "../names.ts";
import { keyOf } from "./view.ts";
import type { Objects, View } from "./view.ts";

export interface ProxyNode {
  name: string;
  /** The addresses to publish to clients: the external IPs if the node has any, otherwise the internal IPs. */
  published: string[];
  internal: string[];
  /** Maps each port to the reason why it is not served, or to null if it is served. */
  ports: ReadonlyMap<number, string | null>;
  h2cError: string | undefined;
  reloadError: string | undefined;
}

export class ProxyAddresses {
  /** The Ready nodes that have reported their ports, sorted by name. */
  readonly nodes: ProxyNode[];
  /** The IP addresses or hostnames of the add-on's Service, if it is a LoadBalancer. */
  readonly loadBalancer: string[];

  constructor(view: View, nodes: Objects["Node"][]) {
    this.nodes = nodes
      .filter(isReady)
      .map(proxyNode)
      .filter(({ ports }) => ports.size > 0)
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    this.loadBalancer = loadBalancerAddressesOf(view.get("Service", ingressKey));
  }

  /** Returns the addresses at which all these ports are served. */
  forPorts(ports: readonly number[]): string[] {
    const nodes = this.serving(ports);
    if (nodes.length > 0 && this.loadBalancer.length > 0) return this.loadBalancer;
    return [...new Set(nodes.flatMap(({ published }) => published))];
  }

  includes(address: string): boolean {
    return (
      this.loadBalancer.includes(address) ||
      this.nodes.some(({ published, internal }) => published.includes(address) || internal.includes(address))
    );
  }

  serving(ports: readonly number[]): ProxyNode[] {
    return this.nodes.filter((node) => ports.every((port) => node.ports.get(port) === null));
  }

  servingAny(ports: readonly number[]): ProxyNode[] {
    return this.nodes.filter((node) => ports.some((port) => node.ports.get(port) === null));
  }

  /** The errors of all nodes, one line each. */
  get errors(): string[] {
    return proxyErrors(this.nodes);
  }

  /**
   * Returns the reason why no node serves the port. Returns undefined if a node serves it, or if no node has tried yet.
   */
  portError(port: number): string | undefined {
    if (this.serving([port]).length > 0) return undefined;
    const node = this.nodes.find(({ ports }) => ports.has(port));
    return node && `node ${node.name}: ${node.ports.get(port)}`;
  }
}

/** Returns the IP addresses or hostnames that a load balancer has assigned to the Service. */
export function loadBalancerAddressesOf(service: Objects["Service"] | undefined): string[] {
  return (service?.status?.loadBalancer?.ingress ?? []).flatMap(({ ip, hostname }) => ip ?? hostname ?? []);
}

export function proxyErrors(nodes: readonly ProxyNode[]): string[] {
  return nodes.flatMap(({ name, ports, h2cError, reloadError }) =>
    [...new Set(ports.values()), h2cError, reloadError]
      .filter(Boolean)
      .map((each) => `node ${name}: ${each}`),
  );
}

export function proxyNode(node: Objects["Node"]): ProxyNode {
  const ofType = (addressType: string): string[] =>
    (node.status?.addresses ?? [])
      .filter(({ type, address }) => type === addressType && parseIp(address) !== undefined)
      .map(({ address }) => address);
  const [external, internal] = [ofType("ExternalIP"), ofType("InternalIP")];
  const {
    [h2cKey]: h2cError,
    [reloadKey]: reloadError,
    ...byPort
  } = parsePortErrors(node.metadata.annotations?.[portsAnnotation] ?? "{}");
  const ports = new Map(Object.entries(byPort).map(([port, error]) => [Number(port), error || null]));
  return {
    name: keyOf(node),
    published: external.length > 0 ? external : internal,
    internal,
    ports,
    h2cError,
    reloadError,
  };
}

function parsePortErrors(annotation: string): Record<string, string> {
  const entries = Object.entries(tryParseJson(v.custom<object>(isObject), annotation) ?? {});
  return Object.fromEntries(entries.map(([key, error]) => [key, String(error).slice(0, 500)]));
}
