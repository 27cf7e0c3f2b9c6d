/** Finds Node conditions that report network rules as not applied, and describes them for `trivet status`. */
import { networkConditions, rulesetRefused } from "#kube/contracts/conditions.ts";
import type { Node } from "#kube/kinds/types/core-v1.d.ts";
import type { Problem } from "./problem.ts";
import { problemOf, subjectOf } from "./problem.ts";

const descriptions = new Map<string, Pick<Problem, "severity" | "title" | "nextStep">>([
  [
    networkConditions.policies,
    {
      severity: "failure",
      title: "does not apply all NetworkPolicies",
      nextStep:
        "Simplify or delete these policies. Until then, they isolate their pods and allow no traffic.",
    },
  ],
  [
    networkConditions.services,
    {
      severity: "warning",
      title: "does not apply all Services",
      nextStep: "Change or delete these Services.",
    },
  ],
  [
    networkConditions.dns,
    {
      severity: "failure",
      title: "cannot run its DNS server",
      nextStep:
        "Remove the cause; the node retries automatically. Until then, its pods need another node for DNS.",
    },
  ],
  [
    networkConditions.podCidr,
    {
      severity: "failure",
      title: "has a pod CIDR that is not routed",
      nextStep: "Delete the Node with kubectl. It registers again and gets a free pod CIDR.",
    },
  ],
]);

export const rangeConflictTitle = "has a network or route that conflicts with the cluster's ranges";

const rejectedRuleset = {
  severity: "failure",
  nextStep:
    "The node's rules are outdated or missing. Drain the node, and check its log and its nft command.",
} as const;

/** Nodes that report the same problem are counted as one. */
export function networkProblems(nodes: readonly Node[]): Problem[] {
  const all = nodes.flatMap((node) =>
    (node.status?.conditions ?? []).flatMap(({ type, status, reason, message = "" }): Problem[] => {
      if (status !== "True") return [];
      const subject = subjectOf("v1", "Node", node);
      if (type === networkConditions.ranges)
        return [{ ...problemOf("failure", rangeConflictTitle, message), subject }];
      const description = descriptions.get(type);
      if (description === undefined) return [];
      return [{ ...description, ...(reason === rulesetRefused && rejectedRuleset), subject, cause: message }];
    }),
  );
  return Array.from(Map.groupBy(all, ({ title, cause }) => title + cause).values(), ([first, ...others]) => ({
    ...first!,
    ...(others.length > 0 && { alike: others.length }),
  }));
}
