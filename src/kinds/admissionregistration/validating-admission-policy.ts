/** ValidatingAdmissionPolicy (admissionregistration.k8s.io/v1). */
import { type Condition, conditionErrors } from "../conditions.ts";
import { type FieldError, duplicate, invalid, notSupported, required } from "../field-error.ts";
import { goPrintedList } from "../go/go-print.ts";
import { byteLength } from "../metadata.ts";
import { dns1035LabelErrors, dnsSubdomainErrors, qualifiedNameErrors } from "../names.ts";
import { type MatchResources, defaultMatchResources, validateMatchResources } from "./policy-rules.ts";
import { type MatchCondition, matchConditionErrors } from "./webhooks.ts";
import { ageColumn, integer, nameColumn, text } from "../columns.ts";
import type { KubeObject } from "../object.ts";
import { defineKind } from "../kind.ts";
import { allVerbs, statusSubresource, withStatus } from "../strategy.ts";

const schemaName = "io.k8s.api.admissionregistration.v1.ValidatingAdmissionPolicy";

interface Validation {
  expression?: string;
  message?: string;
  messageExpression?: string;
  reason?: string;
}

interface PolicyObject extends KubeObject {
  spec: {
    validations?: Validation[];
    auditAnnotations?: { key?: string; valueExpression?: string }[];
    matchConditions?: MatchCondition[];
    variables?: { name?: string; expression?: string }[];
    paramKind?: { apiVersion?: string; kind?: string };
    failurePolicy?: string;
    matchConstraints?: MatchResources;
  };
  status?: {
    conditions?: Condition[];
    typeChecking?: { expressionWarnings?: { fieldRef?: string; warning?: string }[] };
  };
}

export const validatingAdmissionPolicy = defineKind<PolicyObject>({
  group: "admissionregistration.k8s.io",
  version: "v1",
  kind: "ValidatingAdmissionPolicy",
  plural: "validatingadmissionpolicies",
  singular: "validatingadmissionpolicy",
  categories: ["api-extensions"],
  namespaced: false,
  schemaName,
  verbs: allVerbs,
  metadataChecks: ["new"],
  unconditionalUpdate: false,
  ...withStatus(schemaName),
  subresources: {
    status: statusSubresource<PolicyObject>({
      keepMetadata: "written",
      metadataChecks: [],
      validateUpdate: statusErrors,
    }),
  },
  applyDefaults({ spec }) {
    spec.failurePolicy ??= "Fail";
    defaultMatchResources(spec.matchConstraints);
  },
  validate: validatePolicy,
  validateUpdate: validatePolicy,
  columns: [
    nameColumn,
    integer("Validations", "How many validations it has.", ({ spec }) => (spec.validations ?? []).length),
    text("ParamKind", "The kind of its parameters.", ({ spec }) =>
      spec.paramKind === undefined ? "<unset>" : `${spec.paramKind.apiVersion}/${spec.paramKind.kind}`,
    ),
    ageColumn,
  ],
});

function statusErrors({ status }: PolicyObject): FieldError[] {
  const warnings = status?.typeChecking?.expressionWarnings ?? [];
  return [
    ...warnings.flatMap(({ warning = "", fieldRef = "" }, index) => {
      const at = `status.typeChecking.expressionWarnings[${index}]`;
      return [
        ...(warning === "" ? [required(`${at}.warning`)] : []),
        ...(fieldRef.trim() === "" ? [required(`${at}.fieldRef`)] : []),
      ];
    }),
    ...conditionErrors(status?.conditions, "status.conditions"),
  ];
}

