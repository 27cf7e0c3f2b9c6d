/**
 * Compiles NetworkPolicies into an nftables ruleset. Pure.
 *
 * A new connection of a local pod passes through the egress chains of the policies that select the pod, and then
 * through the ingress chains. A pod that no policy selects is unrestricted. The pods that a peer selector matches are
 * kept in sets, so pod churn changes only set elements.
 *
 * A policy that cannot be applied fails closed: it isolates the pods that it selects, and allows nothing.
 *
 * As in other implementations, some traffic is always allowed: established connections, a node to its own pods
 * (probes), a pod to itself, and DNS at the Service IPs that this node serves. The DNS server itself applies the
 * policies to names outside the cluster (dns-access.ts).
 */
import { type IpFamily, filterByFamily } from "#kube/kinds/ip-families.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import { familySyntax, neighbourDiscovery } from "#network/kernel/family-syntax.ts";
import { oldestFirst } from "#network/state/objects.ts";
import type { Namespace, NetworkPolicy, Pod } from "#network/state/objects.ts";
import { type AliasTargets, addAliases, proxyChain } from "./compile-aliases.ts";
import { PodView } from "./pod-view.ts";
import type { AddressedPod, RemotePods } from "./pod-view.ts";
import { PolicyCompiler } from "./policy-rules.ts";
import type { Direction, PolicyRules, PolicyView } from "./policy-rules.ts";
import { emptyRuleset } from "#network/nftables/ruleset.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import { errorMessage } from "#lib/base/errors.ts";

export interface PolicyNode {
  name: string;
  family: IpFamily;
  /** The Service IPs that this node serves directly. */
  ownServiceIPs: readonly string[];
  aliasTargets?: AliasTargets | undefined;
  /** The pods in addition to those that are passed as a list. */
  remotePods?: RemotePods;
}

export function policyTable(family: IpFamily): string {
  return `${familySyntax[family].ip} trivet-policies`;
}

export interface PolicyRuleset extends Ruleset {
  /** Maps the "namespace/name" of each policy that fails closed to the reason. */
  rejected: Map<string, string>;
}

/** `quarantineReasonOf` takes a policy's "namespace/name", and returns a reason if the policy must fail closed. */
export function compilePolicies(
  policies: readonly NetworkPolicy[],
  pods: readonly Pod[],
  namespaces: readonly Namespace[],
  node: PolicyNode,
  quarantineReasonOf: (key: string) => string | undefined = () => undefined,
): PolicyRuleset {
  const ruleset = { ...baseRuleset(node), rejected: new Map<string, string>() };
  const view: PolicyView = {
    family: node.family,
    pods: new PodView(node.family, pods, node.remotePods),
    namespaces: new Map(namespaces.map((namespace) => [namespace.metadata.name, namespace])),
    aliases:
      node.aliasTargets &&
      addAliases(ruleset, node, node.aliasTargets, {
        namespaceLabels: (name) => view.namespaces.get(name)?.metadata.labels,
        podLabels: (namespace) => view.pods.all(namespace).map(({ metadata }) => metadata.labels),
      }),
  };
  for (const [namespace, group] of Map.groupBy(
    policies.toSorted(oldestFirst),
    ({ metadata }) => metadata.namespace,
  )) {
    const local = view.pods.onNode(namespace, node.name);
    // This node's ingress proxy also needs rules for the pods of other nodes.
    const needsProxyRules = view.aliases !== undefined && view.pods.hasAddressedPod(namespace);
    const compiler = new PolicyCompiler(namespace, view);
    for (const policy of group) {
      const selected = local.filter((pod) => selects(policy, pod));
      if (selected.length === 0 && !needsProxyRules) continue;
      const key = `${namespace}/${policy.metadata.name}`;
      const directions = directionsOf(policy);
      for (const direction of directions) for (const { ip } of selected) isolate(ruleset, ip, direction);
      try {
        const reason = quarantineReasonOf(key);
        if (reason !== undefined) ruleset.rejected.set(key, reason);
        else allow(ruleset, policy, selected, compiler.compile(policy, directions, selected.length));
      } catch (error) {
        ruleset.rejected.set(key, errorMessage(error));
      }
    }
  }
  return ruleset;
}

/** Pods also have link-local addresses, which the API does not list. Traffic on those would bypass all policies. */
const linkLocalDrops = ["saddr fe80::/10", "daddr fe80::/10", "daddr ff00::/8"].map(
  (match) => `ip6 ${match} iifname "${overlay.bridge}" drop`,
);

/**
 * Drops IPv6 between pods of an IPv4-only cluster while any policy exists. Such traffic can only use link-local or
 * self-assigned addresses.
 */
