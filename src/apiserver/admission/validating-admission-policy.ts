/**
 * ValidatingAdmissionPolicy: evaluates bound CEL policies that reject requests, return warnings or annotate audit
 * events (k8s.io/apiserver, admission/plugin/policy/validating).
 */
import { withDecisions } from "#apiserver/auth/authorizer.ts";
import type { Authorizer } from "#apiserver/auth/authorizer.ts";
import { StatusError, statusReasons } from "#lib/base/errors.ts";
import type { StatusReason } from "#lib/base/errors.ts";
import type { ValidatingPolicy } from "#kube/kinds/admissionregistration/validating-admission-policy.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import type { ValidatingAdmissionPolicyBinding } from "#kube/kinds/types/admissionregistration-v1.d.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { convertRequest } from "./expressions.ts";
import { BoundPolicies, ignoresErrors } from "./policy-bindings.ts";
import type { PolicyError } from "./policy-bindings.ts";
import { evaluatePolicy } from "./policy-evaluation.ts";
import { rejection } from "./rejection.ts";

type Policies = BoundPolicies<ValidatingPolicy, ValidatingAdmissionPolicyBinding>;
type Denial = PolicyError & { reason?: string };

const maxAuditedFailures = 50;

export function validatingAdmissionPolicy(
  registry: ResourceRegistry,
  authorizer: Authorizer,
): AdmissionPlugin {
  const policies: Policies = new BoundPolicies(registry, "validating");
  return {
    name: "ValidatingAdmissionPolicy",
    validate: (request) =>
      policies.mayApply(request) ? validateAll(policies, authorizer, request) : undefined,
  };
}

async function validateAll(
  policies: Policies,
  authorizer: Authorizer,
  request: AdmissionRequest,
): Promise<void> {
  const { invocations, errors } = await policies.find(request);
  const denials: Denial[] = errors;
  const annotations = new Map<string, Set<string>>();
  const audited: object[] = [];
  for (const { policy, binding, resource, params } of invocations) {
    const matched = await convertRequest(request, resource);
    const result = await withDecisions(authorizer, (cachedAuthorizer) =>
      evaluatePolicy(policy.spec, policies.contextOf(matched, params, cachedAuthorizer)),
    );
    const validationActions = binding.spec.validationActions ?? [];
    const names = { policy: policy.metadata.name, binding: binding.metadata.name };
    for (const { message, reason, expressionIndex, isError } of result.failures) {
      if (isError === true && ignoresErrors(policy)) continue;
      if (validationActions.includes("Deny")) denials.push({ policy, binding, message, reason });
      if (validationActions.includes("Warn"))
        request.warnings.push(`Validation failed for ${describePolicy({ policy, binding })}: ${message}`);
      if (validationActions.includes("Audit"))
        audited.push({ message, ...names, expressionIndex, validationActions });
    }
    for (const [key, value] of result.annotations)
      annotations.getOrInsert(`${names.policy}/${key}`, new Set()).add(value);
  }
  for (const [key, values] of annotations) request.audit?.annotate(key, [...values].join(", "));
  if (audited.length > 0)
    request.audit?.annotate(
      "validation.policy.admission.k8s.io/validation_failure",
      JSON.stringify(audited.slice(0, maxAuditedFailures)),
    );
  if (denials[0] !== undefined) throw denialError(request, denials[0]);
}

function describePolicy({ policy, binding }: Omit<PolicyError, "message">): string {
  const bound = binding === undefined ? "" : ` with binding '${binding.metadata.name}'`;
  return `ValidatingAdmissionPolicy '${policy.metadata.name}'${bound}`;
}

function denialError(request: AdmissionRequest, denial: Denial): StatusError {
  const { reason = "Invalid" } = denial;
  const cause = `${describePolicy(denial)} denied request: ${denial.message}`;
  const { message, details } = rejection(request, cause);
  return new StatusError(reason in statusReasons ? (reason as StatusReason) : "Invalid", message, {
    details: { ...details, causes: [{ message: cause }] },
  });
}
