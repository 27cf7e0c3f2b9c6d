/** Defines Job (batch/v1). */
import type { LabelSelector } from "#kube/kinds/types/meta-v1.d.ts";
import { submittedMap, goPrinted } from "../go/go-print.ts";
import type { Job, JobSpec } from "#kube/kinds/types/batch-v1.d.ts";
import { ageColumn, fieldOf, nameColumn, text } from "../columns.ts";
import { deepEqual } from "../equality.ts";
import { type FieldError, invalid, required } from "../field-error.ts";
import { jobStatusErrors } from "./job-status.ts";
import { defaultJobSpec, dropDisabledJobFields, jobSpecWarnings, validateJobSpec } from "./job-spec.ts";
import { metadataChangeErrors } from "../metadata.ts";
import { defineKind } from "../kind.ts";
import { matchesLabelSelector, validateLabelSelector } from "../label-selector.ts";
import { dnsLabelErrors } from "../names.ts";
import type { WithSpec } from "../object.ts";
import { hostnameWarnings } from "../core/pod-warnings.ts";
import { statusSubresource, withStatus } from "../strategy.ts";
import { formatDuration, parseTimeMs } from "../time.ts";
import { containerColumns, selectorColumn } from "../apps/workload.ts";
import { templateChangeErrors } from "./job-template.ts";

const schemaName = "io.k8s.api.batch.v1.Job";
const status = withStatus<JobObject>(schemaName);
const uidLabels = ["controller-uid", "batch.kubernetes.io/controller-uid"];
const nameLabels = ["job-name", "batch.kubernetes.io/job-name"];
const generatedLabels = [...uidLabels, ...nameLabels];
/** Jobs created by older Kubernetes versions have only the unprefixed labels. */
const prefixedLabels = generatedLabels.filter((each) => each.includes("/"));
const legacyLabels = generatedLabels.filter((each) => !each.includes("/"));

export type JobObject = WithSpec<Job>;

export const job = defineKind<JobObject>({
  group: "batch",
  version: "v1",
  kind: "Job",
  plural: "jobs",
  categories: ["all"],
  namespaced: true,
  schemaName,
  metadataChecks: ["ValidateObjectMeta"],
  deletion: { defaultPropagation: "orphan" },
  ...status,
  dropDisabledFields: ({ spec }) => dropDisabledJobFields(spec),
  applyDefaults({ metadata, spec }) {
    defaultJobSpec(spec);
    // A Job without labels inherits those of its template. As in upstream, the map is shared, so later additions appear
    // in both.
    const labels = spec.template?.metadata?.labels;
    if (Object.keys(metadata.labels ?? {}).length === 0 && labels !== undefined) metadata.labels = labels;
  },
  prepareCreate(object, context) {
    status.prepareCreate(object, context);
    generateSelector(object);
  },
  canonicalize({ metadata, spec }) {
    // The template has gained generated labels since defaulting, and a Job without labels must have them when it is
    // read.
    const labels = spec.template?.metadata?.labels;
    if (Object.keys(metadata.labels ?? {}).length === 0 && labels !== undefined)
      metadata.labels = { ...labels };
  },
  validate: (object) => validateJob(object, generatedLabels),
  validateUpdate(object, old) {
    // Upstream validates the whole Job, and then validates its spec again.
    const labels = old.spec.template?.metadata?.labels ?? {};
    const hadPrefixedLabels = prefixedLabels.every((each) => labels[each] !== undefined);
    return [
      ...validateJob(object, hadPrefixedLabels ? generatedLabels : legacyLabels),
      ...metadataChangeErrors(object, old, { namespaced: true }),
      ...specErrors(object.spec),
      ...immutableErrors(object.spec, old),
    ];
  },
  warnings(object, old) {
    if (old !== undefined && object.metadata.generation === old.metadata.generation) return [];
    const names = old === undefined ? hostnameWarnings(object.metadata.name ?? "") : [];
    return [...names, ...jobSpecWarnings(object.spec, "spec")];
  },
  subresources: {
    status: statusSubresource<JobObject>({
      validateUpdate: jobStatusErrors,
    }),
  },
  fieldSelectors: { "status.successful": (object) => String(object.status?.succeeded ?? 0) },
  columns: [
    nameColumn,
    text("Status", "Whether the Job is running, suspended or finished.", statusText),
    text("Completions", fieldOf("batch.v1.JobStatus", "succeeded"), completionsText),
    text("Duration", "How long the Job ran, or has been running.", (object, nowMs) => {
      const startMs = parseTimeMs(object.status?.startTime);
      if (startMs === undefined) return "";
      return formatDuration((parseTimeMs(object.status?.completionTime) ?? nowMs) - startMs);
    }),
    ageColumn,
    ...containerColumns<JobObject>(({ spec }) => spec.template),
    selectorColumn(fieldOf("batch.v1.JobSpec", "selector"), ({ spec }) => spec.selector),
  ],
});

