/**
 * The service proxy's shell: follows Services and EndpointSlices, applies their rules, and then has the kernel forget the
 * flows that the rules no longer mean.
 */
import { Metrics } from "#base/metrics.ts";
import type { Clock, Logger } from "#base/ports.ts";
import { createInformer } from "#client/informer.ts";
import { Reconciler } from "#client/reconciler.ts";
import type { Client, Informer } from "#client/types.ts";
import type { AddedRanges } from "./added-ranges.ts";
import type { RunCommand } from "./command.ts";
import { compileServicePorts } from "./compile-rules.ts";
import type { ProxyNode } from "./compile-rules.ts";
import { serveWhenFree } from "./health-server.ts";
import type { KnownMachines } from "./liveness/known-machines.ts";
import { resources } from "./objects.ts";
import type { EndpointSlice, Node, Service } from "./objects.ts";
import { ProxyHealth } from "./proxy-health.ts";
import { ProxyMeter } from "./proxy-meter.ts";
import { RulesetApplier } from "./ruleset-applier.ts";
import { servicePorts } from "./service-port.ts";
import { StaleFlows } from "./stale-flows.ts";

export interface ProxyOptions {
  client: Client;
  node: Omit<ProxyNode, "zone">;
  nodes: Informer<Node>;
  ranges: AddedRanges;
  machines: KnownMachines;
  clock: Clock;
  logger: Logger;
  run: RunCommand;
  metrics?: Metrics | undefined;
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

export function startProxy({
  client,
  node,
  nodes,
  ranges,
  machines,
  clock,
  logger,
  run,
  metrics = new Metrics(),
}: ProxyOptions): ServiceProxy {
  const services = createInformer<Service>({ client, clock, logger, resource: resources.services });
  const slices = createInformer<EndpointSlice>({ client, clock, logger, resource: resources.endpointSlices });
  const informers = [nodes, services, slices];
  const ready = Promise.withResolvers<void>();
  const applier = new RulesetApplier(run, logger);
  const health = new ProxyHealth(clock, () => nodes.get(node.name), metrics);
  const meter = new ProxyMeter(metrics, clock);
  const servers = [
    serveWhenFree(healthAddress, (path) => health.answerHealthPort(path), clock, logger),
    serveWhenFree(metricsAddress, (path) => health.answerMetricsPort(path), clock, logger),
  ];
  const staleFlows = [new StaleFlows("tcp"), new StaleFlows("udp"), new StaleFlows("sctp")];

  const reconciler = new Reconciler(
    { name: "service proxy", clock, logger, gatherMs: 20, resyncMs: 30_000 },
    async () => {
      if (!informers.every((informer) => informer.synced)) return;
      health.beginUpdate();
      const endSync = meter.beginSync();
      const zone = zoneOf(nodes.get(node.name));
      const { avoidance } = machines;
      const view = {
        ...node,
        addedRanges: ranges.current,
        avoids: avoidance.covers,
        ...(zone === undefined ? {} : { zone }),
      };
      const ports = servicePorts(services.list(), slices.list(), view);
      const outcome = await applier.apply(compileServicePorts(ports, view));
      health.endUpdate();
      endSync();
      ready.resolve();
      const proxied = ports.filter(({ clusterIP }) => !node.ownServiceIPs.includes(clusterIP));
      if (outcome === "replaced") for (const each of staleFlows) each.doubtAll();
      try {
        for (const each of staleFlows) await each.forget(proxied, avoidance);
      } catch (error) {
        // No failure of the run, whose back-off would hold up the rules. The next one tries again.
        logger.warn("stale flows can't be deleted", { error: String(error) });
      }
    },
  );
  const trigger = () => reconciler.trigger();
  const unsubscribe = machines.onAvoidance(trigger);
  services.onChange(trigger);
  slices.onChange((slice, old) => {
    meter.sliceChanged(slice, old);
    trigger();
  });
  ranges.onChange(trigger);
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
      unsubscribe();
      services.stop();
      slices.stop();
      await Promise.all([reconciler, ...servers].map((each) => each.close()));
    },
  };
}

function zoneOf(node: Node | undefined): string | undefined {
  return node?.metadata.labels?.["topology.kubernetes.io/zone"];
}
