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
import { crc32 } from "node:zlib";
import { corruptError } from "./corruption.ts";
import { checkFormat, supportedFormats } from "./format.ts";
import { withDescriptorReserve } from "#lib/host/descriptors.ts";
import { rowOverheadBytes } from "./usage.ts";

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
  /** See row-checksum.ts. */
  checksum: number;
};

/** A row as `KeyIndex` reads it. */
export type SizedRow<Row> = Row & { valueBytes: number };

/** The columns that describe a version without its value. */
export type RowHead = Omit<HistoryRow, "value" | "place" | "size" | "previous">;

/**
 * Opens the database in WAL mode with synchronous=NORMAL, which flushes only at checkpoints. After a power cut the
 * database may be out of date but is never inconsistent, and the Raft log brings it up to date. With "OFF", it is
 * unusable after a power cut, unless the caller has flushed it.
 */
export function openDatabase(path: string, synchronous: "NORMAL" | "OFF" = "NORMAL"): DatabaseSync {
  return withDescriptorReserve(() => {
    const database = new DatabaseSync(path);
    try {
      initialize(database, path, synchronous);
    } catch (error) {
      database.close();
      throw error;
    }
    return database;
  });
}

function initialize(database: DatabaseSync, path: string, synchronous: "NORMAL" | "OFF"): void {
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
}

/** The version of the schema. A changed schema gets the number of the format that introduces it. */
const schemaFormat = 1;

/** Checks the schema version in SQLite's header, which determines whether the tables can be read at all. */
function checkSchemaVersion(database: DatabaseSync, path: string): void {
  const { user_version: layout } = database.prepare("PRAGMA user_version").get() as { user_version: number };
  if (layout < 0 || layout > supportedFormats.max) {
    // No release writes a schema that is newer than its cluster's format.
    const hasMeta = database.prepare("SELECT 1 FROM pragma_table_info('meta') WHERE name = 'value'").get();
    const format =
      hasMeta && database.prepare("SELECT value FROM meta WHERE name = 'format'").get()?.["value"];
    if (layout < 0 || Number(format) < layout)
      throw corruptError(`its header has the schema version ${layout}`);
    checkFormat(layout, supportedFormats, `the database ${path}`);
  }
  if (layout === 0) database.exec(`PRAGMA user_version = ${schemaFormat}`);
}

/** An SQL expression for the size of a row's value. It is bounded, because a corrupt size is found only when it is used. */
const valueBytes = `min(max(CAST(ifnull(size, ifnull(length(value), 0)) AS INTEGER), 0), ${16 << 20})`;

/** Returns the sum of `rowBytes` over all rows. */
export function measureRows(database: DatabaseSync): number {
  const sql = `SELECT total(${rowOverheadBytes} + octet_length(key) + ${valueBytes}) FROM history`;
  return Number(selectOne(database, sql));
}

/** Checks SQLite's own structures. This reads every page, but no value file. */
export function checkIntegrity(database: DatabaseSync): void {
  const problem = String(selectOne(database, "PRAGMA integrity_check(1)"));
  if (problem !== "ok") throw corruptError(`SQLite reports: ${problem.split("\n").at(-1)}`);
}

/** Returns the digests of the parts that the store does not load into memory. */
export function inspectDatabase(database: DatabaseSync): { schema: number; history: number } {
  return {
    schema: crc32(
      String(selectOne(database, "SELECT group_concat(sql, ';' ORDER BY name) FROM sqlite_schema")),
    ),
    history: Number(selectOne(database, `SELECT ifnull(sum(checksum), 0) % ${2 ** 32} FROM history`)),
  };
}

function selectOne(database: DatabaseSync, sql: string): unknown {
  return Object.values(database.prepare(sql).get() ?? {})[0];
}

export function prepareStatements(database: DatabaseSync): Statements {
  return Object.fromEntries(
    Object.entries(queries).map(([name, sql]) => [name, database.prepare(sql)]),
  ) as Statements;
}

const headColumns = "h.id, h.revision, h.create_revision, h.version, h.lease, h.checksum";
const columns = `${headColumns}, h.key, h.previous, h.place, h.size, h.value`;
/** An SQL expression for the latest row ID of the key in `current c`. */
const newest = "ifnull((SELECT n.newest FROM newer n WHERE n.id = c.id), c.id)";

