/**
 * Runs the node side of the built-in load balancer, which is loaded when the first LoadBalancer Service needs it. It
 * publishes the node's subnets and free ports in a Node annotation (the "offer"), from which the controller assigns
 * addresses to Services. It also announces the node's share of the address pool with ARP or NDP.
 */
import { rmSync, writeFileSync } from "node:fs";

import type { HostReachability } from "#kube/contracts/host-reachability.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { createEventRecorder, targetOf } from "#kube/client/event-recorder.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import { objectKey } from "#kube/client/object-store.ts";
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Client } from "#kube/client/types.ts";
import * as balancing from "#kube/contracts/load-balancing.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { EndpointSlice, Node, Service } from "#network/state/objects.ts";
import { hostRunner } from "#network/kernel/tools.ts";
import { HostListeners } from "#network/kernel/listeners.ts";
import { removeTable } from "#network/nftables/ruleset-applier.ts";
import { serviceKeysOf } from "#network/proxy/service-port.ts";
import { removeApiRefusalFilter } from "./api-refusal-filter.ts";
import { isFloating, readAddresses, readLinks, removeFloatingAddress } from "./link/devices.ts";
import { PoolAnnouncer } from "./pool-announcer.ts";
import type { PoolView } from "./pool-announcer.ts";
import { hasLocalTrafficPolicy, poolAddresses, requestedPorts } from "./service-addresses.ts";
import { poolFilterTable } from "./pool-filter.ts";
import { AddressConflicts } from "./address-conflicts.ts";

export interface BalancerOptions {
  client: Client;
  nodeName: string;
  /** The Services that the load balancer controller manages, by "namespace/name". */
  services: ReadonlyMap<string, Service>;
  /** Whether the node needs this port ("22/TCP"), even while nothing listens there. */
  needsPort(port: string): boolean;
  /**
   * This file exists while the node has state to clean up. It makes the next process start the balancer even without a
   * Service.
   */
  markPath: string;
  /** Reports which other nodes respond to pings. */
  machines: HostReachability;
  clock: Clock;
  logger: Logger;
}

export interface Balancer {
  /** Call this when the Services have changed. */
  trigger(): void;
  /** The addresses stay assigned. */
  close(): Promise<void>;
}

/** The resync finds new listeners, new links and resolved address conflicts. */
const offerResyncMs = 30_000;

