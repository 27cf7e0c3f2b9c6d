/**
 * Combines all filters into one test of whether a pod fits on a node. Whatever does not depend on the node is computed
 * once per pod. A node with nominated pods, or without its victims, is tested as a `PodChange` to that result.
 */
import { featuresToRun } from "#kube/kinds/core/declared-features.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { dynamicResources } from "./devices.ts";
import { interPodAffinity } from "./inter-pod-affinity.ts";
import { createNodeEvaluator, firstFilterFailure } from "./node-evaluation.ts";
import type { NodeEvaluator, PreparedFilter } from "./node-evaluation.ts";
import { withPods } from "./node-info.ts";
import { permittedNodeNames } from "./node-selection.ts";
import { topologySpread } from "./spread.ts";
import type { FilterFailure, FilterPlugin, NodeInfo, Blocker, Snapshot } from "./types.ts";
import { volumeFilters } from "./volume-filters.ts";

/** It reads live topology counts, so it is valid only until the next pod or snapshot is examined. */
export interface Fit {
  pod: Pod;
  snapshot: Snapshot;
  /** If set, every node is rejected for this reason. */
  blocker: Blocker | undefined;
  evaluate: NodeEvaluator;
  /** Returns the first reason that the pod does not fit on the node at this index of the snapshot. */
  check: (info: NodeInfo, index: number) => FilterFailure | undefined;
  /** Like `check`, once these pods have left a node whose rejection is resolvable. */
  checkWithout: (info: NodeInfo, removed: readonly Pod[]) => FilterFailure | undefined;
}

const declaredFeatures: FilterPlugin = {
  name: "NodeDeclaredFeatures",
  prepare({ spec }) {
    const needed = featuresToRun(spec);
    if (needed.length === 0) return undefined;
    return ({ node }) =>
      needed.every((feature) => node.status.declaredFeatures?.includes(feature))
        ? undefined
        : { reasons: ["node(s) didn't match Pod's required features"], resolvable: false };
  },
};

/** These follow the node-local filters. Only the first reason is reported, so the order shows in messages. */
const plugins = [...volumeFilters, topologySpread, interPodAffinity, dynamicResources, declaredFeatures];

const notNamed: FilterFailure = {
  plugin: "NodeAffinity",
  reasons: ["node(s) didn't satisfy plugin(s) [NodeAffinity]"],
  resolvable: false,
};

export function fitOf(pod: Pod, snapshot: Snapshot): Fit {
  const evaluate = createNodeEvaluator(pod, snapshot.devices?.fromClasses ?? []);
  const nowhere = (plugin: string, reason: string): Fit => {
    const failure = { plugin, reasons: [reason], resolvable: false };
    const check = (): FilterFailure => failure;
    return { pod, snapshot, blocker: { plugin, reason }, evaluate, check, checkWithout: check };
  };
  const names = permittedNodeNames(pod);
  if (names?.size === 0) return nowhere("NodeAffinity", "pod affinity terms conflict");
  const filters: PreparedFilter[] = [];
  for (const plugin of plugins) {
    const filter = plugin.prepare(pod, snapshot);
    if (typeof filter === "string") return nowhere(plugin.name, filter);
    if (filter !== undefined) filters.push({ name: plugin.name, filter });
  }
  const { nominees } = snapshot;
  const checkWithout: Fit["checkWithout"] = (info, removed) => {
    const added = nominees?.get(info.name) ?? [];
    const gone = new Set(removed);
    const changed = withPods(info, [...info.pods.filter((each) => !gone.has(each)), ...added]);
    return evaluate(changed, undefined).failure ?? firstFilterFailure(filters, changed, { added, removed });
  };
  const check: Fit["check"] = (info, index) => {
    if (names?.has(info.name) === false) return notNamed;
    if (nominees?.has(info.name)) return checkWithout(info, []);
    return evaluate(info, index).failure ?? firstFilterFailure(filters, info);
  };
  return { pod, snapshot, blocker: undefined, evaluate, check, checkWithout };
}
