/** Defines CronJob (batch/v1). */
import type { CronJob, CronJobSpec, JobSpec } from "#kube/kinds/types/batch-v1.d.ts";
import { ageColumn, fieldOf, integer, nameColumn, text } from "../columns.ts";
import { goPrinted } from "../go/go-print.ts";
import { cronErrors } from "./cron.ts";
import { type FieldError, invalid, notSupported, required } from "../field-error.ts";
import { nonNegativeErrors } from "../int-or-string.ts";
import { defaultJobSpec, dropDisabledJobFields, jobSpecWarnings, validateJobSpec } from "./job-spec.ts";
import { defineKind } from "../kind.ts";
import { hostnameWarnings } from "../core/pod-warnings.ts";
import { statusSubresource, withStatus } from "../strategy.ts";
import { isTimeZone } from "../time-zone.ts";
import { formatAge } from "../time.ts";
import { containerColumns, selectorColumn } from "../apps/workload.ts";

const schemaName = "io.k8s.api.batch.v1.CronJob";

export const cronJob = defineKind<CronJob>({
  group: "batch",
  version: "v1",
  kind: "CronJob",
  plural: "cronjobs",
  shortNames: ["cj"],
  categories: ["all"],
  namespaced: true,
  schemaName,
  metadataChecks: ["ValidateObjectMetaUpdate"],
  ...withStatus(schemaName),
  dropDisabledFields: ({ spec }) => dropDisabledJobFields(spec.jobTemplate.spec),
  applyDefaults({ spec }) {
    spec.concurrencyPolicy ||= "Allow";
    spec.suspend ??= false;
    spec.successfulJobsHistoryLimit ??= 3;
    spec.failedJobsHistoryLimit ??= 1;
    const template = (spec.jobTemplate ??= {});
    const jobSpec = template.spec;
    if (jobSpec !== undefined) {
      defaultJobTemplate(jobSpec);
    }
  },
  validate: ({ metadata: { name = "" }, spec }) => [
    ...validateSpec(spec),
    // The names of its Jobs have an 11-character suffix, and must fit in 63 characters.
    ...(name.length > 52 ? [invalid("metadata.name", name, "must be no more than 52 characters")] : []),
  ],
  validateUpdate: ({ spec }, old) => validateSpec(spec, old.spec),
  warnings(object, old) {
    const path = "spec.jobTemplate.spec";
    const template = object.spec.jobTemplate?.spec;
    if (old === undefined)
      return [...hostnameWarnings(object.metadata.name ?? ""), ...jobSpecWarnings(template, path)];
    return [
      ...(object.metadata.generation === old.metadata.generation ? [] : jobSpecWarnings(template, path)),
      ...(object.spec.schedule.includes("TZ")
        ? [
            "cannot use TZ or CRON_TZ in spec.spec.schedule, use timeZone instead, see https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details",
          ]
        : []),
    ];
  },
  subresources: { status: statusSubresource({ metadataChecks: [] }) },
  columns: [
    nameColumn,
    text("Schedule", fieldOf("batch.v1.CronJobSpec", "schedule"), ({ spec }) => spec.schedule),
    text("Timezone", fieldOf("batch.v1.CronJobSpec", "timeZone"), ({ spec }) => spec.timeZone ?? "<none>"),
    {
      name: "Suspend",
      type: "boolean",
      description: fieldOf("batch.v1.CronJobSpec", "suspend"),
      priority: 0,
      cell: ({ spec }) => (spec.suspend === undefined ? "<unset>" : spec.suspend ? "True" : "False"),
    },
    integer(
      "Active",
      fieldOf("batch.v1.CronJobStatus", "active"),
      ({ status }) => (status?.active ?? []).length,
    ),
    text("Last Schedule", fieldOf("batch.v1.CronJobStatus", "lastScheduleTime"), ({ status }, nowMs) =>
      status?.lastScheduleTime === undefined ? "<none>" : formatAge(status.lastScheduleTime, nowMs),
    ),
    ageColumn,
    ...containerColumns<CronJob>(({ spec }) => spec.jobTemplate?.spec?.template),
    selectorColumn(fieldOf("batch.v1.JobSpec", "selector"), ({ spec }) => spec.jobTemplate?.spec?.selector),
  ],
});

