/**
 * Nobody grants what they don't have: writing a role needs every right in it (or `escalate`), binding a
 * role needs every right of the role (or `bind`). Upstream does this in the storage of RBAC objects
 * (k8s.io/kubernetes, pkg/registry/rbac, and its rule coverage in component-helpers).
 */
import type { KubeObject } from "#kinds/object.ts";
import type { HttpUser } from "#base/http.ts";
import { deepEqual } from "#kinds/equality.ts";
import { uncoveredRules } from "#auth/rule-coverage.ts";
import { goList, withDecisions } from "#auth/authorizer.ts";
import type { Authorizer, LocalAuthorizer } from "#auth/authorizer.ts";
import type { PolicyRule, RbacAuthorizer, RoleRef } from "#auth/rbac.ts";
import { forbiddenError, notFoundError } from "#base/status.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";

const group = "rbac.authorization.k8s.io";

export function rbacEscalation(access: { rbac: RbacAuthorizer; authorizer: Authorizer }): AdmissionPlugin {
  return {
    name: "RBACEscalation",
    validate(request) {
      const { kind } = request.resource;
      const { object, user } = request;
      if (kind.group !== group || object === undefined || user.groups.includes("system:masters"))
        return undefined;
      const check = kind.plural === "roles" || kind.plural === "clusterroles" ? checkRole : checkBinding;
      return withDecisions(access.authorizer, (authorizer) =>
        check(request, object, { rbac: access.rbac, authorizer }),
      );
    },
  };
}

type Access = { rbac: RbacAuthorizer; authorizer: LocalAuthorizer };

function checkRole(request: AdmissionRequest, object: KubeObject, access: Access): void {
  const { old } = request;
  if (old && ["rules", "aggregationRule"].every((field) => deepEqual(object[field], old[field]))) return;
  if (mayAnyway(request, access.authorizer, request.resource.kind.plural, request.name, "escalate")) return;
  const rules = (object["rules"] as PolicyRule[] | null | undefined) ?? [];
  const { aggregationRule } = object as { aggregationRule?: unknown };
  const needed = aggregationRule === undefined ? rules : [...rules, everything, everyPath];
  requireCovered(request, needed, access.rbac);
}

function checkBinding(request: AdmissionRequest, object: KubeObject, access: Access): void {
  const roleRef = object["roleRef"] as RoleRef;
  const isUnchanged =
    request.old !== undefined &&
    deepEqual(roleRef, request.old["roleRef"]) &&
    deepEqual(object["subjects"], request.old["subjects"]);
  if (isUnchanged) return;
  const plural = roleRef.kind === "ClusterRole" ? "clusterroles" : "roles";
  if (mayAnyway(request, access.authorizer, plural, roleRef.name, "bind")) return;
  const rules = access.rbac.rulesOfRole(roleRef, request.namespace);
  if (rules === undefined) throw notFoundError({ group, resource: plural.slice(0, -1) }, roleRef.name);
  requireCovered(request, rules, access.rbac);
}

function mayAnyway(
  request: AdmissionRequest,
  authorizer: LocalAuthorizer,
  resource: string,
  name: string,
  verb: string,
): boolean {
  return authorizer.authorize({
    user: request.user,
    verb,
    isResource: true,
    group,
    version: "v1",
    resource,
    subresource: "",
    namespace: request.namespace,
    name,
    path: "",
  }).allowed;
}

const everything: PolicyRule = { verbs: ["*"], apiGroups: ["*"], resources: ["*"] };
const everyPath: PolicyRule = { verbs: ["*"], nonResourceURLs: ["*"] };

function requireCovered(
  request: AdmissionRequest,
  needed: readonly PolicyRule[],
  rbac: RbacAuthorizer,
): void {
  const { rules: held, errors } = rbac.rulesOf(request.user, request.namespace);
  const missing = uncoveredRules(held, needed);
  if (missing.length === 0) return;
  const texts = [...new Set(missing.map(goRule))].sort();
  const resolution = errors.length === 0 ? "" : `; resolution errors: [${errors.join(", ")}]`;
  throw forbiddenError(
    request.resource.groupResource,
    request.name,
    `user ${JSON.stringify(request.user.name)} (groups=${goGroups(request.user)}) is attempting to grant RBAC permissions not currently held:\n${texts.join("\n")}${resolution}`,
  );
}

function goRule(rule: PolicyRule): string {
  const parts: string[] = [];
  if (rule.nonResourceURLs !== undefined) parts.push(`NonResourceURLs:${goList(rule.nonResourceURLs)}`);
  if (rule.apiGroups !== undefined) parts.push(`APIGroups:${goList(rule.apiGroups)}`);
  if (rule.resources !== undefined) parts.push(`Resources:${goList(rule.resources)}`);
  if (rule.resourceNames !== undefined) parts.push(`ResourceNames:${goList(rule.resourceNames)}`);
  return `{${[...parts, `Verbs:${goList(rule.verbs)}`].join(", ")}}`;
}

function goGroups(user: HttpUser): string {
  return goList(user.groups);
}
