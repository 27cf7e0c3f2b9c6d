/**
 * Runs only Trivet's Service proxy or DNS server, against any API server. Flags: --part=proxy|dns --kubeconfig=FILE
 * --address=IP.
 */
import { parseArgs } from "node:util";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { createInformer } from "#kube/client/informer.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { Node } from "#kube/kinds/resources.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import { Metrics } from "#lib/base/metrics.ts";
import { listen } from "#network/dns/listener.ts";
import { startDns } from "#network/dns/start.ts";
import { AddedServiceCidrs } from "#network/proxy/added-service-cidrs.ts";
import { hostRunner as run } from "#network/kernel/tools.ts";
import { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import { startProxy } from "#network/proxy/proxy.ts";

const text = { type: "string", default: "" } as const;
const { values } = parseArgs({ options: { part: text, kubeconfig: text, address: text } });
const { handler } = httpsTransport(readKubeconfig(values.kubeconfig).transport);
const client = createClient({ transport: handler, userAgent: "bench" });
const logger = { debug() {}, info() {}, warn: console.error, error: console.error };
const common = { client, clock, logger, metrics: new Metrics() };

if (values.part === "dns") {
  const { handle } = startDns({
    ...common,
    nodeName: "bench",
    clusterDomain: "cluster.local",
    dnsServiceIP: "10.96.0.10",
    upstreams: [],
    avoids: () => false,
  });
  await listen(values.address, 53, handle);
} else {
  const nodes = createInformer<Node>({ ...common, resource: resources.nodes });
  const ranges = { clusterCidr: "10.42.0.0/16", serviceCidr: "10.96.0.0/16" };
  const node = { name: "bench", nodeIPs: [values.address], ownServiceIPs: [], ...ranges };
  const machines = new ReachabilityTracker(clock, logger);
  startProxy({
    ...common,
    run,
    node,
    nodes,
    machines,
    ranges: new AddedServiceCidrs({ ...common, node, nodes }),
  });
}
