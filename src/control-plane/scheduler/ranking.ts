/** Scores the nodes on which a pod fits, and returns the best. */
import type { Pod } from "#kube/kinds/resources.ts";
import { dynamicResourcesScore } from "./devices.ts";
import { interPodAffinityScore } from "./inter-pod-affinity.ts";
import { nodeLocalScores } from "./node-evaluation.ts";
import type { NodeEvaluation } from "./node-evaluation.ts";
import { primariesOf } from "./pod-volumes.ts";
import { imageLocality, nodeAffinityScore } from "./scores.ts";
import { topologySpreadScore } from "./spread.ts";
import type { NodeInfo, Snapshot } from "./types.ts";
import { freeStorageScore } from "./volume-filters.ts";

const preferences = [nodeAffinityScore, topologySpreadScore, interPodAffinityScore, dynamicResourcesScore];

/**
 * A replicated volume has only one current copy while its primary changes. Its pod therefore ignores load, images
 * and free storage, and stays with the primary unless the pod's own preferences or the taints say otherwise.
 */
export function bestNodes(
  pod: Pod,
  nodes: NodeInfo[],
  evaluations: readonly NodeEvaluation[],
  snapshot: Snapshot,
): NodeInfo[] {
  if (nodes.length <= 1) return nodes;
  const primaries = primariesOf(pod, snapshot);
  const isFree = primaries.length === 0;
  const totals = nodeLocalScores(evaluations, isFree);
  for (const plugin of isFree ? [...preferences, imageLocality, freeStorageScore] : preferences)
    plugin.score(pod, nodes, snapshot)?.forEach((score, at) => (totals[at]! += plugin.weight * score));
  const winners = highest(nodes, totals);
  if (isFree) return winners;
  const served = winners.map(({ name }) => primaries.filter((each) => each === name).length);
  return highest(winners, served);
}

function highest(nodes: readonly NodeInfo[], scores: readonly number[]): NodeInfo[] {
  const max = Math.max(...scores);
  const best: NodeInfo[] = [];
  for (let at = 0; at < nodes.length; at++) if (scores[at] === max) best.push(nodes[at]!);
  return best;
}
