/**
 * Defines the SQLite schema and statements of the multi-version key-value store. Only the store module uses SQL.
 *
 * - `history` has every version of every key, in revision order. Each row links to the key's previous row.
 * - `current` maps each existing key to a row ID. That row is the latest, unless `newer` maps it to a later row.
 * - `gone` maps each deleted key to its tombstone.
 *
 * A write therefore appends to `history` and updates one other table. For an existing key that table is `newer`, whose
 * rows are only two integers. Many keys share a page there, so even a large store has few dirty pages per commit.
 *
 * A row may link to a compacted row, which marks the end of the key's history. That ID is never reused, because it is
 * lower than the ID of the row that links to it.
 */

import { DatabaseSync } from "node:sqlite";
import type { StatementSync } from "node:sqlite";
import * as v from "valibot";
import { parseJson } from "#lib/base/validate.ts";
import { checkFormat, supportedFormats } from "./format.ts";

export type Statements = Record<keyof typeof queries, StatementSync>;

/** A row of `history`. A tombstone has version 0 and an empty value. */
export type HistoryRow = {
  id: number;
  key: string;
  revision: number;
  create_revision: number;
  version: number;
  lease: string;
  value: Uint8Array;
  /**
   * The value's address in the value files (see value-files.ts). `place` and `size` are null if the value is inline.
   */
  place: number | null;
  size: number | null;
  /** The ID of the key's previous row, if any. That row may have been compacted. */
  previous: number | null;
  /** See row-checksum.ts. Null in keys-only results and in rows written by an older release. */
  checksum: number | null;
};

/**
 * Opens the database in WAL mode with synchronous=NORMAL, which flushes only at checkpoints. After a power cut the
 * database may be out of date but is never inconsistent, and the Raft log brings it up to date. With "OFF", it is
 * unusable after a power cut, unless the caller has flushed it.
 */
export function openDatabase(path: string, synchronous: "NORMAL" | "OFF" = "NORMAL"): DatabaseSync {
  const database = new DatabaseSync(path);
  // Creating the file flushes too.
  if (synchronous === "OFF") database.exec("PRAGMA synchronous = OFF");
  checkSchemaVersion(database, path);
  database.exec(`
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = ${synchronous};
    PRAGMA wal_autocheckpoint = 0;
    PRAGMA journal_size_limit = 67108864;
    PRAGMA cache_size = -8192;
    PRAGMA cache_spill = OFF;
    PRAGMA temp_store = MEMORY;
    CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS history (
      id INTEGER PRIMARY KEY,
      key TEXT NOT NULL,
      revision INTEGER NOT NULL,
      create_revision INTEGER NOT NULL,
      version INTEGER NOT NULL,
      lease TEXT NOT NULL,
      previous INTEGER,
      checksum INTEGER,
      place INTEGER,
      size INTEGER,
      value BLOB NOT NULL
    );
    CREATE INDEX IF NOT EXISTS history_by_lease ON history (lease) WHERE lease <> '0';
    CREATE TABLE IF NOT EXISTS current (key TEXT PRIMARY KEY, id INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS newer (id INTEGER PRIMARY KEY, newest INTEGER NOT NULL);
    CREATE TABLE IF NOT EXISTS gone (key TEXT PRIMARY KEY, id INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS value_files (
      number INTEGER PRIMARY KEY,
      used_bytes INTEGER NOT NULL,
      needed_bytes INTEGER NOT NULL
    );
  `);
  try {
    migrateOlderSchema(database);
  } catch (error) {
    database.close();
    throw error;
  }
  return database;
}

/**
 * Migrates a database from a release that used indexes instead of the `previous` column. Those releases recreate their
 * indexes on every open, so a node can switch in both directions. The cost does not depend on the size of the values.
 */
function migrateOlderSchema(database: DatabaseSync): void {
  const isOlder = database.prepare("SELECT name FROM sqlite_schema WHERE name = 'history_by_key'").get();
  if (isOlder === undefined) return;
  const columns = database.prepare("SELECT name FROM pragma_table_info('history')").all();
  const add = ["checksum", "previous", "place", "size"]
    .filter((column) => !columns.some(({ name }) => name === column))
    .map((name) => `ALTER TABLE history ADD COLUMN ${name} INTEGER;`);
  try {
    database.exec(`
      BEGIN IMMEDIATE;
      ${add.join("\n")}
      UPDATE history SET previous = older.previous
        FROM (
          SELECT id, lag(id) OVER (PARTITION BY key ORDER BY revision) AS previous
          FROM history INDEXED BY history_by_key
        ) AS older
        WHERE older.id = history.id AND older.previous IS NOT NULL;
      DELETE FROM gone;
      INSERT INTO gone
        SELECT key, id FROM (SELECT key, id, max(revision) FROM history INDEXED BY history_by_key GROUP BY key)
        WHERE key NOT IN (SELECT key FROM current);
      DROP INDEX history_by_key;
      DROP INDEX IF EXISTS history_by_revision;
      COMMIT`);
  } catch (error) {
    if (database.isTransaction) database.exec("ROLLBACK");
    throw error;
  }
}

