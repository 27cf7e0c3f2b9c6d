/** Expands the tables of default roles and bindings into RBAC objects. */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { BootstrapObjects } from "./bootstrap.ts";
import { defaultClusterRoleBindings, defaultRoleBindings } from "#apiserver/auth/default-bindings.ts";
import { defaultClusterRoles, defaultRoles } from "#apiserver/auth/default-roles.ts";
import type { DefaultRole } from "#apiserver/auth/default-roles.ts";
import { uncoveredRules } from "#apiserver/auth/rule-coverage.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import { expandRule } from "#apiserver/auth/rule-notation.ts";
import type { PolicyRule, Subject } from "#kube/kinds/types/rbac-v1.d.ts";
import { clusterRoleBindings, clusterRoles, roleBindings, roles } from "#kube/kinds/resources.ts";

const group = "rbac.authorization.k8s.io";
export const autoUpdate = "rbac.authorization.kubernetes.io/autoupdate";
const apiVersion = `${group}/v1`;

export function rbacObjects(): BootstrapObjects[] {
  return [
    {
      ...clusterRoles,
      update: withMissingRules,
      objects: defaultClusterRoles.map((each) => role("ClusterRole", each)),
    },
    {
      ...clusterRoleBindings,
      objects: defaultClusterRoleBindings.map(({ name, role: roleName, subjects }) =>
        binding("ClusterRoleBinding", { name }, { kind: "ClusterRole", name: roleName ?? name }, subjects),
      ),
    },
    {
      ...roles,
      update: withMissingRules,
      objects: defaultRoles.map((each) => role("Role", each, each.namespace)),
    },
    {
      ...roleBindings,
      objects: defaultRoleBindings.map(({ name, namespace, role: roleName, subjects }) =>
        binding("RoleBinding", { name, namespace }, { kind: "Role", name: roleName ?? name }, subjects),
      ),
    },
  ];
}

/**
 * Returns a patch that adds missing rules. Like upstream, it never removes rules. Rules that another manager has edited
 * are left alone, because a permission may have been removed on purpose.
 */
function withMissingRules({ metadata, rules }: KubeObject, desired: KubeObject): object | undefined {
  if (deepEqual(rules, desired["rules"]) || metadata.annotations?.[autoUpdate] === "false") return undefined;
  if (authorOfRules(metadata) !== "kube-apiserver" || "aggregationRule" in desired) return undefined;
  const current = (rules ?? []) as PolicyRule[];
  const missing = uncoveredRules(current, desired["rules"] as PolicyRule[]);
  return missing.length === 0 ? undefined : { rules: [...current, ...missing] };
}

export function authorOfRules({ managedFields }: KubeObject["metadata"]): string | undefined {
  return managedFields?.find(({ fieldsV1 }) => Object.hasOwn(fieldsV1 ?? {}, "f:rules"))?.manager;
}

function metadata(name: string, labels: Record<string, string> = {}): KubeObject["metadata"] {
  return {
    name,
    labels: { "kubernetes.io/bootstrapping": "rbac-defaults", ...labels },
    annotations: { [autoUpdate]: "true" },
  };
}

function aggregationLabel(target: string): string {
  return `${group}/aggregate-to-${target}`;
}

function role(kind: "ClusterRole" | "Role", each: DefaultRole, namespace?: string): KubeObject {
  const labels = Object.fromEntries(
    (each.aggregatesTo ?? []).map((target) => [aggregationLabel(target), "true"]),
  );
  return {
    apiVersion,
    kind,
    metadata: { ...metadata(each.name, labels), ...(namespace === undefined ? {} : { namespace }) },
    ...(each.aggregates === undefined
      ? { rules: each.rules.map(expandRule) }
      : {
          aggregationRule: {
            clusterRoleSelectors: each.aggregates.map((target) => ({
              matchLabels: { [aggregationLabel(target)]: "true" },
            })),
          },
          rules: aggregatedRules(each.aggregates),
        }),
  };
}

/** Precomputes the result of the ClusterRole aggregation controller, so that aggregated roles work from the start. */
function aggregatedRules(targets: readonly string[]): PolicyRule[] {
  const sources = defaultClusterRoles.filter((each) =>
    (each.aggregatesTo ?? []).some((target) => targets.includes(target)),
  );
  return sources.flatMap((each) =>
    each.aggregates === undefined ? each.rules.map(expandRule) : aggregatedRules(each.aggregates),
  );
}

function binding(
  kind: string,
  ref: { name: string; namespace?: string },
  roleRef: { kind: string; name: string },
  subjects: readonly string[],
): KubeObject {
  return {
    apiVersion,
    kind,
    metadata: {
      ...metadata(ref.name),
      ...(ref.namespace === undefined ? {} : { namespace: ref.namespace }),
    },
    roleRef: { apiGroup: group, ...roleRef },
    subjects: subjects.map(expandSubject),
  };
}

function expandSubject(text: string): Subject {
  const separator = text.indexOf(":");
  const kind = text.slice(0, separator);
  const rest = text.slice(separator + 1);
  if (kind === "sa") {
    const [namespace = "", name = ""] = rest.split("/");
    return { kind: "ServiceAccount", name, namespace };
  }
  return { kind: kind === "user" ? "User" : "Group", apiGroup: group, name: rest };
}
