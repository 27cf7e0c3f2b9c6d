/** Sets the rules of each aggregated ClusterRole to the union of the roles that its selectors match. */
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import { clusterRoles } from "#kube/kinds/resources.ts";
import type { ClusterRole } from "#kube/kinds/resources.ts";
import { on, patch } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal } from "../equality.ts";
import { canonicalJson } from "../hash.ts";

export const roleAggregationController: Controller = {
  name: "clusterrole-aggregation-controller",
  triggers: [on(clusterRoles, aggregatedRoles)],
  writes: [clusterRoles],
  plan: planRole,
};

export function* planRole(view: View, key: string): Plan {
  const role = view.get(clusterRoles, undefined, key);
  const selectors = role?.aggregationRule?.clusterRoleSelectors;
  if (role === undefined || selectors === undefined) return;
  const rules = new Map<string, unknown>();
  const sources = view
    .list(clusterRoles)
    .filter(
      (each) =>
        each.metadata.name !== key &&
        selectors.some((selector) => matchesLabelSelector(selector, each.metadata.labels)),
    )
    .sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
  for (const rule of sources.flatMap((each) => each.rules ?? [])) rules.set(canonicalJson(rule), rule);
  const desired = [...rules.values()];
  if (equal(desired, role.rules)) return;
  yield* patch(clusterRoles, role, "apply", {
    apiVersion: "rbac.authorization.k8s.io/v1",
    kind: "ClusterRole",
    metadata: { name: key },
    rules: desired,
  });
}

function* aggregatedRoles(_role: ClusterRole, view: View): Iterable<string> {
  for (const role of view.list(clusterRoles))
    if (role.aggregationRule !== undefined) yield role.metadata.name;
}
