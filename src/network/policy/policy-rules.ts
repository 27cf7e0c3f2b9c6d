/**
 * Compiles what the NetworkPolicies of one namespace allow, within the namespace's budget (its limit on nftables
 * entries). The peers and the ports of a policy rule each become sets, so a policy rule needs at most twelve nftables
 * rules. Pure.
 */
import { hash } from "node:crypto";

import { isStandardApiPort } from "#kube/contracts/policy-aliases.ts";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import { rangeOf } from "#kube/kinds/ip-ranges.ts";
import { formatIp, parseCidr } from "#kube/kinds/ip.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import { budgetExcess, costs } from "#network/nftables/budget.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { formatIntervals, mergeIntervals, subtractIntervals } from "#network/nftables/intervals.ts";
import { protocolOf } from "#network/state/objects.ts";
import type { Namespace, NetworkPolicy, Pod } from "#network/state/objects.ts";
import type { Collection } from "#network/nftables/ruleset.ts";
import type { Aliases } from "./compile-aliases.ts";
import type { PodView } from "./pod-view.ts";

export type Direction = "ingress" | "egress";

export interface PolicyView {
  family: IpFamily;
  pods: PodView;
  namespaces: ReadonlyMap<string, Namespace>;
  aliases: Aliases | undefined;
}

export interface PolicyRules {
  rules: Map<Direction, string[]>;
  /** Translates the connections of this node's ingress proxy that the policy admits. */
  proxyRules: string[];
  /** The named sets that the rules refer to. */
  sets: Map<string, Collection>;
}

type IngressRule = NonNullable<NonNullable<NetworkPolicy["spec"]>["ingress"]>[number];
type Peer = NonNullable<IngressRule["from"]>[number];
type PolicyPort = NonNullable<IngressRule["ports"]>[number];

interface Match {
  text: string;
  /** The cost is charged for each rule that contains the match. */
  cost: number;
}

const matchAll: Match[] = [{ text: "", cost: 0 }];

export class PolicyCompiler {
  readonly #namespace: string;
  readonly #view: PolicyView;
  /** Rules with equal selectors share a set. */
  readonly #sets = new Map<string, Collection>();
  #namespaceCost = 0;
  /** The cost of the policy that is being compiled. */
  #cost = 0;
  #usedSets = new Map<string, Collection>();

  constructor(namespace: string, view: PolicyView) {
    this.#namespace = namespace;
    this.#view = view;
  }