/** The format that introduced the current schema. */
const schemaFormat = 1;

/** Checks the schema version in SQLite's header, which determines whether the tables can be read at all. */
function checkSchemaVersion(database: DatabaseSync, path: string): void {
  const { user_version: layout } = database.prepare("PRAGMA user_version").get() as { user_version: number };
  try {
    checkFormat(Math.max(layout, 1), supportedFormats, `the database ${path}`);
  } catch (error) {
    database.close();
    throw error;
  }
  if (layout === 0) database.exec(`PRAGMA user_version = ${schemaFormat}`);
}

export function prepareStatements(database: DatabaseSync): Statements {
  return Object.fromEntries(
    Object.entries(queries).map(([name, sql]) => [name, database.prepare(sql)]),
  ) as Statements;
}

const columns =
  "h.id, h.key, h.revision, h.create_revision, h.version, h.lease, h.previous, h.checksum, h.place, h.size, h.value";
const keyColumns =
  "h.id, h.key, h.revision, h.create_revision, h.version, h.lease, h.previous, NULL AS checksum, NULL AS place, NULL AS size, x'' AS value";
/** An SQL expression for the latest row ID of the key in `current c`. */
const newest = "ifnull((SELECT n.newest FROM newer n WHERE n.id = c.id), c.id)";
const currentRows = `FROM current c JOIN history h ON h.id = ${newest} WHERE c.key >= ? AND c.key < ? ORDER BY c.key LIMIT ?`;
/** Selects, for each key in a range that existed at `:revision`, its latest row at that revision. */
const pastRows = `
  FROM (
    SELECT c.key, ${newest} AS id FROM current c WHERE c.key >= :start AND c.key < :end
    UNION ALL SELECT key, id FROM gone WHERE key >= :start AND key < :end
    ORDER BY key
  ) c
  CROSS JOIN history h ON h.id = (
    WITH RECURSIVE older (id, revision, previous) AS (
      SELECT n.id, n.revision, n.previous FROM history n WHERE n.id = c.id
      UNION ALL
      SELECT n.id, n.revision, n.previous FROM older o JOIN history n ON n.id = o.previous WHERE o.revision > :revision
    )
    SELECT id FROM older WHERE revision <= :revision
  )
  WHERE h.version > 0`;

