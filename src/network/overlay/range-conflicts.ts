/** Explains how a host's networks and routing rules conflict with the pod and Service ranges. Pure. */
import { describeOverlap, findOverlap } from "#cluster/state/range-overlaps.ts";
import type { ClusterRange } from "#cluster/state/range-overlaps.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { routingTables } from "#network/kernel/routing.ts";
import { familyFlags } from "#network/kernel/tools.ts";
import { findDiversion } from "./diversions.ts";
import type { Diversion } from "./diversions.ts";
import { describeRoute, isCatchAll, usedNetworks } from "./host-networks.ts";
import type { HostNetwork } from "./host-networks.ts";

export interface RangeConflict {
  /**
   * With `Overlap`, the range covers a network of the host. With `Diverted`, the host does not deliver packets to the
   * range. With `PartialOverlap`, the range is part of a larger network, which is harmless if no machine uses that part.
   */
  reason: "Overlap" | "Diverted" | "PartialOverlap";
  cause: string;
  nextStep: string;
}

const rangeFlags = { pod: "--cluster-cidr", Service: "--service-cidr" };

/** Returns at most one conflict for each range. */
export function rangeConflicts(
  ranges: readonly ClusterRange[],
  host: HostNetwork,
  nodeIP?: string,
): RangeConflict[] {
  // A neighbour entry expires, so it would come and go as a conflict.
  const networks = usedNetworks({ ...host, neighbours: [] });
  return ranges.flatMap((range): RangeConflict[] => {
    // A node can use a Service as its resolver.
    const overlap = findOverlap(
      range,
      networks.filter(({ kind }) => kind !== "resolver" || range.purpose === "pod"),
    );
    const diversion = range.isExternal
      ? undefined
      : (findDiversion(range.cidr, host) ?? findDiversion(range.cidr, host, nodeIP));
    const diverted = diversion && explainDiversion(range, diversion);
    // A VPN's route can cover the range exactly. Only its rule explains why the route takes precedence.
    const isRuleAtFault = overlap?.network.kind === "route" && diversion?.rule.target !== routingTables.main;
    if (diverted && (!overlap?.isTotal || isRuleAtFault)) return [diverted];
    if (overlap === undefined) return [];
    const recreate = `create the cluster again with another ${rangeFlags[range.purpose]}`;
    const cause = describeOverlap(overlap);
    return [
      overlap.isTotal
        ? { reason: "Overlap", cause, nextStep: `Disconnect or renumber that network, or ${recreate}.` }
        : {
            reason: "PartialOverlap",
            cause,
            nextStep: `If this host must reach other machines in ${range.cidr}, ${recreate}.`,
          },
    ];
  });
}

/** Returns a function that rates a range for a new cluster: 0 if it is free, and higher for a worse conflict. */
export function rangeRater(host: HostNetwork): (range: ClusterRange) => number {
  const networks = usedNetworks(host);
  return (range) => {
    const overlap = findOverlap(range, networks);
    if (overlap?.isTotal) return 3;
    // A rule that diverts all traffic is no reason to prefer another range.
    const specific = {
      routes: host.routes.filter(
        ({ destination, table }) =>
          !isCatchAll(destination) ||
          host.rules.some((rule) => rule.target === table && !isCatchAll(rule.destination)),
      ),
      rules: host.rules.filter(({ action, destination }) => action !== "reject" || !isCatchAll(destination)),
    };
    if (!range.isExternal && findDiversion(range.cidr, specific)) return 2;
    return overlap === undefined ? 0 : 1;
  };
}

function explainDiversion({ cidr, purpose }: ClusterRange, { rule, route }: Diversion): RangeConflict {
  const range = `the ${purpose} range ${cidr}`;
  if (route?.table === routingTables.main)
    return {
      reason: "Diverted",
      cause: `${describeRoute(route)} hides a part of ${range}`,
      nextStep: "Delete that route.",
    };
  const action = route === undefined ? `rejects ${range}` : `sends ${range} to ${describeRoute(route)}`;
  const command = `ip ${familyFlags[familyOf(cidr)]} rule add to ${cidr} lookup main priority ${Math.max(rule.priority - 1, 0)}`;
  return {
    reason: "Diverted",
    cause: `routing rule ${rule.priority} ${action}`,
    nextStep: `Exclude ${cidr} from the VPN or other software that added the rule, or run "${command}" on that host after each boot.`,
  };
}