/** Whether expressions compile is for the API to say, which has the language. */
function validatePolicy({ metadata, spec }: PolicyObject): FieldError[] {
  const { failurePolicy = "", paramKind, matchConstraints: match } = spec;
  const errors: FieldError[] = [];
  if (failurePolicy !== "Fail" && failurePolicy !== "Ignore")
    errors.push(notSupported("spec.failurePolicy", failurePolicy, ["Fail", "Ignore"]));
  if (paramKind !== undefined) errors.push(...paramKindErrors(paramKind));
  if (match === undefined) errors.push(required("spec.matchConstraints"));
  else {
    errors.push(...validateMatchResources(match, "spec.matchConstraints"));
    if ((match.resourceRules ?? []).length === 0)
      errors.push(required("spec.matchConstraints.resourceRules"));
  }
  errors.push(
    ...matchConditionErrors(spec.matchConditions ?? [], "spec.matchConditions"),
    ...variableErrors(spec.variables ?? []),
  );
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

function paramKindErrors({
  apiVersion = "",
  kind = "",
}: {
  apiVersion?: string;
  kind?: string;
}): FieldError[] {
  const errors: FieldError[] = [];
  const at = "spec.paramKind";
  if (apiVersion === "") errors.push(required(`${at}.apiVersion`));
  else errors.push(...groupVersionErrors(apiVersion, `${at}.apiVersion`));
  const kindProblems = dns1035LabelErrors(kind.toLowerCase());
  if (kind === "") errors.push(required(`${at}.kind`));
  else if (kindProblems.length > 0)
    errors.push(
      invalid(
        `${at}.kind`,
        kind,
        `may have mixed case, but should otherwise match: ${kindProblems.join(",")}`,
      ),
    );
  return errors;
}

function groupVersionErrors(apiVersion: string, path: string): FieldError[] {
  const parts = apiVersion.split("/");
  if (parts.length > 2) return [invalid(path, apiVersion, `unexpected GroupVersion string: ${apiVersion}`)];
  const version = parts.at(-1) ?? "";
  const group = parts.length === 2 ? (parts[0] ?? "") : "";
  const errors: FieldError[] = [];
  const wrongGroup = group === "" ? [] : dnsSubdomainErrors(group);
  if (wrongGroup.length > 0) errors.push(invalid(path, group, wrongGroup.join(",")));
  if (version === "") return [...errors, invalid(path, apiVersion, "version must be specified")];
  const wrongVersion = dns1035LabelErrors(version);
  if (wrongVersion.length > 0) errors.push(invalid(path, version, wrongVersion.join(",")));
  return errors;
}

/** Words of the expression language that name nothing. */
const reserved = new Set(
  "true false null in as break const continue else for function if import let loop package namespace return var void while".split(
    " ",
  ),
);

function variableErrors(variables: readonly { name?: string; expression?: string }[]): FieldError[] {
  const errors: FieldError[] = [];
  for (const [index, { name = "", expression = "" }] of variables.entries()) {
    const at = `spec.variables[${index}]`;
    if (name.trim() === "") errors.push(required(`${at}.name`, "name is not specified"));
    else if (!/^[_a-zA-Z][_a-zA-Z0-9]*$/.test(name) || reserved.has(name))
      errors.push(invalid(`${at}.name`, name, "must be a valid CEL identifier"));
    if (expression.trim() === "") errors.push(required(`${at}.expression`, "expression is not specified"));
  }
  return errors;
}

const reasons = ["Forbidden", "Invalid", "RequestEntityTooLarge"];

function validationErrors(validations: readonly Validation[]): FieldError[] {
  const errors: FieldError[] = [];
  for (const [index, validation] of validations.entries()) {
    const { expression = "", message = "", messageExpression = "", reason } = validation;
    const at = `spec.validations[${index}]`;
    if (expression.trim() === "") errors.push(required(`${at}.expression`, "expression is not specified"));
    if (messageExpression !== "" && messageExpression.trim() === "")
      errors.push(invalid(`${at}.messageExpression`, messageExpression, "must be non-empty if specified"));
    if (message !== "" && message.trim() === "")
      errors.push(invalid(`${at}.message`, message, "must be non-empty if specified"));
    else if (/[\r\n]/.test(message.trim()))
      errors.push(invalid(`${at}.message`, message, "must not contain line breaks"));
    if (reason !== undefined && !reasons.includes(reason))
      errors.push(notSupported(`${at}.reason`, reason, reasons));
  }
  return errors;
}

type Annotations = readonly { key?: string; valueExpression?: string }[];

function annotationErrors(annotations: Annotations, policy: string): FieldError[] {
  const errors: FieldError[] = [];
  const keys = new Set<string>();
  for (const [index, { key = "", valueExpression = "" }] of annotations.entries()) {
    const at = `spec.auditAnnotations[${index}]`;
    const full = `${policy}/${key}`;
    if (policy === "") errors.push(invalid(`${at}.key`, key, "requires metadata.name be non-empty"));
    else errors.push(...qualifiedNameErrors(full).map((each) => invalid(`${at}.key`, full, each)));
    if (valueExpression.trim() === "")
      errors.push(required(`${at}.valueExpression`, "valueExpression is not specified"));
    else if (byteLength(valueExpression.trim()) > 5120)
      errors.push(required(`${at}.valueExpression`, "must not exceed 5120 bytes in length"));
    if (keys.has(key)) errors.push(duplicate(`${at}.key`, key));
    keys.add(key);
  }
  return errors;
}
