/** Defines MutatingAdmissionPolicy (admissionregistration.k8s.io/v1). The API server compiles its CEL expressions. */
import type { MutatingAdmissionPolicy, Mutation } from "#kube/kinds/types/admissionregistration-v1.d.ts";
import { ageColumn, integer, nameColumn } from "../columns.ts";
import { type FieldError, invalid, notSupported, required } from "../field-error.ts";
import { defineKind } from "../kind.ts";
import type { WithSpec } from "../object.ts";
import { withGeneration } from "../strategy.ts";
import { withReservedNames, mutatingOperationErrors } from "./policy-rules.ts";
import { defaultPolicySpec, paramKindColumn, policySpecErrors } from "./policy-spec.ts";

export type MutatingPolicy = WithSpec<MutatingAdmissionPolicy>;

export const mutatingAdmissionPolicy = defineKind<MutatingPolicy>({
  group: "admissionregistration.k8s.io",
  version: "v1",
  kind: "MutatingAdmissionPolicy",
  plural: "mutatingadmissionpolicies",
  categories: ["api-extensions"],
  namespaced: false,
  schemaName: "io.k8s.api.admissionregistration.v1.MutatingAdmissionPolicy",
  metadataChecks: ["ValidateObjectMeta"],
  unconditionalUpdate: false,
  ...withGeneration<MutatingPolicy>(["spec"]),
  applyDefaults: ({ spec }) => defaultPolicySpec(spec),
  ...withReservedNames(validatePolicy),
  columns: [
    nameColumn,
    integer(
      "Mutations",
      "The number of mutations in the policy.",
      ({ spec }) => (spec.mutations ?? []).length,
    ),
    paramKindColumn,
    ageColumn,
  ],
});

/** The field that holds the expression of each patch type. */
const fields = { ApplyConfiguration: "applyConfiguration", JSONPatch: "jsonPatch" } as const;

export function expressionFieldOf({ patchType }: Mutation): "applyConfiguration" | "jsonPatch" | undefined {
  return Object.entries(fields).find(([type]) => type === patchType)?.[1];
}

const reinvocationPolicies = ["IfNeeded", "Never"];

function validatePolicy({ spec }: MutatingPolicy): FieldError[] {
  const { mutations = [], reinvocationPolicy = "" } = spec;
  const errors = [
    ...policySpecErrors(spec, mutatingOperationErrors(spec.matchConstraints, "spec.matchConstraints")),
    ...mutations.flatMap((each, index) => mutationErrors(each, `spec.mutations[${index}]`)),
  ];
  if (mutations.length === 0)
    errors.push(required("spec.mutations", "mutations must contain at least one item"));
  if (reinvocationPolicy === "") errors.push(required("spec.reinvocationPolicy"));
  else if (!reinvocationPolicies.includes(reinvocationPolicy))
    errors.push(notSupported("spec.reinvocationPolicy", reinvocationPolicy, reinvocationPolicies));
  return errors;
}

function mutationErrors(mutation: Mutation, path: string): FieldError[] {
  const { patchType = "" } = mutation;
  if (patchType === "") return [required(`${path}.patchType`)];
  const field = expressionFieldOf(mutation);
  if (field === undefined) return [notSupported(`${path}.patchType`, patchType, Object.keys(fields))];
  const errors: FieldError[] = [];
  const when = `specified when patchType is ${patchType}`;
  const patch = mutation[field];
  if (patch === undefined) errors.push(required(`${path}.${field}`, `must be ${when}`));
  else if ((patch.expression ?? "").trim() === "") errors.push(required(`${path}.${field}.expression`));
  for (const other of Object.values(fields))
    if (other !== field && mutation[other] !== undefined)
      errors.push(invalid(`${path}.${other}`, `{${other}}`, `must not be ${when}`));
  return errors;
}