  /** Throws if the policy is invalid or exceeds the budget. The work until then still counts against the namespace. */
  compile({ spec }: NetworkPolicy, directions: readonly Direction[], selectedCount: number): PolicyRules {
    this.#namespaceCost += this.#cost;
    this.#cost = 0;
    this.#usedSets = new Map();
    const rules = new Map<Direction, string[]>();
    for (const direction of selectedCount > 0 ? directions : []) {
      this.#spend(selectedCount * costs.rule);
      rules.set(
        direction,
        direction === "ingress"
          ? (spec?.ingress ?? []).flatMap(({ from, ports }) => this.#rule(direction, from ?? [], ports ?? []))
          : (spec?.egress ?? []).flatMap(({ to, ports }) => this.#rule(direction, to ?? [], ports ?? [])),
      );
    }
    const proxyRules = directions.includes("ingress") ? this.#proxyRules(spec) : [];
    return { rules, proxyRules, sets: this.#usedSets };
  }

  #proxyRules({ podSelector = {}, ingress = [] }: NetworkPolicy["spec"] = {}): string[] {
    const { aliases, family } = this.#view;
    return ingress.flatMap(({ from = [], ports = [] }) => {
      if (!aliases || !this.#admitsProxy(aliases, from)) return [];
      const targets = this.#selectedPeers(`${familySyntax[family].ip} daddr`, [{ podSelector }]);
      return this.#combine(targets, this.#ports("ingress", ports), aliases.translateProxy);
    });
  }

  #admitsProxy({ selectsProxy }: Aliases, peers: Peer[]): boolean {
    const candidates = peers.filter(({ namespaceSelector }) => namespaceSelector !== undefined);
    this.#spend(candidates.length * costs.rule);
    return candidates.some(selectsProxy);
  }

  /** Call this before doing the work, so that the budget bounds it. */
  #spend(cost: number): void {
    const excess = budgetExcess(this.#cost + cost, this.#namespaceCost);
    if (excess !== undefined) throw new RangeError(excess);
    this.#cost += cost;
  }

  #rule(direction: Direction, peers: Peer[], ports: PolicyPort[]): string[] {
    this.#spend((peers.length + ports.length) * costs.element);
    const address = `${familySyntax[this.#view.family].ip} ${direction === "ingress" ? "saddr" : "daddr"}`;
    const pods = this.#selectedPeers(address, peers);
    const blocks = peers.length === 0 ? matchAll : this.#blocks(address, peers);
    const portMatches = this.#ports(direction, ports);
    const rules = this.#combine([...pods, ...blocks], portMatches);
    const { aliases } = this.#view;
    if (aliases && direction === "ingress" && this.#admitsProxy(aliases, peers))
      rules.push(...this.#combine([{ text: aliases.matchProxy, cost: 0 }], portMatches));
    if (aliases && direction === "egress" && ports.some(isStandardApiPort))
      rules.push(...this.#combine(blocks, [{ text: aliases.matchApiServer, cost: 0 }]));
    return rules;
  }

  #ports(direction: Direction, ports: PolicyPort[]): Match[] {
    return ports.length === 0 ? matchAll : [...numberedPorts(ports), ...this.#namedPorts(direction, ports)];
  }

  #combine(peerMatches: Match[], portMatches: Match[], verdict = "accept"): string[] {
    return peerMatches.flatMap((peer) =>
      portMatches.map((port) => {
        this.#spend(costs.rule + peer.cost + port.cost);
        return [peer.text, port.text, verdict].filter((part) => part !== "").join(" ");
      }),
    );
  }

  #blocks(address: string, peers: Peer[]): Match[] {
    const family = this.#view.family === "IPv4" ? 4 : 6;
    const rangesOf = (text: string) => {
      const cidr = parseCidr(text);
      if (cidr === undefined) throw new RangeError(`${JSON.stringify(text)} is not a valid CIDR`);
      return cidr.family === family ? [rangeOf(cidr)] : [];
    };
    const allowed = mergeIntervals(
      peers
        .flatMap(({ ipBlock }) => ipBlock ?? [])
        .flatMap(({ cidr, except = [] }) => {
          this.#spend((1 + except.length) * costs.rule);
          return rangesOf(cidr).flatMap((whole) => subtractIntervals(whole, except.flatMap(rangesOf)));
        }),
    );
    if (allowed.length === 0) return [];
    const text = `${address} ${formatIntervals(allowed, (value) => formatIp({ family, value }))}`;
    return [{ text, cost: anonymousSetCost(allowed.length) }];
  }

  #selectedPeers(address: string, peers: Peer[]): Match[] {
    const selectors = peers.filter(({ ipBlock }) => ipBlock === undefined);
    if (selectors.length === 0) return [];
    const { addressType } = familySyntax[this.#view.family];
    const name = this.#set("peers", selectors, addressType, this.#addressesOf(selectors));
    return [{ text: `${address} @${name}`, cost: 0 }];
  }

  *#addressesOf(peers: Peer[]): Iterable<string> {
    const { pods, namespaces } = this.#view;
    for (const { namespaceSelector, podSelector = {} } of peers) {
      const names =
        namespaceSelector === undefined
          ? [this.#namespace]
          : this.#select(namespaceSelector, pods.namespaces, (name) => namespaces.get(name));
      const candidates = names.flatMap((name) => pods.candidates(name, podSelector.matchLabels));
      for (const { ip } of this.#select(podSelector, candidates, (pod) => pod)) yield ip;
    }
  }

  #select<T>(
    selector: NonNullable<Peer["podSelector"]>,
    candidates: T[],
    objectOf: (candidate: T) => Pod | Namespace | undefined,
  ): T[] {
    const terms = (selector.matchExpressions ?? []).reduce(
      (sum, { values }) => sum + 1 + (values?.length ?? 0),
      Object.keys(selector.matchLabels ?? {}).length,
    );
    this.#spend(Math.max(1, terms) * candidates.length * costs.labelComparison);
    return candidates.filter((each) => matchesLabelSelector(selector, objectOf(each)?.metadata.labels ?? {}));
  }

  #namedPorts(direction: Direction, ports: PolicyPort[]): Match[] {
    const names = ports.flatMap(({ port, protocol }) =>
      typeof port === "string" ? `${protocolOf(protocol)}/${port}` : [],
    );
    if (names.length === 0) return [];
    const { ip, addressType } = familySyntax[this.#view.family];
    const type = `${addressType} . inet_proto . inet_service`;
    const name = this.#set("ports", [direction, names], type, this.#numbersOf(direction, new Set(names)));
    return [{ text: `${ip} daddr . meta l4proto . th dport @${name}`, cost: 0 }];
  }

  /** Port names are resolved in the destination pods. */
  *#numbersOf(direction: Direction, names: ReadonlySet<string>): Iterable<string> {
    const { pods } = this.#view;
    const namespaces = direction === "ingress" ? [this.#namespace] : pods.namespaces;
    const targets = namespaces.flatMap((namespace) => pods.candidates(namespace));
    this.#spend(targets.length * names.size * costs.labelComparison);
    for (const pod of targets)
      for (const name of names)
        for (const port of namedPortsOf(pod).get(name) ?? []) yield `${pod.ip} . ${port}`;
  }

  /** Returns the set's name. `elements` is iterated only if the namespace has no set for `identity` yet. */
  #set(kind: string, identity: unknown, type: string, elements: Iterable<string>): string {
    const name = `${kind}/${this.#namespace}/${hash("sha256", JSON.stringify(identity)).slice(0, 16)}`;
    const set = this.#sets.getOrInsertComputed(name, () => {
      this.#spend(costs.set);
      const found = new Map<string, string>();
      for (const element of elements) {
        if (!found.has(element)) this.#spend(costs.element);
        found.set(element, "");
      }
      return { type: "set", declaration: `type ${type};`, elements: found };
    });
    this.#usedSets.set(name, set);
    return name;
  }
}