export function startBalancer(options: BalancerOptions): Balancer {
  const { client, nodeName, machines, clock, logger } = options;
  const nodes = createInformer<Node>({
    client,
    clock,
    logger,
    resource: resources.nodes,
    transform: slimNode,
  });
  const balancerNodes = () => nodes.list().map(balancing.toBalancerNode);
  const recorder = createEventRecorder({ client, clock, logger, component: "load-balancer", host: nodeName });
  let listeners: HostListeners | undefined;
  let slices: IndexedInformer<EndpointSlice> | undefined;

  const conflicts = new AddressConflicts(clock, (found) => {
    offerReconciler.trigger();
    if (found === undefined) return pool.trigger();
    const message = `Address ${found.address} is not announced because it is already in use (${found.mac})`;
    for (const service of poolAddresses([...options.services.values()]).get(found.address)?.services ?? [])
      recorder.event(targetOf(service), "Warning", "AddressInUse", message);
  });
  const pool = new PoolAnnouncer({ nodeName, view, conflicts, machines, clock, logger });
  const burst = new BurstTrigger(clock, () => pool.trigger());
  const offerReconciler = new Reconciler(
    {
      name: "updating the node's load balancer annotation",
      clock,
      logger,
      coalesceMs: 20,
      resyncMs: offerResyncMs,
    },
    async () => {
      const node = nodes.get(nodeName);
      if (node === undefined) return;
      const isNeeded = options.services.size > 0;
      if (isNeeded) writeFileSync(options.markPath, "", { flag: "a" });
      await conflicts.probe(conflicts.list(), balancerNodes());
      listeners ??= new HostListeners(balancing.offerOf(node)?.busyPorts ?? []);
      const offer = isNeeded
        ? JSON.stringify(await buildOffer(node, conflicts, listeners, options))
        : undefined;
      if (offer !== node.metadata.annotations?.[balancing.offerAnnotation]) {
        const metadata = { annotations: { [balancing.offerAnnotation]: offer ?? null } };
        await client.patch(resources.nodes, undefined, nodeName, "merge", { metadata });
      }
      if (!isNeeded && pool.isIdle) rmSync(options.markPath, { force: true });
    },
  );

  function view(): PoolView | undefined {
    const addresses = poolAddresses([...options.services.values()]);
    if ([...addresses.values()].some(({ services }) => services.some(hasLocalTrafficPolicy)))
      slices ??= watchSlices();
    if (!nodes.synced || slices?.synced === false) return undefined;
    const servingNodes = (service: Service) =>
      balancing.servingNodes(slices!.byIndex("service", objectKey(service)));
    return { addresses, nodes: balancerNodes(), servingNodes };
  }

  function watchSlices(): IndexedInformer<EndpointSlice> {
    const resource = resources.endpointSlices;
    const indexes = { service: serviceKeysOf };
    const informer = createInformer({ client, clock, logger, resource, indexes, transform: slimSlice });
    informer.onChange((slice, old) => {
      if (informer.synced && serviceKeysOf((slice ?? old)!).some((key) => options.services.has(key)))
        burst.trigger(objectKey((slice ?? old)!));
    });
    informer.whenSynced().then(reconcileAll, () => {});
    return informer;
  }

  function reconcileAll(): void {
    pool.trigger();
    offerReconciler.trigger();
  }

  nodes.onChange((node, old) => {
    if (!balancing.balancerNodeChanged(node, old)) return;
    burst.trigger((node ?? old)!.metadata.name);
    if (node?.metadata.name === nodeName) offerReconciler.trigger();
  });
  // `whenSynced` rejects only when the informer is stopped, here and in `watchSlices`.
  nodes.whenSynced().then(reconcileAll, () => {});
  return {
    trigger: reconcileAll,
    async close() {
      burst.cancel();
      await Promise.all([pool.close(), offerReconciler.close()]);
      nodes.stop();
      slices?.stop();
    },
  };
}

/** Removes the addresses and rules that this module has added to the host. */
export async function removeBalancer(): Promise<void> {
  for (const address of readAddresses().filter(isFloating)) removeFloatingAddress(address);
  await removeTable(hostRunner, poolFilterTable);
  await removeApiRefusalFilter();
}

async function buildOffer(
  node: Node,
  conflicts: AddressConflicts,
  listeners: HostListeners,
  options: BalancerOptions,
): Promise<balancing.Offer> {
  const links = readLinks();
  const requested = requestedPorts([...options.services.values()]);
  const { addresses } = balancing.toBalancerNode(node);
  const listening = await listeners.filterBusy(requested, addresses, options.clock.monotonicMs());
  const isBusy = (port: string): boolean => options.needsPort(port) || listening.includes(port);
  return {
    subnets: [...new Set(links.flatMap(({ subnets }) => subnets))].sort(),
    macs: [...new Set(links.map(({ mac }) => mac))].sort(),
    freePorts: requested.filter((port) => !isBusy(port)),
    busyPorts: requested.filter(isBusy),
    foreignAddresses: conflicts.list(),
  };
}

function slimNode({ metadata, status: { conditions = [], addresses = [] } = {} }: Node): Node {
  delete metadata.managedFields;
  return { metadata, status: { conditions, addresses } };
}

function slimSlice({ metadata, addressType, endpoints }: EndpointSlice): EndpointSlice {
  delete metadata.managedFields;
  const slim = (endpoints ?? []).map(({ nodeName = "", conditions = {} }) => ({
    addresses: [],
    nodeName,
    conditions,
  }));
  return { metadata, addressType, endpoints: slim };
}
