/**
 * Runs the pods of a Job until it has an outcome. A plan observes the pods once (`job-progress.ts`), deletes or creates
 * pods (`job-pod-changes.ts`), and then stores their results in the status (`job-ledger.ts`).
 *
 * An outcome is announced by an interim condition before any pod is released, because the pods are its only evidence.
 * The final condition follows once every pod has stopped and has been counted.
 */
import { hasReason } from "#lib/base/errors.ts";
import { jobs, pods } from "#kube/kinds/resources.ts";
import type { Job, Pod } from "#kube/kinds/resources.ts";
import { parseTimeMs, timestamp } from "#kube/kinds/time.ts";
import { findCondition } from "../conditions.ts";
import {
  find,
  ignoreNotFound,
  keyOf,
  on,
  patch,
  record,
  requeueAfter,
  self,
  splitKey,
  updateStatus,
} from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal, omitEmpty } from "../equality.ts";
import { collectErrors } from "../independently.ts";
import { claim, claimable, controllerOf, ownersOfPod, selectsObject } from "../owner.ts";
import { isPodReady } from "../pod.ts";
import { extendStreak } from "./job-delay.ts";
import type { Streak } from "./job-delay.ts";
import { isTracked, JobLedger, trackingFinalizer } from "./job-ledger.ts";
import { completionOf, earlyOutcomeOf, finalConditionOf, finalTypes } from "./job-outcome.ts";
import type { Outcome } from "./job-outcome.ts";
import { maxPodsPerPlan, podChangesOf } from "./job-pod-changes.ts";
import type { PodChanges } from "./job-pod-changes.ts";
import { hasEnded, isCountable, isIndexed, progressOf, resultOf } from "./job-progress.ts";
import type { Progress } from "./job-progress.ts";
import { createPod, deletePod, isNamespaceTerminating } from "./pod-control.ts";

const orphanPrefix = "pod ";

export function jobController(): Controller {
  /** The failure streak of each unfinished Job, by key. */
  const streaks = new Map<string, Streak>();
  const jobsOfPod = ownersOfPod(jobs);
  const hasJustFailed = (pod?: Pod, old?: Pod): boolean =>
    pod?.status.phase === "Failed" && old?.status.phase !== "Failed";
  return {
    name: "job-controller",
    triggers: [
      on(jobs, self),
      // Pods that fail together are counted together.
      { ...on(pods, jobsOfPod, hasJustFailed), delayMs: 1000 },
      // The quota of a finished pod is released before its successor is created.
      { ...on(pods, jobsOfPod, (pod, old) => !hasJustFailed(pod, old)), delayMs: 50 },
      on(pods, (pod) => (isTrackedOrphan(pod) ? [orphanPrefix + keyOf(pod)] : [])),
    ],
    writes: [jobs, pods],
    concurrency: 5,
    cooldownMs: 20,
    batchesUnderLoad: true,
    backoff: { backoffFirstMs: 1000, backoffLimitMs: 60_000 },
    plan: (view, key, nowMs) =>
      key.startsWith(orphanPrefix)
        ? planOrphan(view, key.slice(orphanPrefix.length))
        : planJob(view, key, nowMs, streaks),
  };
}

function* planOrphan(view: View, key: string): Plan {
  const { namespace, name } = splitKey(key);
  const pod = view.get(pods, namespace, name);
  if (pod === undefined || !isTrackedOrphan(pod)) return;
  const adopts = (job: Job): boolean =>
    isRunHere(job) &&
    selectsObject(job, pod) &&
    (job.metadata.deletionTimestamp ?? pod.metadata.deletionTimestamp) === undefined;
  if (!view.list(jobs, namespace).some(adopts)) yield* release(pod);
}

function* planJob(view: View, key: string, nowMs: number, streaks: Map<string, Streak>): Plan {
  const { namespace, name } = splitKey(key);
  const job = view.get(jobs, namespace, name);
  const abandoned = view.byIndex(pods, "job", key).filter((pod) => isAbandoned(pod, job));
  const errors = yield* collectErrors(abandoned, release);
  if (job === undefined || !isRunHere(job)) streaks.delete(key);
  else yield* run(view, job, nowMs, streaks);
  if (errors.length > 0) throw errors[0];
}

