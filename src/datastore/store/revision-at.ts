/**
 * Finds the revision of a point in time, or refuses if a wrong clock makes the result doubtful.
 *
 * The samples of `revision-times.ts` never decrease, so they hide a clock that was behind, and pause after one that was
 * ahead. But the API server also writes its time into each new object and each Lease, and every node renews a Lease.
 * These times reveal clocks that disagree, in the data of every release.
 */

import type { DatabaseSync } from "node:sqlite";
import { StatusError } from "#lib/base/errors.ts";
import { readRevisionTimes } from "./revision-times.ts";
import type { RevisionTime } from "./revision-times.ts";
import type { StorePosition } from "./stored-position.ts";

/** By its writer's clock, the revision was written at `timeMs`, or less than `precisionMs` later. */
interface Timestamp extends RevisionTime {
  precisionMs: number;
}

const accuracyMs = 1000;
/** A write can take this long from its object's timestamp to the log, for example in an admission webhook. */
const maxDelayMs = 15_000;
/** A node renews its Lease at least every 20 s. A longer pause is either downtime or a clock that was set forward. */
const maxPauseMs = 45_000;

/**
 * Returns the last revision written by `timeMs`, to within a second, or undefined if the time is before the retained
 * history. `endMs` is a time at which the database had all its revisions. Throws BadRequest if the result is doubtful.
 */
export function revisionAtTime(
  database: DatabaseSync,
  { revision: newest, compactRevision: oldest }: StorePosition,
  timeMs: number,
  endMs = Infinity,
): number | undefined {
  const samples = readRevisionTimes(database);
  const objectTimes = readObjectTimes(database, oldest);
  const timestamps = mergeTimestamps(samples, objectTimes, oldest);
  const revisionBefore = (index: number): number => (timestamps[index]?.revision ?? newest + 1) - 1;
  const later = timestamps.findIndex((each) => each.timeMs > timeMs);
  const [previous, next] = [timestamps.at(later < 0 ? -1 : later - 1), timestamps[later]];
  const found = revisionBefore(later);
  if (later === 0 || previous === undefined || found < oldest) return undefined;

  // While the samples pause, a revision without a timestamp may be from any time until the next timestamp.
  const isDated =
    found === previous.revision ||
    (samples.findLast(({ revision }) => revision <= found)?.timeMs ?? Infinity) <= timeMs ||
    (next?.timeMs ?? endMs) <= timeMs + accuracyMs;
  const doubt =
    findDisagreement([...timestamps, { revision: newest + 1, timeMs: endMs, precisionMs: 0 }], timeMs) ??
    (objectTimes.length > 0 ? findPause(timestamps, timeMs) : undefined) ??
    (isDated
      ? undefined
      : `the revisions after ${previous.revision} have no time, because a clock was ahead`);
  if (doubt === undefined) return found;
  const last = revisionBefore(timestamps.findLastIndex((each) => each.timeMs <= timeMs) + 1);
  const estimates = [...new Set([found, last])].join(" or ");
  throw new StatusError(
    "BadRequest",
    `failed to find the state of ${iso(timeMs)}: ${doubt}; select a revision instead, probably ${estimates}`,
  );
}

/** Large values of a running replica are not in the database, and add no timestamps. */
function readObjectTimes(database: DatabaseSync, afterRevision: number): Timestamp[] {
  const rows = database.prepare(`
    SELECT revision, 1000 * unixepoch(iif(version = 1, object ->> '$.metadata.creationTimestamp', (
      SELECT max(atom) FROM json_tree(object, '$.metadata.managedFields') WHERE key = 'time'
    ))) AS timeMs
    FROM (
      SELECT revision, version, iif(json_valid(CAST(value AS TEXT)), CAST(value AS TEXT), NULL) AS object FROM history
      WHERE revision > ? AND (version = 1 AND key GLOB '/registry/*' OR key GLOB '/registry/leases/*')
    )
    WHERE timeMs IS NOT NULL`);
  return rows.all(afterRevision).map((row) => ({
    revision: Number(row["revision"]),
    timeMs: Number(row["timeMs"]),
    precisionMs: 1000,
  }));
}

/** A sample outranks the object of its revision, because the leader may have corrected it. */
function mergeTimestamps(
  samples: readonly RevisionTime[],
  objectTimes: readonly Timestamp[],
  oldest: number,
): Timestamp[] {
  const exact = samples.map((each): Timestamp => ({ ...each, precisionMs: 0 }));
  const byRevision = new Map([...objectTimes, ...exact].map((each) => [each.revision, each]));
  const retained = [...byRevision.values()]
    .filter(({ revision }) => revision > oldest)
    .sort((a, b) => a.revision - b.revision);
  // The last compacted sample dates the start of the history, unless its clock was ahead.
  const start = exact.findLast(({ revision }) => revision <= oldest);
  const isUsable = start !== undefined && start.timeMs <= (retained[0]?.timeMs ?? Infinity) + accuracyMs;
  return isUsable ? [start, ...retained] : retained;
}

/** A small step back may be a delayed write, and affects only its surroundings. A clock can be wrong for any time. */
function findDisagreement(timestamps: readonly Timestamp[], timeMs: number): string | undefined {
  let latestMs = -Infinity;
  for (const each of timestamps) {
    const stepMs = latestMs - (each.timeMs + each.precisionMs);
    const isNear = timeMs > each.timeMs - maxDelayMs && timeMs < latestMs + maxDelayMs;
    if (stepMs > (isNear ? accuracyMs : maxDelayMs))
      return `a clock was wrong, because the recorded time goes back from ${iso(latestMs)} to ${iso(each.timeMs)}`;
    latestMs = Math.max(latestMs, each.timeMs);
  }
  return undefined;
}

/** If a clock was set forward, all times before that are wrong. */
function findPause(timestamps: readonly Timestamp[], timeMs: number): string | undefined {
  for (const [index, { timeMs: toMs }] of timestamps.entries()) {
    const fromMs = timestamps[index - 1]?.timeMs ?? toMs;
    if (toMs > timeMs && toMs - fromMs > maxPauseMs)
      return `the cluster was down or a clock was wrong, because the recorded time skips from ${iso(fromMs)} to ${iso(toMs)}`;
  }
  return undefined;
}

export function iso(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
