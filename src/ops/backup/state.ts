/** Defines the stored state of scheduled backups, and derives the status and the metrics from it. */
import * as v from "valibot";
import type { MetricFamily } from "#lib/base/exposition.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { destinationLocation, policySchema, timeoutHours } from "./policy.ts";
import { formatRetention } from "./retention.ts";
import { nextSlotMs, parseSchedule } from "./schedule.ts";
import { backupNameSchema } from "./names.ts";

export const activePolicySchema = v.object({
  ...policySchema.entries,
  /** The time when the policy was set, which identifies it. */
  sinceMs: v.number(),
  /** See `hold.ts`. */
  isHeld: v.exactOptional(v.boolean()),
  /** A key rotation or the end of a hold set the policy, so the backup at `sinceMs` must displace no other. */
  isRotated: v.exactOptional(v.boolean()),
});
export type ActivePolicy = v.InferOutput<typeof activePolicySchema>;

/** The result of a node's latest backup attempt. */
export const outcomeSchema = v.object({
  node: v.string(),
  /** Identifies the policy that the attempt used. */
  sinceMs: v.number(),
  atMs: v.number(),
  /** The latest scheduled time for which a backup has been taken. */
  slotMs: v.optional(v.number()),
  /** The node's latest successful backup, from this attempt or an earlier one. */
  last: v.optional(
    v.object({ ...backupNameSchema.entries, sizeBytes: v.number(), isRemote: v.exactOptional(v.boolean()) }),
  ),
  /** The error message, if the backup or the removal of old backups failed. */
  error: v.optional(v.string()),
  /** Set while the node takes its next backup, if that includes volume data. */
  runningSinceMs: v.optional(v.number()),
});
export type Outcome = v.InferOutput<typeof outcomeSchema>;

/** Contains no credentials, because it is part of the cluster status. */
export interface BackupStatus {
  schedule: string;
  destination: string;
  keep: string;
  /** True if backups include volume data. */
  volumes?: boolean;
  next?: string;
  /** `nodes` lists the nodes that have a copy in their directory. */
  last?: { name: string; time: string; sizeBytes: number; nodes?: string[] };
  remote?: boolean;
  problems: string[];
}

const overdueAfterMs = 15 * 60_000;

/** `members` lists the current nodes. Copies on the disks of removed nodes are ignored. */
export function backupStatus(
  policy: ActivePolicy,
  all: readonly Outcome[],
  { members, dataDir, nowMs }: { members: readonly string[]; dataDir: string; nowMs: number },
): BackupStatus {
  const isShared = policy.destination.type === "s3";
  const outcomes = all
    .filter(({ node }) => isShared || members.includes(node))
    .sort((a, b) => a.atMs - b.atMs);
  const status: BackupStatus = {
    schedule: policy.schedule,
    destination: destinationLocation(policy.destination, dataDir),
    keep: formatRetention(policy.keep),
    ...(policy.volumes && { volumes: true }),
    // With a bucket, only the latest outcome counts, so a new leader's success clears the old leader's failure.
    problems: (isShared ? outcomes.slice(-1) : outcomes)
      .filter(({ sinceMs, error }) => sinceMs === policy.sinceMs && error !== undefined)
      .map(({ node, error }) => `on ${node}, ${error}`),
  };
  const last = outcomes
    .flatMap((each) => each.last ?? [])
    .sort((a, b) => a.timeMs - b.timeMs)
    .at(-1);
  if (last !== undefined) {
    const { name, timeMs, sizeBytes, isRemote } = last;
    if (isRemote !== undefined) status.remote = isRemote;
    const nodes = outcomes.filter((each) => each.last?.name === name).map(({ node }) => node);
    status.last = { name, time: timestamp(timeMs), sizeBytes, ...(isShared ? {} : { nodes: nodes.sort() }) };
  }
  const schedule = parseSchedule(policy.schedule);
  if (schedule === undefined) return status;
  const dueMs =
    last === undefined || last.timeMs < policy.sinceMs ? policy.sinceMs : nextSlotMs(schedule, last.timeMs);
  const isRunning = outcomes.some(({ runningSinceMs = -Infinity }) => runningSinceMs >= dueMs);
  const graceMs = isRunning ? timeoutHours(policy) * 3_600_000 : overdueAfterMs;
  if (nowMs > dueMs + graceMs && status.problems.length === 0)
    status.problems.push(`the backup that was due at ${timestamp(dueMs)} has not been taken`);
  return { ...status, next: timestamp(nextSlotMs(schedule, nowMs)) };
}

export function backupMetricFamilies({ last, problems }: BackupStatus, failures: number): MetricFamily[] {
  const family = (type: MetricFamily["type"], name: string, help: string, value: number): MetricFamily => ({
    type,
    name: `trivet_backup_${name}`,
    help,
    samples: [{ value }],
  });
  const lastSeconds = last === undefined ? 0 : Date.parse(last.time) / 1000;
  return [
    family(
      "gauge",
      "last_success_timestamp_seconds",
      "Time of the newest backup; 0 if there is none.",
      lastSeconds,
    ),
    family("gauge", "last_size_bytes", "Size of the newest backup.", last?.sizeBytes ?? 0),
    family(
      "gauge",
      "failing",
      "1 while backups fail on a node or are overdue.",
      Math.min(problems.length, 1),
    ),
    family("counter", "failures_total", "Backup attempts that failed on this node.", failures),
  ];
}
