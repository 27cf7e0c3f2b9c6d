/** Defines the parts that ValidatingAdmissionPolicyBinding and MutatingAdmissionPolicyBinding share. */
import type {
  MutatingAdmissionPolicyBinding,
  ParamRef,
} from "#kube/kinds/types/admissionregistration-v1.d.ts";
import type { LabelSelector } from "#kube/kinds/types/meta-v1.d.ts";
import { ageColumn, nameColumn, text } from "../columns.ts";
import { type FieldError, forbidden, invalid, notSupported, required } from "../field-error.ts";
import { type AnyKind, defineKind } from "../kind.ts";
import { validateLabelSelector } from "../label-selector.ts";
import { sortedEntries } from "../metadata.ts";
import { dnsSubdomainErrors, pathSegmentErrors } from "../names.ts";
import type { WithSpec } from "../object.ts";
import { withGeneration } from "../strategy.ts";
import { defaultMatchResources, withReservedNames, validateMatchResources } from "./policy-rules.ts";

export type PolicyBinding = WithSpec<MutatingAdmissionPolicyBinding>;

export function policyBindingKind<T extends PolicyBinding>(
  kind: string,
  validate: (binding: T) => FieldError[],
): AnyKind {
  return defineKind<T>({
    group: "admissionregistration.k8s.io",
    version: "v1",
    kind,
    plural: `${kind.toLowerCase()}s`,
    categories: ["api-extensions"],
    namespaced: false,
    schemaName: `io.k8s.api.admissionregistration.v1.${kind}`,
    metadataChecks: ["ValidateObjectMeta"],
    unconditionalUpdate: false,
    ...withGeneration<T>(["spec"]),
    applyDefaults: ({ spec }) => defaultMatchResources(spec.matchResources),
    ...withReservedNames(validate),
    columns: [
      nameColumn,
      text("PolicyName", "The name of the bound policy.", ({ spec }) => spec.policyName ?? ""),
      text("ParamRef", "The parameter resource that is passed to the policy.", ({ spec }) => {
        if (spec.paramRef === undefined) return "<unset>";
        const { name = "", namespace = "*" } = spec.paramRef;
        return name === "" ? selectorText(spec.paramRef.selector ?? {}) : `${namespace}/${name}`;
      }),
      ageColumn,
    ],
  });
}

export function bindingErrors({
  policyName = "",
  paramRef,
  matchResources,
}: PolicyBinding["spec"]): FieldError[] {
  const errors =
    policyName === ""
      ? [required("spec.policyName")]
      : dnsSubdomainErrors(policyName).map((each) => invalid("spec.policyName", policyName, each));
  if (paramRef !== undefined) errors.push(...paramRefErrors(paramRef));
  if (matchResources !== undefined)
    errors.push(...validateMatchResources(matchResources, "spec.matchResources"));
  return errors;
}

function paramRefErrors(ref: ParamRef): FieldError[] {
  const { name = "", selector, parameterNotFoundAction: action = "" } = ref;
  const path = "spec.paramRef";
  const errors: FieldError[] = [];
  const exclusiveMessage = "name and selector are mutually exclusive";
  if (name !== "") {
    errors.push(...pathSegmentErrors(name).map((each) => invalid(`${path}.name`, name, each)));
    if (selector !== undefined) errors.push(forbidden(`${path}.name`, exclusiveMessage));
  } else if (selector === undefined) errors.push(required(path, "one of name or selector must be specified"));
  errors.push(...validateLabelSelector(selector, `${path}.selector`));
  if (name !== "" && selector !== undefined) errors.push(forbidden(`${path}.selector`, exclusiveMessage));
  if (action === "") errors.push(required(`${path}.parameterNotFoundAction`));
  else if (action !== "Allow" && action !== "Deny")
    errors.push(notSupported(`${path}.parameterNotFoundAction`, action, ["Deny", "Allow"]));
  return errors;
}

/** Formats a selector like the generated String() method that upstream's table uses. */
function selectorText({ matchLabels = {}, matchExpressions = [] }: LabelSelector): string {
  const labels = sortedEntries(matchLabels).map(([key, value]) => `${key}: ${value},`);
  const expressions = matchExpressions.map(
    ({ key, operator, values = [] }) =>
      `LabelSelectorRequirement{Key:${key},Operator:${operator},Values:[${values.join(" ")}],},`,
  );
  return `&LabelSelector{MatchLabels:map[string]string{${labels.join("")}},MatchExpressions:[]LabelSelectorRequirement{${expressions.join("")}},}`;
}
