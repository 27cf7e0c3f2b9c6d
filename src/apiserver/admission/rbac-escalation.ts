/**
 * Prevents privilege escalation through RBAC. Writing a role requires all of its permissions or the `escalate` verb,
 * and binding a role requires all of its permissions or the `bind` verb. Upstream checks this in the RBAC storage
 * (k8s.io/kubernetes, pkg/registry/rbac; rule coverage is in component-helpers).
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { HttpUser } from "#lib/base/http.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import { uncoveredRules } from "#apiserver/auth/rule-coverage.ts";
import { goList, withDecisions } from "#apiserver/auth/authorizer.ts";
import type { Authorizer, LocalAuthorizer } from "#apiserver/auth/authorizer.ts";
import type { RbacAuthorizer } from "#apiserver/auth/rbac.ts";
import { badRequest, forbiddenError, notFoundError, unclassifiedError } from "#lib/base/status.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { aggregateMessages } from "#kube/kinds/field-error.ts";
import { pathSegmentErrors } from "#kube/kinds/names.ts";
import type { PolicyRule, RoleRef } from "#kube/kinds/types/rbac-v1.d.ts";

const group = "rbac.authorization.k8s.io";

export function rbacEscalation(access: { rbac: RbacAuthorizer; authorizer: Authorizer }): AdmissionPlugin {
  return {
    name: "RBACEscalation",
    authorize(request) {
      const { kind } = request.resource;
      const { object, user } = request;
      if (kind.group !== group || object === undefined || user.groups.includes("system:masters"))
        return undefined;
      if (request.old !== undefined && deepEqual(guardedPart(object), guardedPart(request.old)))
        return undefined;
      const check = kind.plural === "roles" || kind.plural === "clusterroles" ? checkRole : checkBinding;
      return withDecisions(access.authorizer, (authorizer) =>
        check(request, object, { rbac: access.rbac, authorizer }),
      );
    },
  };
}

type Access = { rbac: RbacAuthorizer; authorizer: LocalAuthorizer };

/** Only the garbage collector's fields may change unchecked: even a label can aggregate a role into another. */
export function guardedPart(object: KubeObject): object {
  const unguarded = { ownerReferences: null, finalizers: null, selfLink: null, managedFields: null };
  return { ...object, metadata: { ...object.metadata, ...unguarded } };
}

function checkRole(request: AdmissionRequest, object: KubeObject, access: Access): void {
  // A POST has no name in its URL, so a rule with `resourceNames` does not apply to it.
  const name = request.verb === "create" ? "" : request.name;
  if (hasVerb(request, access.authorizer, request.resource.kind.plural, name, "escalate")) return;
  requireCovered(request, (object["rules"] as PolicyRule[] | null | undefined) ?? [], access.rbac);
  if (!aggregates(object) && !aggregates(request.old)) return;
  if (uncoveredRules(access.rbac.rulesOf(request.user, "").rules, [everything, everyPath]).length > 0)
    throw escalationError(request, "must have cluster-admin privileges to use the aggregationRule");
}

function aggregates(role: KubeObject | undefined): boolean {
  const rule = role?.["aggregationRule"] as { clusterRoleSelectors?: unknown[] } | undefined;
  return (rule?.clusterRoleSelectors ?? []).length > 0;
}

/** The binding has not been validated yet. The errors are those of upstream's attempt to read the role. */
function checkBinding(request: AdmissionRequest, object: KubeObject, access: Access): void {
  const roleRef = object["roleRef"] as RoleRef;
  const { kind, name } = roleRef;
  if (kind !== "Role" && kind !== "ClusterRole")
    throw unclassifiedError(`unsupported role reference kind: ${JSON.stringify(kind)}`);
  if (hasVerb(request, access.authorizer, kind === "Role" ? "roles" : "clusterroles", name, "bind")) return;
  if (kind === "Role" && request.namespace === "") throw badRequest("Namespace parameter required.");
  if (name === "") throw badRequest("Name parameter required.");
  const problems = pathSegmentErrors(name);
  if (problems.length > 0)
    throw badRequest(`Name parameter invalid: ${JSON.stringify(name)}: ${problems.join(";")}`);
  const rules = access.rbac.rulesOfRole(roleRef, request.namespace);
  if (rules === undefined) throw notFoundError(request.resource.groupResource, name);
  requireCovered(request, rules, access.rbac);
}

function escalationError({ resource, object }: AdmissionRequest, message: string): Error {
  return forbiddenError(resource.groupResource, object?.metadata.name ?? "", message);
}

function hasVerb(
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
    version: "*",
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
  const texts = [...new Set(missing.map(formatGoRule))].sort();
  // Upstream reports a missing role under the resource of the request.
  const unresolved = errors.map((each) => each.replace(/^\w+/, request.resource.kind.plural));
  const resolution = errors.length === 0 ? "" : `; resolution errors: [${aggregateMessages(unresolved)}]`;
  throw escalationError(
    request,
    `user ${JSON.stringify(request.user.name)} (groups=${formatGoGroups(request.user)}) is attempting to grant RBAC permissions not currently held:\n${texts.join("\n")}${resolution}`,
  );
}

function formatGoRule(rule: PolicyRule): string {
  const parts: string[] = [];
  if (rule.nonResourceURLs !== undefined) parts.push(`NonResourceURLs:${goList(rule.nonResourceURLs)}`);
  if (rule.apiGroups !== undefined) parts.push(`APIGroups:${goList(rule.apiGroups)}`);
  if (rule.resources !== undefined) parts.push(`Resources:${goList(rule.resources)}`);
  if (rule.resourceNames !== undefined) parts.push(`ResourceNames:${goList(rule.resourceNames)}`);
  return `{${[...parts, `Verbs:${goList(rule.verbs)}`].join(", ")}}`;
}

function formatGoGroups(user: HttpUser): string {
  return goList(user.groups);
}
