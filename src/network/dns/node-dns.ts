/** Runs the DNS server behind a node's frontend, publishes it in the kube-dns Service, and reports its failures. */
import { encode } from "dns-packet";

import type { Informer } from "#kube/client/types.ts";
import { networkConditions } from "#kube/contracts/conditions.ts";
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import type { Component } from "#lib/async/lifecycle.ts";
import { sleep } from "#lib/async/wait.ts";
import { peerAddresses } from "#network/overlay/compile-overlay.ts";
import type { Node } from "#network/state/objects.ts";
import { ProblemReporter } from "#network/state/problem-reporter.ts";
import { exchange } from "./exchange.ts";
import type { DnsFrontend } from "./frontend.ts";
import { publishNodeSlice } from "./kube-dns.ts";
import { startDns } from "./start.ts";
import type { DnsOptions } from "./start.ts";

export interface NodeDnsOptions extends Omit<DnsOptions, "ownAddresses"> {
  isWorker?: boolean;
}

/** After `close`, the frontend still answers from the last state of the zone. */
export interface NodeDns extends Component {
  /** Call this when the network has started. An external CNI plugin needs no further call. */
  attach(nodes: Informer<Node>): Promise<void>;
  /** Call this when the pod bridge is ready, and when a new pod CIDR has changed its address. */
  moveTo(gatewayIP: string): void;
  /** Restores the rules if another process has removed them. */
  repair(): void;
}

/** While the server cannot read the API, it checks this often that another node still answers. */
const probe = { intervalMs: 10_000, timeoutMs: 3_000 };

export function startNodeDns(frontend: DnsFrontend, options: NodeDnsOptions): NodeDns {
  const { logger } = options;
  const server = startDns({ ...options, ownAddresses: () => frontend.addresses() });
  const starting = new AbortController();
  let publisher: Component | undefined;
  let reporter: ProblemReporter | undefined;
  Promise.race([server.whenSynced(), whenNobodyAnswers(options, starting.signal)])
    .then(
      () => frontend.serve(server.handle),
      () => logger.debug("the DNS server stopped before it had read the Services"),
    )
    .finally(() => starting.abort());
  return {
    async attach(nodes) {
      reporter = followNodes(frontend, nodes, options);
      if (!frontend.options.hasExternalCni) return;
      frontend.setNetwork(undefined);
      if (options.isWorker) return;
      publisher = (await import("./shared-slice.ts")).publishSharedSlice(options, server.slices);
    },
    moveTo(gatewayIP) {
      frontend.setNetwork(gatewayIP);
      void publisher?.close();
      publisher = publishNodeSlice(options, server.slices, gatewayIP);
    },
    repair: () => frontend.repair(),
    async close() {
      starting.abort();
      for (const each of [publisher, reporter, server]) await each?.close();
    },
  };
}

/** Tells the frontend of the other nodes, and reports its failures as a condition of this one. */
function followNodes(frontend: DnsFrontend, nodes: Informer<Node>, options: NodeDnsOptions): ProblemReporter {
  const node = { name: options.nodeName };
  const subjects = { apiVersion: "v1", kind: "Node", informer: nodes };
  const reporter = new ProblemReporter(networkConditions.dns, subjects, { ...options, node, nodes });
  frontend.onResult = (message) =>
    reporter.report(message === undefined ? undefined : { reason: "ServerNotStarted", message });
  const update = () => frontend.setPeers(peerAddresses(nodes.list(), node));
  const addressesOf = (each?: Node) => peerAddresses(each ? [each] : [], node).join();
  const burst = new BurstTrigger(options.clock, update);
  nodes.onChange((current, old) => {
    if (nodes.synced && addressesOf(current) !== addressesOf(old))
      burst.trigger((current ?? old)!.metadata.name);
  });
  nodes.whenSynced().then(update, () => options.logger.debug("the node stopped before it listed the Nodes"));
  return reporter;
}

/** Without the API, the server can only forward external names. That is worse than another node, but better than none. */
async function whenNobodyAnswers(
  { clock, clusterDomain, dnsServiceIP }: NodeDnsOptions,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    await sleep(probe.intervalMs, { clock, signal });
    const query = encode({ questions: [{ type: "SOA", name: clusterDomain }] });
    const reply = await exchange(dnsServiceIP, query, AbortSignal.timeout(probe.timeoutMs)).catch(
      () => undefined,
    );
    if (reply === undefined) return;
  }
}
