/**
 * Forks a datastore member's SQLite store into the start of a new cluster, after a restore or a quorum recovery. It
 * optionally rolls back to a past revision. It then bumps the revision past any that a client may have seen, and marks
 * all earlier history as compacted. Watchers of the old cluster therefore get a "compacted" error and relist, and no
 * revision ever refers to two different states.
 */

import type { DatabaseSync } from "node:sqlite";
import { StatusError } from "#lib/base/errors.ts";
import { iso, revisionAtTime } from "./revision-at.ts";
import { readRevisionTimes, removeRevisionTimesAfter } from "./revision-times.ts";
import type { StorePosition } from "./stored-position.ts";
import { parsePosition } from "./stored-position.ts";
import { firstRowSince, prepareStatements } from "./tables.ts";

/** The unit of the revision bump. It exceeds the number of revisions that a cluster writes between a backup and its restore. */
export const skippedRevisions = 1_000_000_000;

export interface ForkOptions {
  /** The revision or time to roll back to. Defaults to the latest revision. */
  at?: { revision: number } | { timeMs: number };
  /** When the backup was taken, which helps to tell whether the recorded times are right. */
  takenMs?: number;
  /** A revision that another fork of this store may have reached. */
  otherRevision?: number;
  /** A term higher than any in the old cluster, so that writes fenced by its leaders are rejected. */
  term?: number;
  /** Returns the metadata to set, given the new position. */
  metadata(position: Readonly<StorePosition>): Record<string, string>;
}

/**
 * Forks the store in one SQLite transaction. Returns the new position and, as `content`, the revision whose data the
 * store now has. Throws BadRequest if `at` is outside the retained history, or a wrong clock makes it doubtful.
 */
export function forkStore(
  database: DatabaseSync,
  options: ForkOptions,
): { content: number; position: StorePosition } {
  const statements = prepareStatements(database);
  const getMeta = (name: string) => (statements.getMeta.get(name) as { value: string } | undefined)?.value;
  const stored = getMeta("position");
  if (stored === undefined)
    throw new StatusError("BadRequest", "cannot start a cluster from an empty datastore");
  const position = parsePosition(stored);
  // A rollback can change more pages than fit in memory.
  database.exec("PRAGMA cache_spill = ON; BEGIN IMMEDIATE");
  try {
    const content = targetRevision(database, position, options);
    if (content < position.revision) rollBackTo(database, content);
    const otherBumps = Math.round(((options.otherRevision ?? 0) - position.revision) / skippedRevisions);
    position.revision += (Math.max(otherBumps, 0) + 1) * skippedRevisions;
    position.compactRevision = position.revision;
    position.compactCursor = 0;
    position.term = Math.max(position.term, options.term ?? 0);
    statements.setMeta.run("position", JSON.stringify(position));
    // The log will start after the applied index, as it does after a snapshot.
    statements.setMeta.run("received", String(position.index));
    for (const [name, value] of Object.entries(options.metadata(position)))
      statements.setMeta.run(name, value);
    database.exec("COMMIT");
    return { content, position };
  } catch (error) {
    if (database.isTransaction) database.exec("ROLLBACK");
    throw error;
  }
}

function targetRevision(
  database: DatabaseSync,
  position: StorePosition,
  { at, takenMs }: ForkOptions,
): number {
  if (at === undefined) return position.revision;
  const { revision: newest, compactRevision: oldest } = position;
  if ("revision" in at) {
    if (at.revision >= Math.max(oldest, 1) && at.revision <= newest) return at.revision;
    throw outsideHistoryError(`revision ${at.revision}`, `revisions ${Math.max(oldest, 1)} to ${newest}`);
  }
  const found = revisionAtTime(database, position, at.timeMs, takenMs);
  if (found !== undefined) return found;
  const samples = readRevisionTimes(database);
  const from = samples.find(({ revision }) => revision > oldest) ?? samples.at(-1);
  throw outsideHistoryError(
    iso(at.timeMs),
    from === undefined
      ? `revisions ${oldest} to ${newest}, without timestamps`
      : `the time since ${iso(from.timeMs)}`,
  );
}

/** Deletes all changes after `revision`. The database must come from a snapshot, so that it has no value files. */
function rollBackTo(database: DatabaseSync, revision: number): void {
  const run = (sql: string, ...values: number[]) => database.prepare(sql).run(...values);
  const first = firstRowSince(prepareStatements(database), revision + 1);
  // The oldest undone row of each key points to the version to restore.
  database.exec(
    "CREATE TEMP TABLE undone (key TEXT PRIMARY KEY, id INTEGER, previous INTEGER) WITHOUT ROWID",
  );
  run("INSERT INTO undone SELECT key, min(id), previous FROM history WHERE id >= ? GROUP BY key", first);
  run("DELETE FROM newer WHERE id IN (SELECT c.id FROM current c JOIN undone u ON u.key = c.key)");
  run("DELETE FROM current WHERE key IN (SELECT key FROM undone)");
  run("DELETE FROM gone WHERE key IN (SELECT key FROM undone)");
  run("DELETE FROM history WHERE id >= ?", first);
  const before = "SELECT h.key, h.id FROM undone u JOIN history h ON h.id = u.previous WHERE";
  run(`INSERT INTO current ${before} h.version > 0`);
  run(`INSERT INTO gone ${before} h.version = 0`);
  removeRevisionTimesAfter(database, revision);
  database.exec("DROP TABLE undone");
}

function outsideHistoryError(requested: string, available: string): StatusError {
  return new StatusError(
    "BadRequest",
    `${requested} is outside the retained history, which covers ${available}`,
  );
}
