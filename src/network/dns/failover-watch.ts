/** Keeps the plan of compile-failover.ts current, for the owner of the Service table. */
import type { Informer } from "#kube/client/types.ts";
import { type IpFamily, filterByFamily } from "#kube/kinds/ip-families.ts";
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import { equalJson } from "#lib/base/json.ts";
import type { Clock } from "#lib/base/ports.ts";
import type { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import type { Node } from "#network/state/objects.ts";
import { planFailover, servesDns } from "./compile-failover.ts";
import type { DnsFailover, FailoverNode } from "./compile-failover.ts";

interface FailoverWatchOptions {
  node: FailoverNode & { ownServiceIPs: readonly string[] };
  nodes: Informer<Node>;
  machines: ReachabilityTracker;
  clock: Clock;
}

export interface FailoverWatch {
  /** Returns undefined unless the DNS Service's address is of this family. */
  planFor(family: IpFamily): DnsFailover | undefined;
  stop(): void;
}

export function watchFailover(
  { node, nodes, machines, clock }: FailoverWatchOptions,
  onChange: () => void,
): FailoverWatch {
  let plan: DnsFailover | undefined;
  const invalidate = (): void => {
    plan = undefined;
    onChange();
  };
  const burst = new BurstTrigger(clock, invalidate);
  const inputsOf = (each?: Node) => each && [servesDns(each), each.spec?.podCIDR, each.status?.addresses];
  const subscriptions = [
    machines.onAvoidance(invalidate),
    nodes.onChange((current, old) => {
      if (!equalJson(inputsOf(current), inputsOf(old))) burst.trigger((current ?? old)!.metadata.name);
    }),
    () => burst.cancel(),
  ];
  return {
    planFor(family) {
      const [serviceIP] = filterByFamily(family, node.ownServiceIPs);
      if (serviceIP === undefined) return undefined;
      return (plan ??= planFailover(serviceIP, node, nodes.list(), machines.avoidance.covers));
    },
    stop: () => subscriptions.forEach((unsubscribe) => unsubscribe()),
  };
}
