/** Defaults and validates a JobSpec, for both Jobs and the job templates of CronJobs. */
import { goPrinted } from "../go/go-print.ts";
import type { JobSpec, PodFailurePolicyRule } from "#kube/kinds/types/batch-v1.d.ts";
import {
  type FieldError,
  duplicate,
  invalid,
  omittedValue,
  notSupported,
  required,
  tooLong,
  tooMany,
} from "../field-error.ts";
import { dropGated } from "../feature-gates.ts";
import { nonNegativeErrors } from "../int-or-string.ts";
import { countIndexes } from "./job-indexes.ts";
import { byteLength } from "../metadata.ts";
import { qualifiedNameErrors } from "../names.ts";
import { domainPathErrors } from "../paths.ts";
import { dropDisabledPodFields } from "../core/pod-spec.ts";
import { defaultPodTemplate, podTemplateWarnings, validatePodTemplate } from "../core/pod-template-spec.ts";

const indexLimit = 100_000;

export function defaultJobSpec(spec: JobSpec): void {
  if (spec.completions === undefined && spec.parallelism === undefined) {
    spec.completions = 1;
    spec.parallelism = 1;
  }
  spec.parallelism ??= 1;
  spec.completionMode ??= "NonIndexed";
  spec.suspend ??= false;
  spec.backoffLimit ??= spec.backoffLimitPerIndex === undefined ? 6 : 2147483647;
  spec.podReplacementPolicy ??= spec.podFailurePolicy === undefined ? "TerminatingOrFailed" : "Failed";
  spec.manualSelector ??= false;
  for (const rule of spec.podFailurePolicy?.rules ?? [])
    for (const pattern of rule.onPodConditions ?? []) pattern.status ||= "True";
  defaultPodTemplate(spec.template);
}

export function dropDisabledJobFields(spec: JobSpec | undefined): void {
  dropGated("WorkloadWithJob", spec);
  dropDisabledPodFields(spec?.template?.spec);
}

export function jobSpecWarnings(spec: JobSpec | undefined, path: string): string[] {
  const { completionMode, completions = 0, parallelism = 0 } = spec ?? {};
  return [
    ...(completionMode === "Indexed" && completions > indexLimit && parallelism > 10_000
      ? [
          `${path}: In Indexed Jobs with a number of completions higher than 10^5 and a parallelism higher than 10^4, Kubernetes might not be able to track completedIndexes when a big number of indexes fail`,
        ]
      : []),
    ...podTemplateWarnings(spec?.template, `${path}.template`),
  ];
}

export function validateJobSpec(spec: JobSpec, path: string): FieldError[] {
  const errors: FieldError[] = [];
  for (const field of [
    "parallelism",
    "completions",
    "activeDeadlineSeconds",
    "backoffLimit",
    "ttlSecondsAfterFinished",
    "backoffLimitPerIndex",
  ] as const)
    errors.push(...nonNegativeErrors(spec[field], `${path}.${field}`));
  const failed = spec.maxFailedIndexes;
  if (failed !== undefined) {
    errors.push(...nonNegativeErrors(failed, `${path}.maxFailedIndexes`));
    if (spec.backoffLimitPerIndex === undefined)
      errors.push(required(`${path}.backoffLimitPerIndex`, "when maxFailedIndexes is specified"));
  }
  const { managedBy } = spec;
  if (managedBy !== undefined) {
    errors.push(...domainPathErrors(managedBy, `${path}.managedBy`));
    if (byteLength(managedBy) > 63) errors.push(tooLong(`${path}.managedBy`, 63));
  }
  const indexed = spec.completionMode === "Indexed";
  if (!indexed && spec.completionMode !== undefined && spec.completionMode !== "NonIndexed")
    errors.push(notSupported(`${path}.completionMode`, spec.completionMode, ["NonIndexed", "Indexed"]));
  if (indexed) errors.push(...indexedErrors(spec, path));
  if (spec.completionMode === undefined || spec.completionMode === "NonIndexed")
    for (const field of ["backoffLimitPerIndex", "maxFailedIndexes"] as const)
      if (spec[field] !== undefined)
        errors.push(invalid(`${path}.${field}`, spec[field], "requires indexed completion mode"));
  errors.push(
    ...failurePolicyErrors(spec, path),
    ...successPolicyErrors(spec, indexed, `${path}.successPolicy`),
  );
  const replacement = spec.podReplacementPolicy;
  const replacements = spec.podFailurePolicy === undefined ? ["Failed", "TerminatingOrFailed"] : ["Failed"];
  if (replacement !== undefined && !replacements.includes(replacement))
    errors.push(notSupported(`${path}.podReplacementPolicy`, replacement, replacements));
  const template = spec.template ?? {};
  errors.push(...validatePodTemplate(template, `${path}.template`));
  const restart = template.spec?.restartPolicy ?? "";
  if (restart === "Always")
    errors.push(required(`${path}.template.spec.restartPolicy`, 'valid values: "OnFailure", "Never"'));
  else if (restart !== "OnFailure" && restart !== "Never")
    errors.push(notSupported(`${path}.template.spec.restartPolicy`, restart, ["OnFailure", "Never"]));
  else if (spec.podFailurePolicy !== undefined && restart !== "Never")
    errors.push(
      invalid(
        `${path}.template.spec.restartPolicy`,
        restart,
        'only "Never" is supported when podFailurePolicy is specified',
      ),
    );
  return errors;
}

