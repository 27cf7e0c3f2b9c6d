/** Loads the node side of Trivet's built-in load balancer when the first LoadBalancer Service needs it. */
import { existsSync } from "node:fs";
import type { HostReachability } from "#kube/contracts/host-reachability.ts";
import type { Logger } from "#lib/base/ports.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { balancerReasonOf } from "#kube/contracts/load-balancing.ts";
import type { Service } from "#network/state/objects.ts";
import type { NodePaths } from "#cluster/state/paths.ts";
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import type { Component } from "#lib/async/lifecycle.ts";
import { startOnDemand } from "#lib/async/on-demand.ts";

interface NodeContext {
  identity: NodeIdentity;
  paths: NodePaths;
  /** Reports which other nodes respond to pings. */
  machines: HostReachability;
  /** Whether the node needs this port itself. */
  isReserved: (port: number, isUdp: boolean) => boolean;
  logger: Logger;
}

/** `serviceInformer` is shared with the kubelet. `rulesReady` resolves when the node can forward Service traffic. */
export function startBalancerOnDemand(
  { identity, paths, machines, isReserved, logger }: NodeContext,
  client: Client,
  serviceInformer: Informer,
  rulesReady: Promise<unknown>,
): Component {
  const services = serviceInformer as Informer<Service>;
  const managed = new Map<string, Service>();
  let canStart = false;
  const balancer = startOnDemand({
    name: "starting the load balancer",
    clock,
    logger,
    isNeeded: () => canStart && (managed.size > 0 || existsSync(paths.balancerMark)),
    start: async () =>
      (await import("./start.ts")).startBalancer({
        client,
        nodeName: identity.name,
        services: managed,
        needsPort: (name) => isReserved(Number.parseInt(name), name.endsWith("/UDP")),
        markPath: paths.balancerMark,
        machines,
        clock,
        logger,
      }),
    refresh: (started) => started.trigger(),
  });
  const burst = new BurstTrigger(clock, balancer.trigger);

  function onServiceChange(service: Service | undefined, old?: Service): void {
    const { namespace, name } = (service ?? old)!.metadata;
    const key = `${namespace}/${name}`;
    if (service !== undefined && balancerReasonOf(service) !== undefined) managed.set(key, service);
    else if (!managed.delete(key)) return;
    burst.trigger(key);
  }

  for (const service of services.list()) onServiceChange(service);
  services.onChange(onServiceChange);
  Promise.all([services.whenSynced(), rulesReady]).then(
    () => {
      canStart = true;
      balancer.trigger();
    },
    () => logger.debug("the node stopped before its load balancer started"),
  );
  return {
    async close() {
      burst.cancel();
      await balancer.close();
    },
  };
}
