/**
 * Starts the Jobs of a CronJob, tracks them in its status, and limits their history. A Job's name holds its scheduled
 * minute, so no time starts twice, even if the status write that records the start is lost.
 */
import { errorMessage, hasReason } from "#lib/base/errors.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { zonedTimestamp } from "#kube/kinds/batch/cron-schedule.ts";
import type { Unsaved } from "#kube/kinds/object.ts";
import { configMaps, cronJobs, jobs } from "#kube/kinds/resources.ts";
import type { CronJob, Job } from "#kube/kinds/resources.ts";
import { parseTimeMs, timestamp } from "#kube/kinds/time.ts";
import type { ObjectReference } from "#kube/kinds/types/core-v1.d.ts";
import {
  create,
  find,
  keyOf,
  on,
  record,
  remove,
  requeueAfter,
  self,
  splitKey,
  updateStatus,
} from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal, omitEmpty } from "../equality.ts";
import { collectErrors, forEachIndependently } from "../independently.ts";
import { controllerKeys, controllerReference, isControlledBy } from "../owner.ts";
import { timesOf } from "./cron-job-times.ts";
import { finalConditionOf } from "./job-outcome.ts";
import { isNamespaceTerminating } from "./pod-control.ts";

const scheduledAnnotation = "batch.kubernetes.io/cronjob-scheduled-timestamp";
/** A timer that fires slightly early would find nothing due. */
const timerSlackMs = 100;

export const cronJobController: Controller = {
  name: "cronjob-controller",
  triggers: [
    on(cronJobs, self),
    on(jobs, (job) => controllerKeys(cronJobs, job)),
    on(configMaps, (map, view) =>
      keyOf(map) === `${settingsNamespace}/${settingsName}` ? view.list(cronJobs).map(keyOf) : [],
    ),
  ],
  writes: [cronJobs, jobs],
  concurrency: 2,
  plan: planCronJob,
};

/** The state of one plan. The steps update it as they succeed, and the status is then written from it. */
interface State {
  readonly cronJob: CronJob;
  readonly owned: readonly Job[];
  readonly active: Set<Job>;
  lastScheduleTime: string | undefined;
}

function* planCronJob(view: View, key: string, nowMs: number): Plan {
  const { namespace, name } = splitKey(key);
  const cronJob = view.get(cronJobs, namespace, name);
  if (cronJob === undefined) return;
  const { metadata, spec, status } = cronJob;
  const owned = view
    .byIndex(jobs, "controller", metadata.uid)
    .filter((job) => job.metadata.namespace === namespace);
  const deleted = new Set<string | undefined>();
  const errors = yield* collectErrors(expiredHistory(cronJob, owned), function* (job) {
    yield* deleteJob(cronJob, job);
    deleted.add(job.metadata.uid);
  });
  const active = yield* activeJobs(cronJob, owned, deleted);
  const state: State = { cronJob, owned, active, lastScheduleTime: status.lastScheduleTime };
  if (spec.suspend !== true && metadata.deletionTimestamp === undefined)
    errors.push(...(yield* collectErrors([state], (each) => followSchedule(view, each, nowMs))));
  const desired = statusOf(state);
  if (!equal(desired, status)) yield* updateStatus(cronJobs, { ...cronJob, status: desired });
  if (errors.length > 0) throw errors[0];
}

/** Returns the finished Jobs beyond the history limits. A Job that never started counts as the most recent. */
function expiredHistory({ spec }: CronJob, owned: readonly Job[]): Job[] {
  const startMs = (job: Job): number => parseTimeMs(job.status.startTime) ?? Number.MAX_SAFE_INTEGER;
  const limits = { Complete: spec.successfulJobsHistoryLimit, Failed: spec.failedJobsHistoryLimit };
  return Object.entries(limits).flatMap(([type, limit]) => {
    const history = owned
      .filter((job) => finalConditionOf(job)?.type === type)
      .toSorted((a, b) => startMs(a) - startMs(b) || (a.metadata.name < b.metadata.name ? -1 : 1));
    return history.slice(0, Math.max(0, history.length - (limit ?? Infinity)));
  });
}

/** Returns the scheduled Jobs that are running, and reports how they differ from `status.active`. */
function* activeJobs(
  cronJob: CronJob,
  owned: readonly Job[],
  deleted: ReadonlySet<string | undefined>,
): Plan<Set<Job>> {
  const active = new Set<Job>();
  // Orphan deletion leaves the Jobs listed. Otherwise a released Job must not be replaced, or block a start.
  const isTerminating = cronJob.metadata.deletionTimestamp !== undefined;
  const unlisted = new Map<string | undefined, Job>(owned.map((job) => [job.metadata.uid, job]));
  for (const { name = "", uid } of cronJob.status.active ?? []) {
    // A previous leader may have created a Job that is not cached yet.
    const job = unlisted.get(uid) ?? (yield* find(jobs, cronJob.metadata.namespace, name));
    const end = job && finalConditionOf(job);
    unlisted.delete(uid);
    if (job === undefined || job.metadata.uid !== uid || !(isTerminating || isControlledBy(job, cronJob)))
      yield* record(cronJob, "Normal", "MissingJob", `Active job went missing: ${name}`);
    else if (end === undefined) active.add(job);
    else if (!deleted.has(uid))
      yield* record(
        cronJob,
        "Normal",
        "SawCompletedJob",
        `Saw completed job: ${name}, condition: ${end.type}`,
      );
  }
  for (const job of unlisted.values()) {
    const { name, annotations } = job.metadata;
    if (finalConditionOf(job) !== undefined) continue;
    if (annotations?.[scheduledAnnotation] !== undefined) active.add(job);
    else
      yield* record(
        cronJob,
        "Warning",
        "UnexpectedJob",
        `Saw a job that the controller did not create or forgot: ${name}`,
      );
  }
  return active;
}