/** Enforces the limits that keep the index lists in the status short. */
function indexedErrors(spec: JobSpec, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const { completions, parallelism = 0, maxFailedIndexes: failed } = spec;
  const addLimitError = (
    field: "parallelism" | "maxFailedIndexes",
    limit: number | string,
    when = "",
  ): void => {
    errors.push(invalid(`${path}.${field}`, spec[field], `must be less than or equal to ${limit}${when}`));
  };
  if (completions === undefined)
    errors.push(required(`${path}.completions`, "when completion mode is Indexed"));
  if (parallelism > indexLimit) addLimitError("parallelism", indexLimit, " when completion mode is Indexed");
  if (failed !== undefined && completions !== undefined && failed > completions)
    addLimitError("maxFailedIndexes", "completions");
  if ((failed ?? 0) > indexLimit) addLimitError("maxFailedIndexes", indexLimit);
  if ((completions ?? 0) <= indexLimit || spec.backoffLimitPerIndex === undefined) return errors;
  const limit = indexLimit / 10;
  const when = ` when completions are above ${indexLimit} and used with backoff limit per index`;
  if (failed === undefined)
    errors.push(
      required(`${path}.maxFailedIndexes`, `must be specified when completions is above ${indexLimit}`),
    );
  if (parallelism > limit) addLimitError("parallelism", limit, when);
  if ((failed ?? 0) > limit) addLimitError("maxFailedIndexes", limit, when);
  return errors;
}

function failurePolicyErrors(spec: JobSpec, path: string): FieldError[] {
  const rules = spec.podFailurePolicy?.rules ?? [];
  const names = new Set(
    [...(spec.template?.spec?.containers ?? []), ...(spec.template?.spec?.initContainers ?? [])].map(
      (each) => each.name,
    ),
  );
  return [
    ...(rules.length > 20 ? [tooMany(`${path}.podFailurePolicy.rules`, rules.length, 20)] : []),
    ...rules.flatMap((rule, index) =>
      failureRuleErrors(rule, spec, names, `${path}.podFailurePolicy.rules[${index}]`),
    ),
  ];
}

const actions = ["Count", "FailIndex", "FailJob", "Ignore"];