const namedPorts = new WeakMap<Pod, Map<string, Set<string>>>();

/** Maps "tcp/http" to "tcp . 8080". Several containers can use one name. */
function namedPortsOf(pod: Pod): Map<string, Set<string>> {
  return namedPorts.getOrInsertComputed(pod, () => {
    const found = new Map<string, Set<string>>();
    for (const { ports = [] } of pod.spec?.containers ?? [])
      for (const { name, protocol, containerPort } of ports)
        if (name)
          found
            .getOrInsert(`${protocolOf(protocol)}/${name}`, new Set())
            .add(`${protocolOf(protocol)} . ${containerPort}`);
    return found;
  });
}

/** Returns one match per protocol. */
function numberedPorts(ports: PolicyPort[]): Match[] {
  const numbered = ports.filter(({ port }) => typeof port !== "string");
  return [...Map.groupBy(numbered, ({ protocol }) => protocolOf(protocol))].map(([protocol, group]) => {
    if (group.some(({ port }) => port === undefined)) return { text: `meta l4proto ${protocol}`, cost: 0 };
    const ranges = mergeIntervals(
      group.map(({ port, endPort }) => ({ first: BigInt(port!), last: BigInt(endPort ?? port!) })),
    );
    return {
      text: `${protocol} dport ${formatIntervals(ranges, String)}`,
      cost: anonymousSetCost(ranges.length),
    };
  });
}

function anonymousSetCost(size: number): number {
  return size === 1 ? 0 : costs.set + size * costs.element;
}
