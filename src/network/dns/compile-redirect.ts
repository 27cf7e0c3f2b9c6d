/**
 * Compiles the table that hands queries for port 53 to the node's DNS server, which listens on another port. The table
 * has an effect only while the server renews its lease. See DESIGN.md. Pure.
 */
import { joinHostPort } from "#lib/base/host-port.ts";
import { type IpFamily, familyOf } from "#kube/kinds/ip-families.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { roundMs } from "#network/liveness/detector.ts";
import { dropRefusals } from "#network/nftables/drop-refusals.ts";
import { baseChain, emptyRuleset } from "#network/nftables/ruleset.ts";
import type { Chain, Ruleset } from "#network/nftables/ruleset.ts";

/** The port that clients use. */
export const dnsPort = 53;
/** The port of the server's sockets. It is privileged, so that no other user can take it during a restart. */
export const serverPort = 253;

/**
 * The server renews a lease by sending a heartbeat, a datagram of `bytes` bytes, to itself. New queries go to the
 * server for `servingMs`. For `listeningMs`, it also gets its open connections, and the queries that no other node can
 * take.
 */
export const leases = {
  starting: { bytes: 1, servingMs: undefined, listeningMs: 10_000, renewMs: 2_000 },
  /** Other nodes can take over. The heartbeat wakes the process together with the pings to them. */
  shared: { bytes: 2, servingMs: 900, listeningMs: 10_000, renewMs: roundMs },
  sole: { bytes: 3, servingMs: 15_000, listeningMs: 15_000, renewMs: 2_000 },
  /** The kernel rounds a shorter timeout down to zero, which means no timeout. */
  released: { bytes: 4, servingMs: 10, listeningMs: 2_000 },
  /** Replaces `shared` at the gateway, so that other nodes' queries wait during a stall. Their own node may be down. */
  gateway: { bytes: 5, servingMs: 3_000, listeningMs: 10_000 },
} as const;

const udpHeaderBytes = 8;

/** "rewrite" changes the port in each packet, which recent kernels forbid in a user namespace. */
export type RedirectMethod = "rewrite" | "dnat";

/** Cilium's DNS proxy has already claimed packets with this mark, and needs their original port. */
export const skipProxied = "meta mark & 0xf00 == 0x200 accept";

/** Each precedes the chain of compile-failover.ts at the same hook. */
export const priorities = {
  /** Before connection tracking and iptables' raw table. */
  raw: -310,
  /** Before every other DNAT rule. The first rule that translates a connection wins. */
  nat: -103,
  /** After every firewall and NetworkPolicy, which therefore see port 53. */
  deliver: 200,
};

export function dnsTable(family: IpFamily): string {
  return `${familySyntax[family].ip} trivet-dns`;
}

/** `addresses` are those at which the server listens. The first is the DNS Service's. */
export function compileRedirect(addresses: readonly string[], method: RedirectMethod): Ruleset {
  const serviceIP = addresses[0]!;
  const family = familyOf(serviceIP);
  const { ip, icmp, addressType } = familySyntax[family];
  const { table, collections, chains } = emptyRuleset(dnsTable(family));
  const addSet = (name: string, type: string, keys: string[] = []): void => {
    const elements = new Map(keys.map((key) => [key, ""]));
    collections.set(name, { type: "set", declaration: `type ${type}; flags dynamic,timeout;`, elements });
  };
  addSet("serving", addressType);
  // Replacing the table must not interrupt the server until its next heartbeat.
  addSet("listening", addressType, [`${serviceIP} timeout ${leases.starting.listeningMs}ms`]);
  if (method === "rewrite") addSet("translated", `${addressType} . inet_service`);

  const rules = (method === "rewrite" ? rewriteRules : dnatRules)(addresses);
  const own = `{ ${addresses.join(", ")} }`;
  const heartbeat = `udp sport ${serverPort} udp dport ${serverPort} ${ip} saddr ${own} ${ip} daddr ${own}`;
  const renew = (set: string, timeoutMs: number | undefined) =>
    timeoutMs === undefined ? "" : ` update @${set} { ${ip} saddr timeout ${timeoutMs}ms }`;
  const renewals = Object.values(leases).map(
    ({ bytes, servingMs, listeningMs }) =>
      `udp length ${udpHeaderBytes + bytes}${renew("serving", servingMs)}${renew("listening", listeningMs)}`,
  );
  // A refusal would fail the lookup. After a loss, the client tries again.
  const refusals = [
    ...dropRefusals(serviceIP, dnsPort),
    `${icmp} type destination-unreachable ${icmp} code port-unreachable ct direction reply ct original ${ip} daddr ${serviceIP} drop`,
  ];
  const all: Record<string, Chain> = {
    renew: { rules: [...renewals, "notrack"] },
    // Dropping a heartbeat on output would make its sender get an error.
    "raw-prerouting": baseChain("filter", "prerouting", priorities.raw, [`${heartbeat} drop`, rules.raw]),
    "raw-output": baseChain("filter", "output", priorities.raw, [
      `${heartbeat} goto renew`,
      ...rules.replies,
      rules.raw,
    ]),
    "nat-prerouting": baseChain("nat", "prerouting", priorities.nat, rules.nat),
    "nat-output": baseChain("nat", "output", priorities.nat, rules.nat),
    input: baseChain("filter", "input", priorities.deliver, [...refusals, ...rules.deliver]),
    forward: baseChain("filter", "forward", 0, refusals),
    output: baseChain("filter", "output", 0, refusals),
  };
  for (const [name, chain] of Object.entries(all)) chains.set(name, chain);
  return { table, collections, chains };
}

interface MethodRules {
  /** Keeps a UDP query away from the conntrack entry that its source port may have for another node. */
  raw: string;
  nat: string[];
  deliver: string[];
  replies: string[];
}

function rewriteRules(addresses: readonly string[]): MethodRules {
  const { ip } = familySyntax[familyOf(addresses[0]!)];
  const fromServer = `sport ${serverPort} ${ip} saddr { ${addresses.join(", ")} }`;
  const protocols = ["udp", "tcp"];
  return {
    raw: `udp dport ${dnsPort} ${ip} daddr @serving notrack`,
    // This changes nothing, but keeps host ports and other DNAT rules from taking the connection.
    nat: [`tcp dport ${dnsPort} ${ip} daddr @serving dnat to ${ip} daddr`],
    deliver: [
      skipProxied,
      // If another rule has translated a query to this address, conntrack must see the reply.
      `udp dport ${dnsPort} ${ip} daddr @listening ct status dnat update @translated { ${ip} saddr . udp sport timeout 10s }`,
      ...protocols.map(
        (protocol) =>
          `${protocol} dport ${dnsPort} ${ip} daddr @listening ${protocol} dport set ${serverPort}`,
      ),
    ],
    replies: [
      `udp ${fromServer} ${ip} daddr . udp dport != @translated notrack`,
      ...protocols.map((protocol) => `${protocol} ${fromServer} ${protocol} sport set ${dnsPort}`),
    ],
  };
}

function dnatRules(addresses: readonly string[]): MethodRules {
  const { ip } = familySyntax[familyOf(addresses[0]!)];
  return {
    raw: `udp dport ${dnsPort} ${ip} daddr @serving ct original zone set ${serverPort}`,
    nat: addresses.map(
      (address) =>
        `${ip} daddr ${address} meta l4proto { tcp, udp } th dport ${dnsPort} ${ip} daddr @serving dnat to ${joinHostPort(address, serverPort)}`,
    ),
    deliver: [],
    replies: [],
  };
}