function* followSchedule(view: View, state: State, nowMs: number): Plan {
  const settings = view.get(configMaps, settingsNamespace, settingsName);
  const clusterZone = valueIn(settings?.data, clusterSettings.cronJobTimeZone) ?? "UTC";
  const { zone, dueMs, nextMs, warnings } = timesOf(state.cronJob, clusterZone, nowMs);
  if (nextMs !== undefined) yield* requeueAfter(nextMs - nowMs + timerSlackMs);
  for (const [reason, message] of warnings) yield* record(state.cronJob, "Warning", reason, message);
  if (dueMs === undefined) return;
  const started = yield* start(state, newJob(state.cronJob, dueMs, zone));
  if (started === undefined) return;
  if (finalConditionOf(started) === undefined) state.active.add(started);
  state.lastScheduleTime = timestamp(dueMs);
}

/** Applies the concurrency policy. Returns the Job that runs for the due time, or undefined if none does. */
function* start({ cronJob, owned, active }: State, desired: Unsaved<Job>): Plan<Job | undefined> {
  const { concurrencyPolicy } = cronJob.spec;
  const namesake = owned.find(({ metadata }) => metadata.name === desired.metadata.name);
  // A namesake that the status lists belongs to an earlier time in the same minute.
  if (namesake !== undefined && !cronJob.status.active?.some(({ uid }) => uid === namesake.metadata.uid))
    return namesake;
  if (concurrencyPolicy === "Forbid" && active.size > 0) {
    const message = "Not starting job because prior execution is running and concurrency policy is Forbid";
    yield* record(cronJob, "Normal", "JobAlreadyActive", message);
    return undefined;
  }
  if (concurrencyPolicy === "Replace")
    yield* forEachIndependently(active, function* (job) {
      yield* deleteJob(cronJob, job);
      active.delete(job);
    });
  else if (namesake !== undefined) return undefined;
  return yield* createJob(cronJob, desired);
}

/** Returns undefined if another owner's Job has the name. */
function* createJob(cronJob: CronJob, desired: Unsaved<Job>): Plan<Job | undefined> {
  const { namespace, name = "" } = desired.metadata;
  try {
    const job = yield* create(jobs, desired);
    yield* record(cronJob, "Normal", "SuccessfulCreate", `Created job ${name}`);
    return job;
  } catch (error) {
    if (hasReason(error, "AlreadyExists")) {
      const existing = yield* find(jobs, namespace, name);
      if (existing !== undefined) return isControlledBy(existing, cronJob) ? existing : undefined;
    } else if (!isNamespaceTerminating(error))
      yield* record(cronJob, "Warning", "FailedCreate", `Error creating job: ${errorMessage(error)}`);
    throw error;
  }
}

function* deleteJob(cronJob: CronJob, job: Job): Plan {
  try {
    yield* remove(jobs, job, { propagation: "Background" });
    yield* record(cronJob, "Normal", "SuccessfulDelete", `Deleted job ${job.metadata.name}`);
  } catch (error) {
    if (hasReason(error, "NotFound")) return;
    yield* record(cronJob, "Warning", "FailedDelete", `Deleted job: ${errorMessage(error)}`);
    throw error;
  }
}

function newJob(cronJob: CronJob, dueMs: number, zone: string): Unsaved<Job> {
  const { metadata: template, spec } = cronJob.spec.jobTemplate;
  return {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: {
      name: `${cronJob.metadata.name}-${Math.floor(dueMs / 60_000)}`,
      namespace: cronJob.metadata.namespace,
      labels: { ...template?.labels },
      annotations: { ...template?.annotations, [scheduledAnnotation]: zonedTimestamp(dueMs, zone) },
      ownerReferences: [controllerReference(cronJobs, cronJob)],
    },
    spec: spec!,
  };
}

function statusOf({ cronJob: { status }, owned, active, lastScheduleTime }: State): CronJob["status"] {
  const references = new Map<string | undefined, ObjectReference>();
  for (const job of active) {
    const { namespace, name, uid, resourceVersion } = job.metadata;
    const reference = {
      apiVersion: "batch/v1",
      kind: "Job",
      ...omitEmpty({ namespace, name, uid, resourceVersion }),
    };
    references.set(uid, status.active?.find((each) => each.uid === uid) ?? reference);
  }
  const completions = owned
    .filter((job) => finalConditionOf(job)?.type === "Complete")
    .map((job) => job.status.completionTime);
  const lastSuccessfulTime = completions.reduce(
    (latest, each) => ((parseTimeMs(each) ?? 0) > (parseTimeMs(latest) ?? 0) ? each : latest),
    status.lastSuccessfulTime,
  );
  return omitEmpty({ active: [...references.values()], lastScheduleTime, lastSuccessfulTime });
}