function statusText({ metadata, status: state }: JobObject): string {
  const hasCondition = (type: string): boolean =>
    state?.conditions?.some((each) => each.type === type && each.status === "True") ?? false;
  if (hasCondition("Complete")) return "Complete";
  if (hasCondition("Failed")) return "Failed";
  if (metadata.deletionTimestamp !== undefined) return "Terminating";
  if (hasCondition("Suspended")) return "Suspended";
  if (hasCondition("FailureTarget")) return "FailureTarget";
  return hasCondition("SuccessCriteriaMet") ? "SuccessCriteriaMet" : "Running";
}

function completionsText({ spec, status: state }: JobObject): string {
  const succeeded = state?.succeeded ?? 0;
  if (spec.completions !== undefined) return `${succeeded}/${spec.completions}`;
  const parallelism = spec.parallelism ?? 0;
  return parallelism > 1 ? `${succeeded}/1 of ${parallelism}` : `${succeeded}/1`;
}

/**
 * Generates a selector on the Job's UID and the matching template labels, unless `manualSelector` is set. Requires
 * metadata.uid.
 */
function generateSelector({ metadata, spec }: JobObject): void {
  if (spec.manualSelector === true) return;
  const template = (spec.template ??= {});
  const meta = (template.metadata ??= {});
  const labels: Record<string, string> = meta.labels ?? {};
  for (const key of uidLabels) labels[key] ??= metadata.uid ?? "";
  for (const key of nameLabels) labels[key] ??= metadata.name ?? "";
  meta.labels = labels;
  const selector = (spec.selector ??= {});
  selector.matchLabels ??= {};
  selector.matchLabels["batch.kubernetes.io/controller-uid"] ??= metadata.uid ?? "";
}

function validateJob(object: JobObject, requiredLabels: readonly string[]): FieldError[] {
  const { metadata, spec } = object;
  const errors: FieldError[] = [];
  const labels = spec.template?.metadata?.labels;
  if (spec.manualSelector !== true && spec.selector !== undefined && metadata.uid !== undefined) {
    const [uid, name] = [metadata.uid, metadata.name ?? ""];
    const expected = Object.fromEntries(
      requiredLabels.map((each) => [each, uidLabels.includes(each) ? uid : name]),
    );
    for (const [key, value] of Object.entries(expected)) {
      const path = `spec.template.metadata.labels[${key}]`;
      if (labels?.[key] === undefined) errors.push(required(path, `must be '${value}'`));
      else if (labels[key] !== value) errors.push(invalid(path, labels, `must be '${value}'`));
    }
    if (isValidSelector(spec.selector) && !matchesLabelSelector(spec.selector, expected))
      errors.push(
        invalid("spec.selector", goPrinted("LabelSelector", spec.selector), "`selector` not auto-generated"),
      );
  }
  errors.push(...specErrors(spec));
  if (spec.completionMode === "Indexed" && (spec.completions ?? 0) > 0) {
    const hostname = `${metadata.name ?? ""}-${(spec.completions ?? 0) - 1}`;
    if (dnsLabelErrors(hostname).length > 0)
      errors.push(
        invalid(
          "metadata.name",
          metadata.name ?? "",
          `will not able to create pod with invalid DNS label: ${hostname}`,
        ),
      );
  }
  return errors;
}

function isValidSelector(selector: LabelSelector | undefined): selector is LabelSelector {
  return selector !== undefined && validateLabelSelector(selector, "").length === 0;
}

function specErrors(spec: JobSpec): FieldError[] {
  const errors = validateJobSpec(spec, "spec");
  const metadata = spec.template?.metadata;
  if (spec.selector === undefined) errors.push(required("spec.selector"));
  errors.push(...validateLabelSelector(spec.selector, "spec.selector"));
  if (
    spec.selector === undefined ||
    (isValidSelector(spec.selector) && !matchesLabelSelector(spec.selector, metadata?.labels))
  )
    errors.push(
      invalid(
        "spec.template.metadata.labels",
        submittedMap(metadata, "labels"),
        "`selector` does not match template `labels`",
      ),
    );
  return errors;
}

function immutableErrors(spec: JobSpec, old: JobObject): FieldError[] {
  const before = old.spec;
  const errors: FieldError[] = [];
  const checkImmutable = (field: keyof JobSpec): void => {
    if (!deepEqual(spec[field], before[field]))
      errors.push(
        invalid(
          `spec.${field}`,
          field === "selector" && spec.selector !== undefined
            ? goPrinted("LabelSelector", spec.selector)
            : field === "podFailurePolicy"
              ? goPrinted("PodFailurePolicy", spec.podFailurePolicy)
              : field === "successPolicy"
                ? goPrinted("SuccessPolicy", spec.successPolicy)
                : spec[field],
          "field is immutable",
        ),
      );
  };
  // An Indexed Job can be scaled by changing completions and parallelism together.
  if (spec.completionMode !== "Indexed") checkImmutable("completions");
  else if (
    spec.completions !== undefined &&
    spec.completions !== before.completions &&
    spec.completions !== spec.parallelism
  )
    errors.push(
      invalid("spec.completions", spec.completions, "can only be modified in tandem with spec.parallelism"),
    );
  checkImmutable("selector");
  errors.push(...templateChangeErrors(spec.template, old));
  for (const field of [
    "completionMode",
    "podFailurePolicy",
    "backoffLimitPerIndex",
    "managedBy",
    "successPolicy",
  ] as const)
    checkImmutable(field);
  return errors;
}