/** For a range without an upper bound, pass `endOfKeys` as the end. */
const queries = {
  latestRow: `
    SELECT ${columns}, ${valueBytes} AS valueBytes, c.id AS named FROM current c JOIN history h ON h.id = ${newest} WHERE c.key = :key
    UNION ALL SELECT ${columns}, 0, c.id FROM gone c JOIN history h ON h.id = c.id WHERE c.key = :key`,
  /** If a key does not lead to a row of its own, the other columns are null. */
  latestHeads: `
    SELECT c.key, ${headColumns}, ${valueBytes} AS valueBytes FROM current c LEFT JOIN history h ON h.id = ${newest} AND h.key = c.key
      WHERE c.key >= :start AND c.key < :end
    UNION ALL SELECT c.key, ${headColumns}, 0 FROM gone c LEFT JOIN history h ON h.id = c.id AND h.key = c.key
      WHERE c.key >= :start AND c.key < :end
    ORDER BY 1`,
  row: `SELECT ${columns} FROM history h WHERE h.id = ?`,
  /** Read it row by row, because any row can have a large value. */
  rowsAfter: `SELECT ${columns} FROM history h WHERE h.id > ? ORDER BY h.id`,
  newestRow: "SELECT max(id) AS id FROM history",
  revisionAt: "SELECT id, revision FROM history WHERE id >= ? ORDER BY id LIMIT 1",
  /** Selects the latest row of a key, which may be a tombstone. */
  newestOf: `SELECT ${newest} AS id FROM current c WHERE c.key = :key UNION ALL SELECT id FROM gone WHERE key = :key`,
  insertHistory:
    "INSERT INTO history (key, revision, create_revision, version, lease, previous, checksum, place, size, value) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
  insertRow:
    "INSERT INTO history (id, key, revision, create_revision, version, lease, previous, checksum, value) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)",
  setCurrent: "INSERT INTO current (key, id) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET id = excluded.id",
  removeCurrent: "DELETE FROM current WHERE key = ?",
  setNewest:
    "INSERT INTO newer (id, newest) VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET newest = excluded.newest",
  removeNewest: "DELETE FROM newer WHERE id = ?",
  setGone: "INSERT INTO gone (key, id) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET id = excluded.id",
  removeGone: "DELETE FROM gone WHERE key = ?",
  compactCandidates:
    "SELECT id, key, revision, version, previous FROM history WHERE id >= ? AND revision <= ? ORDER BY id LIMIT ?",
  deleteRow: `DELETE FROM history WHERE id = ? AND key = ? RETURNING id, previous, checksum, place, size, ${valueBytes} AS valueBytes`,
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
  keysOfLease: `SELECT h.key FROM history h JOIN current c ON c.key = h.key AND ${newest} = h.id WHERE h.lease = ? AND h.lease <> '0' ORDER BY h.key`,
  allMeta: "SELECT name, value FROM meta",
} as const;

/** Returns the ID of the first row of `revision` or a later revision. If there is none, returns the next free ID. */
export function firstRowSince(statements: Statements, revision: number): number {
  const newest = statements.newestRow.get() as { id: number | null };
  let [before, bound] = [0, (newest.id ?? 0) + 1];
  let found = bound;
  // Most callers need recent revisions, so search exponentially backwards from the end, and then bisect.
  for (let step = 1; bound - before > 1; step *= 2) {
    const at = Math.max(Math.floor((before + bound) / 2), bound - step);
    const row = statements.revisionAt.get(at) as { id: number; revision: number } | undefined;
    if (row === undefined || row.id < at) throw corruptError(`the rows near ${at} are out of order`);
    if (row.revision >= revision) [bound, found] = [at, row.id];
    else before = row.id;
  }
  return found;
}

/** Sorts after every key, because keys contain only characters up to U+00FF. */
export const endOfKeys = "\u{100}";

/**
 * Whether SQLite or the file system reported a full disk. The operation lost nothing and can be retried. SQLite reports
 * SQLITE_FULL, or SQLITE_IOERR_SHMSIZE if it cannot extend the WAL's index.
 */
export function isOutOfSpace(error: unknown): boolean {
  const { code = "", errcode = 0 } = error as { code?: string; errcode?: number };
  return ["ENOSPC", "EDQUOT"].includes(code) || (errcode & 0xff) === 13 || errcode === 4874;
}