function* run(view: View, job: Job, nowMs: number, streaks: Map<string, Streak>): Plan {
  const owned = yield* claim({
    ownerResource: jobs,
    owner: job,
    resource: pods,
    candidates: claimable(view, pods, job),
    matches: (pod) => selectsObject(job, pod),
    finalizer: trackingFinalizer,
  });
  const ledger = new JobLedger(job.status, owned);
  const progress = progressOf(job, owned, ledger);
  const streak = extendStreak(streaks.get(keyOf(job)), job, progress.ended);
  streaks.set(keyOf(job), streak);

  const early = earlyOutcomeOf(job, progress, nowMs);
  const changes = podChangesOf(job, progress, { isDecided: early !== undefined, streak, nowMs });
  const { counts, errors } = yield* applyChanges(job, progress, changes, ledger);
  const outcome = early ?? (counts.active === 0 ? completionOf(job, progress) : undefined);

  const startTime = job.status.startTime ?? (job.spec.suspend === true ? undefined : timestamp(nowMs));
  let status: Job["status"] = { ...job.status, ...omitEmpty({ startTime }), ...counts };
  if (outcome !== undefined) status = withCondition(status, { ...outcome, status: "True" }, nowMs);
  else if (job.metadata.deletionTimestamp === undefined) status = yield* reportSuspension(job, status, nowMs);
  errors.push(...(yield* storeResults(job, status, { progress, outcome, ledger, nowMs })));
  if (errors.length > 0) throw errors[0];

  const deadlineSeconds = job.spec.activeDeadlineSeconds ?? undefined;
  if (outcome === undefined && job.spec.suspend !== true && deadlineSeconds !== undefined)
    yield* requeueAfter((parseTimeMs(status.startTime) ?? nowMs) + Number(deadlineSeconds) * 1000 - nowMs);
}

type PodCounts = Record<"active" | "ready" | "terminating", number>;

/** Returns the numbers of pods after the changes that succeeded. Errors are returned, because results must still be counted. */
function* applyChanges(
  job: Job,
  progress: Progress,
  { stop, withdraw, create, waitMs }: PodChanges,
  ledger: JobLedger,
): Plan<{ counts: PodCounts; errors: unknown[] }> {
  const { active, terminating } = progress;
  const counts = {
    active: active.length,
    ready: active.filter(isPodReady).length,
    terminating: terminating.length,
  };
  const errors = yield* collectErrors([...stop, ...withdraw], function* (pod) {
    if (withdraw.length > 0 && isTracked(pod)) {
      yield* releaseUnlessSucceeded(pod);
      ledger.released(pod);
    }
    yield* deletePod(job, pod);
    counts.active--;
    counts.ready -= Number(isPodReady(pod));
    counts.terminating++;
  });
  if (waitMs !== undefined) yield* requeueAfter(waitMs);
  try {
    for (const pod of create) {
      yield* createPod(job, pod);
      counts.active++;
    }
  } catch (error) {
    if (!isNamespaceTerminating(error)) errors.push(error);
  }
  return { counts, errors };
}

function* reportSuspension(job: Job, status: Job["status"], nowMs: number): Plan<Job["status"]> {
  const suspends = job.spec.suspend === true;
  if (suspends === (findCondition(status.conditions, "Suspended")?.status === "True")) return status;
  const [verb, message] = suspends ? ["Suspended", "Job suspended"] : ["Resumed", "Job resumed"];
  yield* record(job, "Normal", verb, message);
  const { startTime: _, ...stopped } = status;
  const condition = { type: "Suspended", status: suspends ? "True" : "False", reason: `Job${verb}`, message };
  return withCondition(suspends ? stopped : { ...status, startTime: timestamp(nowMs) }, condition, nowMs);
}

/** Lists results, releases their pods, and counts them. Returns the errors of the pods that are still tracked. */
function* storeResults(
  job: Job,
  status: Job["status"],
  state: { progress: Progress; outcome: Outcome | undefined; ledger: JobLedger; nowMs: number },
): Plan<unknown[]> {
  const { progress, outcome, ledger, nowMs } = state;
  const withResults = (): Job["status"] => {
    const all = { ...status, ...ledger.fields(), ...indexFields(job, progress) };
    for (const field of ["active", "succeeded", "failed", "completedIndexes"] as const)
      if (!all[field]) delete all[field];
    return all;
  };
  const releasesAll = outcome !== undefined || job.metadata.deletionTimestamp !== undefined;
  const retained = new Set(progress.predecessors.values());
  const due = ledger
    .tracked()
    .filter((pod) => releasesAll || (hasEnded(job, pod) && !retained.has(pod)))
    .slice(0, maxPodsPerPlan);
  for (const pod of due) {
    if (!isCountable(job, pod) || !(hasEnded(job, pod) || outcome?.type === "FailureTarget")) continue;
    const result = resultOf(job, pod);
    if (result === "failed" || (result === "succeeded" && !isIndexed(job)))
      ledger.list(pod.metadata.uid, result);
  }
  ledger.countReleased();
  const listed = yield* writeStatus(job, withResults());
  const errors = yield* collectErrors(due, function* (pod) {
    yield* release(pod);
    ledger.released(pod);
  });
  ledger.countReleased();
  const isQuiet = status.active === 0 && status.terminating === 0 && ledger.tracked().length === 0;
  if (outcome !== undefined && isQuiet) yield* finish(listed, withResults(), outcome, nowMs);
  else yield* writeStatus(listed, withResults());
  return errors;
}