export function compileIPv6Ban(hasPolicies: boolean): Ruleset {
  const ruleset = emptyRuleset(policyTable("IPv6"));
  ruleset.chains.set("forward", {
    hook: "type filter hook forward priority -20; policy accept;",
    // Never empty: RulesetApplier treats an empty first chain as a table that another process has flushed.
    rules: [hasPolicies ? `iifname "${overlay.bridge}" drop` : "accept"],
  });
  return ruleset;
}

function baseRuleset(node: PolicyNode): Ruleset {
  const ruleset = emptyRuleset(policyTable(node.family));
  const { ip, addressType } = familySyntax[node.family];
  for (const direction of ["egress", "ingress"])
    ruleset.collections.set(`${direction}-pods`, {
      type: "map",
      declaration: `type ${addressType} : verdict;`,
      elements: new Map(),
    });
  ruleset.collections.set("selves", {
    type: "set",
    declaration: `type ${addressType} . ${addressType};`,
    elements: new Map(),
  });
  const commonRules = [
    "ct state established,related accept",
    `${ip} saddr . ${ip} daddr @selves accept`,
    ...(node.family === "IPv6" ? [`${neighbourDiscovery} accept`, ...linkLocalDrops] : []),
  ];
  // The host's other servers also listen at these addresses.
  const dnsAddresses = filterByFamily(node.family, node.ownServiceIPs);
  const ownServiceRules = dnsAddresses.map(
    (address) => `${ip} daddr ${address} meta l4proto { tcp, udp } th dport 53 accept`,
  );
  // A query is translated while another node answers for this one.
  const translatedDnsRules = dnsAddresses.flatMap((address) =>
    ["tcp", "udp"].map(
      (protocol) =>
        `ct original ${ip} daddr ${address} meta l4proto ${protocol} ct original proto-dst 53 accept`,
    ),
  );
  const egressRules = [...translatedDnsRules, `${ip} saddr vmap @egress-pods`];
  // Egress and ingress are separate chains on one hook, so a packet must be accepted by both.
  const chain = (hook: string, priority: number, rules: string[]) => ({
    hook: `type filter hook ${hook} priority ${priority}; policy accept;`,
    rules: [...commonRules, ...rules],
  });
  ruleset.chains.set("forward-egress", chain("forward", -20, egressRules));
  ruleset.chains.set("forward-ingress", chain("forward", -10, [`${ip} daddr vmap @ingress-pods`]));
  ruleset.chains.set("input-egress", chain("input", -20, [...ownServiceRules, ...egressRules]));
  return ruleset;
}

function isolate(ruleset: Ruleset, podIP: string, direction: Direction): void {
  const name = podChainName(podIP, direction);
  if (ruleset.chains.has(name)) return;
  ruleset.chains.set(name, { rules: ["drop"] });
  ruleset.collections.get(`${direction}-pods`)!.elements.set(podIP, `goto ${name}`);
  ruleset.collections.get("selves")!.elements.set(`${podIP} . ${podIP}`, "");
}

/** The selected pods must already be isolated. */
function allow(
  ruleset: Ruleset,
  policy: NetworkPolicy,
  selected: AddressedPod[],
  compiled: PolicyRules,
): void {
  for (const [name, set] of compiled.sets) ruleset.collections.set(name, set);
  for (const rule of compiled.proxyRules) ruleset.chains.get(proxyChain)!.rules.push(rule);
  for (const [direction, rules] of compiled.rules) {
    const name = `${direction}/${policyName(policy)}`;
    ruleset.chains.set(name, { rules });
    for (const { ip } of selected)
      ruleset.chains.get(podChainName(ip, direction))!.rules.splice(-1, 0, `jump ${name}`);
  }
}

/** A chain name cannot contain a colon. */
function podChainName(podIP: string, direction: Direction): string {
  return `${direction}-pod/${podIP.replaceAll(":", "-")}`;
}

function directionsOf({ spec }: NetworkPolicy): Direction[] {
  const types = spec?.policyTypes ?? (spec?.egress === undefined ? ["Ingress"] : ["Ingress", "Egress"]);
  return (["egress", "ingress"] as const).filter((each) => types.some((type) => type.toLowerCase() === each));
}

export function selects(policy: NetworkPolicy, pod: Pod): boolean {
  return matchesLabelSelector(policy.spec?.podSelector ?? {}, pod.metadata.labels ?? {});
}

/** Returns a unique name that, with its prefix, fits the 255-byte limit of a chain name. */
function policyName({ metadata }: NetworkPolicy): string {
  const { namespace, name, uid } = metadata;
  return `${namespace}/${name.length <= 120 ? name : `${name.slice(0, 80)}.${uid}`}`;
}