const jobOnlyDefaults = [
  "completions",
  "parallelism",
  "completionMode",
  "suspend",
  "backoffLimit",
  "podReplacementPolicy",
  "manualSelector",
] as const;

/** Defaults the pod template and failure policy. The top-level Job fields are defaulted only when a Job is created. */
function defaultJobTemplate(spec: JobSpec): void {
  const unset = jobOnlyDefaults.filter((field) => spec[field] === undefined);
  defaultJobSpec(spec);
  for (const field of unset) delete spec[field];
}

function validateSpec(spec: CronJobSpec, old?: CronJobSpec): FieldError[] {
  const errors: FieldError[] = [];
  const { schedule, timeZone } = spec;
  const invalidSchedule = (detail: string): FieldError => invalid("spec.schedule", schedule, detail);
  if (schedule === "") errors.push(required("spec.schedule"));
  else {
    errors.push(...cronErrors(schedule).map(invalidSchedule));
    // A stored schedule that already contains a time zone may keep one.
    const mayHaveZone = old?.schedule.includes("TZ") === true;
    if (schedule.includes("TZ") && !mayHaveZone)
      errors.push(invalidSchedule("cannot use TZ or CRON_TZ in schedule, use timeZone field instead"));
    else if (schedule.includes("TZ") && timeZone !== undefined)
      errors.push(invalidSchedule("cannot use both timeZone field and TZ or CRON_TZ in schedule"));
  }
  errors.push(...nonNegativeErrors(spec.startingDeadlineSeconds, "spec.startingDeadlineSeconds"));
  if (timeZone !== undefined && timeZone !== old?.timeZone)
    errors.push(...timeZoneErrors(timeZone).map((each) => invalid("spec.timeZone", timeZone, each)));
  const policy = spec.concurrencyPolicy ?? "";
  const policies = ["Allow", "Forbid", "Replace"];
  if (!policies.includes(policy))
    errors.push(
      policy === ""
        ? required("spec.concurrencyPolicy")
        : notSupported("spec.concurrencyPolicy", policy, policies),
    );
  const jobPath = "spec.jobTemplate.spec";
  const jobSpec = (spec.jobTemplate?.spec ?? {}) as JobSpec;
  errors.push(...validateJobSpec(jobSpec, jobPath));
  if (jobSpec.selector !== undefined)
    errors.push(
      invalid(
        `${jobPath}.selector`,
        goPrinted("LabelSelector", jobSpec.selector),
        "`selector` will be auto-generated",
      ),
    );
  if (jobSpec.manualSelector === true)
    errors.push(notSupported(`${jobPath}.manualSelector`, true, ["nil", "false"]));
  return [
    ...errors,
    ...nonNegativeErrors(spec.successfulJobsHistoryLimit, "spec.successfulJobsHistoryLimit"),
    ...nonNegativeErrors(spec.failedJobsHistoryLimit, "spec.failedJobsHistoryLimit"),
  ];
}

function timeZoneErrors(name: string): string[] {
  if (name === "") return ["timeZone must be nil or non-empty string"];
  const isName = (part: string): boolean =>
    part !== "." && part !== ".." && /^(?!-)[A-Za-z.\-_0-9+]{1,14}$/.test(part);
  if (!name.split("/").every(isName)) return [`unknown time zone ${name}`];
  return [
    ...(name.toLowerCase() === "local"
      ? ["timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"]
      : []),
    ...(name === "Local" || isTimeZone(name) ? [] : [`unknown time zone ${name}`]),
  ];
}
