/**
 * Compiles the sets and hooks through which policies match the API server and the ingress proxy. Pure.
 *
 * The proxy shares its source address with host-network pods and masqueraded clients, so only its own node can
 * recognize it, by its user. That node translates the connections that a policy admits to an address that nothing else
 * uses. All other connections keep their source, so ipBlocks match them as usual. A missing rule admits nothing.
 */
import { proxyUid, selectsProxy } from "#kube/contracts/policy-aliases.ts";
import type { AliasView } from "#kube/contracts/policy-aliases.ts";
import { type IpFamily, filterByFamily } from "#kube/kinds/ip-families.ts";
import type { NetworkPolicyPeer } from "#kube/kinds/types/networking-v1.d.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";

export interface AliasTargets {
  apiAddresses: readonly string[];
  apiPorts: readonly number[];
  /** The source addresses of each node's ingress proxy, by node name. */
  proxyAddresses: ReadonlyMap<string, readonly string[]>;
  ingressControllers: readonly string[];
}

/** The parts from which policies build their rules. */
export interface Aliases {
  selectsProxy: (peer: NetworkPolicyPeer) => boolean;
  matchApiServer: string;
  matchProxy: string;
  /** The verdict for a rule in `proxyChain`. */
  translateProxy: string;
}

/** Receives the new connections from this node's proxy to the pods of other nodes. */
export const proxyChain = "from-ingress-proxy";

/** Returns undefined if the node has no pod CIDR. */
export function addAliases(
  { collections, chains }: Ruleset,
  { name, family }: { name: string; family: IpFamily },
  { apiAddresses, apiPorts, proxyAddresses, ingressControllers }: AliasTargets,
  objects: Omit<AliasView, "ingressControllers">,
): Aliases | undefined {
  const [ownAddress] = filterByFamily(family, proxyAddresses.get(name) ?? []);
  if (ownAddress === undefined) return undefined;
  const { ip, addressType } = familySyntax[family];
  const addSet = (setName: string, type: string, keys: string[]): void => {
    const elements = new Map(keys.map((key) => [key, ""]));
    collections.set(setName, { type: "set", declaration: `type ${type};`, elements });
  };
  const servers = filterByFamily(family, apiAddresses).flatMap((each) =>
    apiPorts.map((port) => `${each} . ${port}`),
  );
  addSet("api-servers", `${addressType} . inet_service`, servers);
  addSet("ingress-proxies", addressType, filterByFamily(family, [...proxyAddresses.values()].flat()));
  chains.set(proxyChain, { rules: [] });
  // NAT chains see only the first packet of a connection. This one precedes the service proxy's masquerading.
  chains.set("nat-postrouting", {
    hook: "type nat hook postrouting priority 90; policy accept;",
    rules: [
      `oifname "${overlay.device}" ${ip} saddr @ingress-proxies drop`,
      `oifname "${overlay.device}" meta skuid ${proxyUid} fib saddr type local goto ${proxyChain}`,
    ],
  });
  return {
    selectsProxy: (peer) => selectsProxy(peer, { ...objects, ingressControllers }),
    matchApiServer: `${ip} daddr . tcp dport @api-servers`,
    matchProxy: `iifname "${overlay.device}" ${ip} saddr @ingress-proxies`,
    translateProxy: `snat to ${ownAddress}`,
  };
}