function* finish(job: Job, counted: Job["status"], outcome: Outcome, nowMs: number): Plan {
  const type = finalTypes[outcome.type];
  const status = withCondition(counted, { ...outcome, type, status: "True" }, nowMs);
  yield* writeStatus(job, type === "Failed" ? status : { ...status, completionTime: timestamp(nowMs) });
  if (type === "Failed") return yield* record(job, "Warning", outcome.reason, outcome.message);
  if ((status.succeeded ?? 0) > (job.spec.completions ?? Infinity))
    yield* record(
      job,
      "Warning",
      "TooManySucceededPods",
      "Too many succeeded pods running after completion count reached",
    );
  yield* record(job, "Normal", "Completed", "Job completed");
}

function* writeStatus(job: Job, status: Job["status"]): Plan<Job> {
  return equal(status, job.status) ? job : yield* updateStatus(jobs, { ...job, status });
}

function* release(pod: Pod, resourceVersion?: string): Plan {
  const metadata = {
    ...omitEmpty({ uid: pod.metadata.uid, resourceVersion }),
    "$deleteFromPrimitiveList/finalizers": [trackingFinalizer],
  };
  yield* ignoreNotFound(patch(pods, pod, "strategic", { metadata }));
}

/** Throws if the pod has succeeded since it was cached, so that the next plan counts it. */
function* releaseUnlessSucceeded(pod: Pod): Plan {
  const { namespace, name, uid, resourceVersion } = pod.metadata;
  try {
    yield* release(pod, resourceVersion);
  } catch (error) {
    const latest = hasReason(error, "Conflict") ? yield* find(pods, namespace, name) : undefined;
    if (latest?.metadata.uid !== uid || latest.status.phase === "Succeeded") throw error;
    yield* release(latest);
  }
}

function indexFields(job: Job, { completedIndexes, failedIndexes }: Progress): Job["status"] {
  if (!isIndexed(job)) return {};
  return {
    succeeded: completedIndexes.size,
    completedIndexes: completedIndexes.toString(),
    ...(failedIndexes !== undefined && { failedIndexes: failedIndexes.toString() }),
  };
}

/** A condition that already has the status is kept as it is. */
function withCondition(
  status: Job["status"],
  desired: Record<"type" | "status" | "reason" | "message", string>,
  nowMs: number,
): Job["status"] {
  const { conditions = [] } = status;
  const index = conditions.findIndex(({ type }) => type === desired.type);
  if (conditions[index]?.status === desired.status) return status;
  const condition = { ...desired, lastProbeTime: timestamp(nowMs), lastTransitionTime: timestamp(nowMs) };
  return {
    ...status,
    conditions: index < 0 ? [...conditions, condition] : conditions.with(index, condition),
  };
}

function isManagedHere({ spec }: Job): boolean {
  return !spec.managedBy || spec.managedBy === "kubernetes.io/job-controller";
}

function isRunHere(job: Job): boolean {
  return isManagedHere(job) && finalConditionOf(job) === undefined;
}

function isTrackedOrphan(pod: Pod): boolean {
  return isTracked(pod) && controllerOf(pod) === undefined;
}

/** Reports whether no Job will count a tracked pod. `job` is the Job that now has the name of the pod's controller. */
function isAbandoned(pod: Pod, job: Job | undefined): boolean {
  const owner = isTracked(pod) ? controllerOf(pod) : undefined;
  if (owner?.apiVersion !== "batch/v1") return false;
  return job?.metadata.uid !== owner.uid || (isManagedHere(job) && finalConditionOf(job) !== undefined);
}
