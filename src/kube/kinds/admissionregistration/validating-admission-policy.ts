/** Defines ValidatingAdmissionPolicy (admissionregistration.k8s.io/v1). */
import type { ValidatingAdmissionPolicy, Validation } from "#kube/kinds/types/admissionregistration-v1.d.ts";
import { conditionErrors } from "../conditions.ts";
import { type FieldError, duplicate, invalid, notSupported, required } from "../field-error.ts";
import { goPrintedList } from "../go/go-print.ts";
import { byteLength } from "../metadata.ts";
import { qualifiedNameErrors } from "../names.ts";
import { defaultPolicySpec, paramKindColumn, policySpecErrors } from "./policy-spec.ts";
import { ageColumn, integer, nameColumn } from "../columns.ts";
import type { WithSpec } from "../object.ts";
import { defineKind } from "../kind.ts";
import { statusSubresource, withStatus } from "../strategy.ts";
import { withReservedNames } from "./policy-rules.ts";

const schemaName = "io.k8s.api.admissionregistration.v1.ValidatingAdmissionPolicy";

export type ValidatingPolicy = WithSpec<ValidatingAdmissionPolicy>;

export const validatingAdmissionPolicy = defineKind<ValidatingPolicy>({
  group: "admissionregistration.k8s.io",
  version: "v1",
  kind: "ValidatingAdmissionPolicy",
  plural: "validatingadmissionpolicies",
  categories: ["api-extensions"],
  namespaced: false,
  schemaName,
  metadataChecks: ["ValidateObjectMeta"],
  unconditionalUpdate: false,
  ...withStatus(schemaName),
  subresources: {
    status: statusSubresource<ValidatingPolicy>({
      keepMetadata: "written",
      metadataChecks: [],
      validateUpdate: statusErrors,
    }),
  },
  applyDefaults: ({ spec }) => defaultPolicySpec(spec),
  ...withReservedNames(validatePolicy),
  columns: [
    nameColumn,
    integer(
      "Validations",
      "The number of validations in the policy.",
      ({ spec }) => (spec.validations ?? []).length,
    ),
    paramKindColumn,
    ageColumn,
  ],
});

function statusErrors({ status }: ValidatingPolicy): FieldError[] {
  const warnings = status?.typeChecking?.expressionWarnings ?? [];
  return [
    ...warnings.flatMap(({ warning = "", fieldRef = "" }, index) => {
      const path = `status.typeChecking.expressionWarnings[${index}]`;
      return [
        ...(warning === "" ? [required(`${path}.warning`)] : []),
        ...(fieldRef.trim() === "" ? [required(`${path}.fieldRef`)] : []),
      ];
    }),
    ...conditionErrors(status?.conditions, "status.conditions"),
  ];
}

/** CEL expressions are not compiled here. The API server does that. */
function validatePolicy({ metadata, spec }: ValidatingPolicy): FieldError[] {
  const errors = policySpecErrors(spec);
  const validations = spec.validations ?? [];
  const annotations = spec.auditAnnotations ?? [];
  if (validations.length === 0 && annotations.length === 0) {
    const text = "validations or auditAnnotations must contain at least one item";
    return [...errors, required("spec.validations", text), required("spec.auditAnnotations", text)];
  }
  errors.push(...validationErrors(validations));
  if (annotations.length > 20)
    errors.push(
      invalid(
        "spec.auditAnnotations",
        goPrintedList("AuditAnnotation", annotations),
        "must not have more than 20 auditAnnotations",
      ),
    );
  return [...errors, ...annotationErrors(annotations, metadata.name ?? "")];
}

const reasons = ["Forbidden", "Invalid", "RequestEntityTooLarge"];

function validationErrors(validations: readonly Validation[]): FieldError[] {
  const errors: FieldError[] = [];
  for (const [index, validation] of validations.entries()) {
    const { expression = "", message = "", messageExpression = "", reason } = validation;
    const path = `spec.validations[${index}]`;
    if (expression.trim() === "") errors.push(required(`${path}.expression`, "expression is not specified"));
    if (messageExpression !== "" && messageExpression.trim() === "")
      errors.push(invalid(`${path}.messageExpression`, messageExpression, "must be non-empty if specified"));
    if (message !== "" && message.trim() === "")
      errors.push(invalid(`${path}.message`, message, "must be non-empty if specified"));
    else if (/[\r\n]/.test(message.trim()))
      errors.push(invalid(`${path}.message`, message, "must not contain line breaks"));
    if (reason !== undefined && !reasons.includes(reason))
      errors.push(notSupported(`${path}.reason`, reason, reasons));
  }
  return errors;
}

type Annotations = readonly { key?: string; valueExpression?: string }[];

function annotationErrors(annotations: Annotations, policy: string): FieldError[] {
  const errors: FieldError[] = [];
  const keys = new Set<string>();
  for (const [index, { key = "", valueExpression = "" }] of annotations.entries()) {
    const path = `spec.auditAnnotations[${index}]`;
    const qualifiedKey = `${policy}/${key}`;
    if (policy === "") errors.push(invalid(`${path}.key`, key, "requires metadata.name be non-empty"));
    else
      errors.push(
        ...qualifiedNameErrors(qualifiedKey).map((each) => invalid(`${path}.key`, qualifiedKey, each)),
      );
    if (valueExpression.trim() === "")
      errors.push(required(`${path}.valueExpression`, "valueExpression is not specified"));
    else if (byteLength(valueExpression.trim()) > 5120)
      errors.push(required(`${path}.valueExpression`, "must not exceed 5120 bytes in length"));
    if (keys.has(key)) errors.push(duplicate(`${path}.key`, key));
    keys.add(key);
  }
  return errors;
}
