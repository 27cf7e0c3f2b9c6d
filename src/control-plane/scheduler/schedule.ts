/** Decides where a pod runs: on the best of the nodes that fit, or else on a node whose pods it preempts. */
import { devicePostFilterMessage } from "./devices.ts";
import { failureMessage } from "./failure-message.ts";
import { fitOf } from "./fit.ts";
import type { Fit } from "./fit.ts";
import type { NodeEvaluation } from "./node-evaluation.ts";
import { findPreemption } from "./preemption.ts";
import type { Preemption } from "./preemption.ts";
import { bestNodes } from "./ranking.ts";
import type { FilterFailure, NodeInfo, Snapshot } from "./types.ts";
import { volumeBindingsOn } from "./volume-filters.ts";
import type { VolumeBindings } from "./volume-demand.ts";
import type { Pod } from "#kube/kinds/resources.ts";

export interface Placed {
  type: "bind";
  nodeName: string;
  volumes: VolumeBindings;
}

export interface Unschedulable {
  type: "unschedulable";
  message: string;
  preemption: Preemption | undefined;
  /** If false, the pod is nominated for the node of `preemption`, or for none. */
  keepsNomination: boolean;
  /** The plugins that rejected nodes. They determine which changes justify another attempt. */
  rejectedBy: ReadonlySet<string>;
}

interface Placement {
  /** The nodes that tie for the best score, in scan order. */
  winners: NodeInfo[];
  /** If there are no winners, the reason of each node, in scan order. */
  rejections: Map<NodeInfo, FilterFailure>;
  /** The number of nodes that were scanned. The next pod should start that much further on. */
  examined: number;
}

/** `choose` breaks a tie by returning an index below `count`. Throws AllocationError. */
export function schedule(
  pod: Pod,
  snapshot: Snapshot,
  choose: (count: number) => number,
  startIndex = 0,
): (Placed | Unschedulable) & { examined: number } {
  const fit = fitOf(pod, snapshot);
  const { winners, rejections, examined } = onNominatedNode(fit) ?? scan(fit, startIndex);
  const winner = winners[winners.length > 1 ? choose(winners.length) : 0];
  if (winner === undefined) return { ...explain(fit, rejections), examined };
  return { type: "bind", nodeName: winner.name, volumes: volumeBindingsOn(winner, pod, snapshot), examined };
}

/** Returns every node that `schedule` might choose, without preemption. `nodesToFind` overrides the sample size. */
export function predictPlacement(
  pod: Pod,
  snapshot: Snapshot,
  startIndex: number,
  nodesToFind?: number,
): Placement {
  return scan(fitOf(pod, snapshot), startIndex, nodesToFind);
}

function onNominatedNode({ pod, snapshot: { nodes }, check }: Fit): Placement | undefined {
  const { nominatedNodeName } = pod.status;
  const index = nominatedNodeName ? nodes.findIndex(({ name }) => name === nominatedNodeName) : -1;
  if (index < 0 || check(nodes[index]!, index) !== undefined) return undefined;
  return { winners: [nodes[index]!], rejections: new Map(), examined: 0 };
}

function scan(fit: Fit, startIndex: number, nodesToFind = sampleSize(fit.snapshot.nodes.length)): Placement {
  const { nodes } = fit.snapshot;
  const candidates: NodeInfo[] = [];
  const evaluations: NodeEvaluation[] = [];
  const rejected: [NodeInfo, FilterFailure][] = [];
  let examined = 0;
  while (examined < nodes.length && candidates.length < nodesToFind) {
    const index = (startIndex + examined++) % nodes.length;
    const info = nodes[index]!;
    const failure = fit.check(info, index);
    if (failure === undefined) {
      candidates.push(info);
      evaluations.push(fit.evaluate(info, index));
    } else if (candidates.length === 0) rejected.push([info, failure]);
  }
  return {
    winners: bestNodes(fit.pod, candidates, evaluations, fit.snapshot),
    rejections: new Map(candidates.length === 0 ? rejected : []),
    examined: fit.blocker === undefined ? examined : 0,
  };
}

/** The share of nodes to compare falls from 50% to 5% as the cluster grows. */
function sampleSize(nodeCount: number): number {
  const percent = Math.max(5, 50 - Math.trunc(nodeCount / 125));
  return Math.max(100, Math.trunc((nodeCount * percent) / 100));
}

function explain(fit: Fit, rejections: ReadonlyMap<NodeInfo, FilterFailure>): Unschedulable {
  const { blocker, snapshot } = fit;
  const rejectedBy = new Set(rejections.values().map(({ plugin }) => plugin));
  const base = { type: "unschedulable", preemption: undefined, keepsNomination: false, rejectedBy } as const;
  const message = (...endings: string[]): string =>
    failureMessage(snapshot.nodes.length, blocker?.reason, rejections, endings);
  if (snapshot.nodes.length === 0) return { ...base, message: "no nodes available to schedule pods" };
  // kube-scheduler's message has this odd ending too.
  if (blocker !== undefined && blocker.plugin !== "DynamicResources")
    return { ...base, message: message("not found"), keepsNomination: true };
  const outcome = findPreemption(fit, rejections);
  if ("victims" in outcome) {
    const found = `found a potential placement for pod on node ${outcome.nodeName}, preempting ${outcome.victims.length} victims`;
    return { ...base, message: message(`preemption: ${found}`), preemption: outcome };
  }
  return {
    ...base,
    message: message(devicePostFilterMessage(snapshot.devices), `preemption: ${outcome.reason}`),
    keepsNomination: outcome.keepsNomination,
  };
}
