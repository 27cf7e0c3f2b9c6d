/**
 * The service proxy's shell: follows Services and EndpointSlices, applies their rules, and then has the kernel forget the
 * UDP flows that the rules no longer mean.
 */
import { networkInterfaces } from "node:os";

import type { Clock, Logger } from "#base/ports.ts";
import { createInformer } from "#client/informer.ts";
import type { Client, Informer } from "#client/types.ts";
import type { RunCommand } from "./command.ts";
import { compileServicePorts } from "./compile-rules.ts";
import type { ProxyNode } from "./compile-rules.ts";
import { isStale, udpTargets, unsettledTargets } from "./conntrack.ts";
import type { UdpTargets } from "./conntrack.ts";
import { serveWhenFree } from "./health-server.ts";
import { deleteUdpFlows } from "./kernel/flows.ts";
import { resources } from "./objects.ts";
import type { EndpointSlice, Node, Service } from "./objects.ts";
import { ProxyHealth } from "./proxy-health.ts";
import { Reconciler } from "./reconciler.ts";
import { RulesetApplier } from "./ruleset-applier.ts";
import { servicePorts } from "./service-port.ts";

export interface ProxyOptions {
  client: Client;
  node: Omit<ProxyNode, "zone">;
  nodes: Informer<Node>;
  clock: Clock;
  logger: Logger;
  run: RunCommand;
}

export interface ServiceProxy {
  /** Resolves when the rules stand for the first time; rejects if it is closed before it knows the Services. */
  readonly ready: Promise<void>;
  /** Writes the rules again if someone has taken them away. */
  repair(): void;
  close(): Promise<void>;
}

/** kube-proxy's, where load balancers and tools look. */
const healthAddress = { host: "0.0.0.0", port: 10_256 };
const metricsAddress = { host: "127.0.0.1", port: 10_249 };

export function startProxy({ client, node, nodes, clock, logger, run }: ProxyOptions): ServiceProxy {
  const services = createInformer<Service>({ client, clock, logger, resource: resources.services });
  const slices = createInformer<EndpointSlice>({ client, clock, logger, resource: resources.endpointSlices });
  const informers = [nodes, services, slices];
  const ready = Promise.withResolvers<void>();
  const applier = new RulesetApplier(run, logger);
  const health = new ProxyHealth(clock, () => nodes.get(node.name));
  const servers = [
    serveWhenFree(healthAddress, (path) => health.answerHealthPort(path), clock, logger),
    serveWhenFree(metricsAddress, (path) => health.answerMetricsPort(path), clock, logger),
  ];
  let settled: UdpTargets = new Map();

  const reconciler = new Reconciler(
    { name: "service proxy", clock, logger, gatherMs: 20, resyncMs: 30_000 },
    async () => {
      if (!informers.every((informer) => informer.synced)) return;
      health.beginUpdate();
      const zone = zoneOf(nodes.get(node.name));
      const view = zone === undefined ? node : { ...node, zone };
      const ports = servicePorts(services.list(), slices.list(), view);
      const outcome = await applier.apply(compileServicePorts(ports, view));
      health.endUpdate();
      ready.resolve();
      const targets = udpTargets(ports.filter(({ clusterIP }) => !node.ownServiceIPs.includes(clusterIP)));
      // Flows that began while there were no rules, or other ones, can lead anywhere: all addresses count as new.
      if (outcome === "replaced")
        settled = new Map([...settled].filter(([address]) => !targets.has(address)));
      try {
        await forgetStaleFlows(unsettledTargets(settled, targets));
        settled = targets;
      } catch (error) {
        // No failure of the run, whose back-off would hold up the rules. The next one tries again.
        logger.warn("stale UDP flows can't be deleted", { error: String(error) });
      }
    },
  );
  const trigger = () => reconciler.trigger();
  services.onChange(trigger);
  slices.onChange(trigger);
  nodes.onChange((now, old) => {
    if (zoneOf(now) !== zoneOf(old)) trigger();
  });
  Promise.all(informers.map((informer) => informer.whenSynced())).then(trigger, ready.reject);

  return {
    ready: ready.promise,
    repair() {
      if (applier.isLost()) trigger();
    },
    async close() {
      services.stop();
      slices.stop();
      await Promise.all([reconciler, ...servers].map((each) => each.close()));
    },
  };
}

async function forgetStaleFlows(targets: UdpTargets): Promise<void> {
  if (targets.size === 0) return;
  const addresses = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  const nodeIPs = new Set(addresses.map(({ address }) => address));
  await deleteUdpFlows((flow) => isStale(flow, targets, nodeIPs));
}

function zoneOf(node: Node | undefined): string | undefined {
  return node?.metadata.labels?.["topology.kubernetes.io/zone"];
}