/** For a range without an upper bound, pass `endOfKeys` as the end. */
const queries = {
  currentOne: `SELECT ${columns}, c.id AS named FROM current c JOIN history h ON h.id = ${newest} WHERE c.key = ?`,
  currentRange: `SELECT ${columns} ${currentRows}`,
  currentKeys: `SELECT ${keyColumns} ${currentRows}`,
  currentCount: "SELECT count(*) AS count FROM current WHERE key >= ? AND key < ?",
  pastRange: `SELECT ${columns} ${pastRows} ORDER BY c.key LIMIT :limit`,
  pastKeys: `SELECT ${keyColumns} ${pastRows} ORDER BY c.key LIMIT :limit`,
  pastCount: `SELECT count(*) AS count ${pastRows}`,
  row: `SELECT ${columns} FROM history h WHERE h.id = ?`,
  rowsAfter: `SELECT ${columns} FROM history h WHERE h.id > ? ORDER BY h.id LIMIT ?`,
  /** Rows are in revision order, so `firstRowSince` provides the first ID. */
  changes: `SELECT ${columns} FROM history h WHERE h.id >= ? AND h.revision <= ? AND h.key >= ? AND h.key < ? ORDER BY h.id`,
  newestRow: "SELECT max(id) AS id FROM history",
  revisionAt: "SELECT id, revision FROM history WHERE id >= ? ORDER BY id LIMIT 1",
  /** Selects the latest row of a key, which may be a tombstone. */
  newestOf: `SELECT ${newest} AS id FROM current c WHERE c.key = :key UNION ALL SELECT id FROM gone WHERE key = :key`,
  scrub: `SELECT ${columns},
      (SELECT ${newest} FROM current c WHERE c.key = h.key) AS current,
      (SELECT g.id FROM gone g WHERE g.key = h.key) AS gone,
      (SELECT p.key FROM history p WHERE p.id = h.previous) AS previous_key
    FROM history h WHERE h.id > ? ORDER BY h.id`,
  insertHistory:
    "INSERT INTO history (key, revision, create_revision, version, lease, previous, checksum, place, size, value) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
  insertRow:
    "INSERT INTO history (id, key, revision, create_revision, version, lease, previous, checksum, value) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)",
  setCurrent: "INSERT INTO current (key, id) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET id = excluded.id",
  removeCurrent: "DELETE FROM current WHERE key = ? RETURNING id",
  setNewest:
    "INSERT INTO newer (id, newest) VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET newest = excluded.newest",
  removeNewest: "DELETE FROM newer WHERE id = ?",
  setGone: "INSERT INTO gone (key, id) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET id = excluded.id",
  removeGone: "DELETE FROM gone WHERE key = ? RETURNING id",
  forgetGone: "DELETE FROM gone WHERE key = ? AND id = ?",
  compactCandidates:
    "SELECT id, key, revision, version, previous FROM history WHERE id >= ? AND revision <= ? ORDER BY id LIMIT ?",
  deleteRow: "DELETE FROM history WHERE id = ? RETURNING previous, place, size",
  placeOf: "SELECT place, size FROM history WHERE id = ?",
  setPlace: "UPDATE history SET place = ? WHERE id = ?",
  valueFiles: "SELECT number, used_bytes AS usedBytes, needed_bytes AS neededBytes FROM value_files",
  setValueFile:
    "INSERT INTO value_files VALUES (?, ?, ?) ON CONFLICT (number) DO UPDATE SET used_bytes = excluded.used_bytes, needed_bytes = excluded.needed_bytes",
  removeValueFile: "DELETE FROM value_files WHERE number = ?",
  getMeta: "SELECT value FROM meta WHERE name = ?",
  setMeta:
    "INSERT INTO meta (name, value) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value",
  removeMeta: "DELETE FROM meta WHERE name = ?",
  metaFrom: "SELECT name, value FROM meta WHERE name >= ? AND name < ?",
  keysOfLease: `SELECT h.key FROM history h JOIN current c ON c.key = h.key AND ${newest} = h.id WHERE h.lease = ? AND h.lease <> '0' ORDER BY h.key`,
  allMeta: "SELECT name, value FROM meta ORDER BY name",
} as const;

/** Returns the row ID at which `revision` and later revisions start. If there are none, returns the next free ID. */
export function firstRowSince(statements: Statements, revision: number): number {
  const newest = statements.newestRow.get() as { id: number | null };
  let [before, found] = [0, (newest.id ?? 0) + 1];
  // Most callers need recent revisions, so search exponentially backwards from the end, and then bisect.
  for (let step = 1; found - before > 1; step *= 2) {
    const at = Math.max(Math.floor((before + found) / 2), found - step);
    const row = statements.revisionAt.get(at) as { id: number; revision: number };
    if (row.revision >= revision) found = at;
    else before = row.id;
  }
  return found;
}

/** Sorts after every key, because keys contain only characters up to U+00FF. */
export const endOfKeys = "\u{100}";

/**
 * Whether SQLite (SQLITE_FULL) or the file system reported a full disk. The operation lost nothing and can be retried.
 */
export function isOutOfSpace(error: unknown): boolean {
  const { code = "", errcode } = error as { code?: string; errcode?: number };
  return ["ENOSPC", "EDQUOT"].includes(code) || (errcode !== undefined && (errcode & 0xff) === 13);
}

/** The store's progress. It is saved in one `meta` row, in the same SQLite transaction as the data. */
const storePositionSchema = v.object({
  /** The index and term of the last applied log entry. Both are 0 in an empty store. */
  index: v.number(),
  term: v.number(),
  revision: v.number(),
  compactRevision: v.number(),
  /** The revision at which physical compaction continues. */
  compactFrom: v.number(),
  /** The last row ID that physical compaction has processed, or -1 if no compaction is pending. */
  compactCursor: v.number(),
  checksum: v.number(),
});
export type StorePosition = v.InferOutput<typeof storePositionSchema>;

export function parsePosition(json: string): StorePosition {
  return parseJson(storePositionSchema, json, "the store position");
}