function failureRuleErrors(
  rule: PodFailurePolicyRule,
  spec: JobSpec,
  names: ReadonlySet<string>,
  path: string,
): FieldError[] {
  const errors: FieldError[] = [];
  const { action, onExitCodes } = rule;
  if (action === "")
    errors.push(
      required(`${path}.action`, `valid values: [${actions.map((each) => `"${each}"`).join(" ")}]`),
    );
  else if (action === "FailIndex") {
    if (spec.backoffLimitPerIndex === undefined)
      errors.push(invalid(`${path}.action`, action, "requires the backoffLimitPerIndex to be set"));
  } else if (!actions.includes(action)) errors.push(notSupported(`${path}.action`, action, actions));
  if (onExitCodes !== undefined) {
    const fieldPath = `${path}.onExitCodes`;
    const { operator } = onExitCodes;
    const values = onExitCodes.values ?? [];
    if (operator === "") errors.push(required(`${fieldPath}.operator`, 'valid values: ["In" "NotIn"]'));
    else if (operator !== "In" && operator !== "NotIn")
      errors.push(notSupported(`${fieldPath}.operator`, operator, ["In", "NotIn"]));
    const name = onExitCodes.containerName;
    if (name !== undefined && !names.has(name))
      errors.push(
        invalid(
          `${fieldPath}.containerName`,
          name,
          "must be one of the container or initContainer names in the pod template",
        ),
      );
    if (values.length === 0)
      errors.push(invalid(`${fieldPath}.values`, onExitCodes.values, "at least one value is required"));
    else if (values.length > 255) errors.push(tooMany(`${fieldPath}.values`, values.length, 255));
    const seen = new Set<number>();
    let ordered = true;
    for (const [index, value] of values.entries()) {
      if (operator === "In" && value === 0)
        errors.push(invalid(`${fieldPath}.values[${index}]`, value, "must not be 0 for the In operator"));
      if (seen.has(value)) errors.push(duplicate(`${fieldPath}.values[${index}]`, value));
      seen.add(value);
      if (index > 0 && (values[index - 1] ?? 0) > value) ordered = false;
    }
    if (!ordered) errors.push(invalid(`${fieldPath}.values`, values, "must be ordered"));
  }
  const patterns = rule.onPodConditions ?? [];
  if (patterns.length > 20) errors.push(tooMany(`${path}.onPodConditions`, patterns.length, 20));
  for (const [index, { type = "", status = "" }] of patterns.entries()) {
    const fieldPath = `${path}.onPodConditions[${index}]`;
    errors.push(...qualifiedNameErrors(type).map((each) => invalid(`${fieldPath}.type`, type, each)));
    if (!["True", "False", "Unknown"].includes(status))
      errors.push(
        status === ""
          ? required(`${fieldPath}.status`, 'valid values: ["False" "True" "Unknown"]')
          : notSupported(`${fieldPath}.status`, status, ["False", "True", "Unknown"]),
      );
  }
  if ((onExitCodes !== undefined) === patterns.length > 0)
    errors.push(
      invalid(
        path,
        omittedValue,
        onExitCodes === undefined
          ? "specifying one of OnExitCodes and OnPodConditions is required"
          : "specifying both OnExitCodes and OnPodConditions is not supported",
      ),
    );
  return errors;
}

function successPolicyErrors(spec: JobSpec, indexed: boolean, path: string): FieldError[] {
  const policy = spec.successPolicy;
  if (policy === undefined) return [];
  const rules = policy.rules ?? [];
  if (!indexed)
    return [invalid(path, goPrinted("SuccessPolicy", policy), "requires indexed completion mode")];
  if (rules.length === 0)
    return [
      required(`${path}.rules`, "at least one rules must be specified when the successPolicy is specified"),
    ];
  const completions = spec.completions ?? 0;
  const allErrors = rules.length > 20 ? [tooMany(`${path}.rules`, rules.length, 20)] : [];
  for (const [index, rule] of rules.entries())
    allErrors.push(...successRuleErrors(rule, completions, `${path}.rules[${index}]`));
  return allErrors;
}

function successRuleErrors(
  rule: { succeededIndexes?: string; succeededCount?: number },
  completions: number,
  fieldPath: string,
): FieldError[] {
  const errors: FieldError[] = [];
  if (rule.succeededCount === undefined && rule.succeededIndexes === undefined)
    errors.push(required(fieldPath, "at least one of succeededCount or succeededIndexes must be specified"));
  let total = 0;
  if (rule.succeededIndexes !== undefined) {
    if (rule.succeededIndexes.length > 64 * 1024)
      errors.push(tooLong(`${fieldPath}.succeededIndexes`, 64 * 1024));
    const parsed = countIndexes(rule.succeededIndexes, completions);
    if (typeof parsed === "string")
      errors.push(
        invalid(
          `${fieldPath}.succeededIndexes`,
          rule.succeededIndexes,
          `error parsing succeededIndexes: ${parsed}`,
        ),
      );
    else total = parsed;
  }
  const count = rule.succeededCount;
  if (count !== undefined) {
    errors.push(...nonNegativeErrors(count, `${fieldPath}.succeededCount`));
    if (count > completions)
      errors.push(
        invalid(
          `${fieldPath}.succeededCount`,
          count,
          `must be less than or equal to ${completions} (the number of specified completions)`,
        ),
      );
    if (rule.succeededIndexes !== undefined && count > total)
      errors.push(
        invalid(
          `${fieldPath}.succeededCount`,
          count,
          `must be less than or equal to ${total} (the number of indexes in the specified succeededIndexes field)`,
        ),
      );
  }
  return errors;
}
