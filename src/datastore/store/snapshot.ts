/**
 * Reads and writes snapshots of the key-value store, for backups and for new or lagging Raft members. A snapshot is a
 * consistent view at one index and does not block writes. It is split into checksummed chunks of bounded size, which
 * the receiver writes to a separate database. Chunks are addressed by row ID, so a transfer can resume.
 */

import { existsSync, rmSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { crc32 } from "node:zlib";
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import { flushPath, flushPathSync } from "#lib/host/flush.ts";
import { withDescriptorReserve } from "#lib/host/descriptors.ts";
import { ByteReader, ByteWriter, MalformedError } from "./bytes.ts";
import { corruptError } from "./corruption.ts";
import { checkFormat, supportedFormats } from "./format.ts";
import { corruptRowError, rowChecksum } from "./row-checksum.ts";
import type { Store } from "./store.ts";
import type { StorePosition } from "./stored-position.ts";
import { parsePosition } from "./stored-position.ts";
import type { HistoryRow, Statements } from "./tables.ts";
import { openDatabase, prepareStatements } from "./tables.ts";

/** The version of the chunk encoding. The cluster's format is part of the metadata. */
const chunkFormat = 1;
const sqliteConstraint = 19;
const maxUnflushedBytes = 16 << 20;

export interface SnapshotChunk {
  bytes: Uint8Array;
  /** The cursor for the next chunk, or undefined after the last chunk. */
  next: number | undefined;
}

/**
 * A consistent view of the store at one index. The constructor commits, so check for disk space first with
 * `Store.tryCommit`. The reader holds a read transaction, and the WAL grows until it is closed.
 */
export class SnapshotReader {
  readonly position: StorePosition;
  readonly #store: Store;
  readonly #database: DatabaseSync;
  readonly #statements: Statements;
  readonly #release: () => void;
  readonly #metadata: { name: string; value: string }[];
  /** The sum of the checksums of the rows after each cursor. It must reach 0, or a row is missing. */
  readonly #remaining = new Map<number, number>();

  constructor(store: Store) {
    this.#store = store;
    store.commit();
    this.position = { ...store.position };
    this.#metadata = store.allMeta();
    this.#remaining.set(0, store.digests.history);
    [this.#database, this.#statements] = store.reading(() => withDescriptorReserve(() => beginRead(store)));
    this.#release = store.pinValueFiles();
  }

  getMeta(name: string): string | undefined {
    return this.#metadata.find((row) => row.name === name)?.value;
  }

  /**
   * Encodes about `sizeBytes` of the rows with IDs greater than `after`, which is 0 or the cursor of an earlier chunk. The
   * first chunk also contains the metadata. Throws like `Store.read`.
   */
  chunk(after: number, sizeBytes: number): SnapshotChunk {
    return this.#store.reading(() => this.#encodeChunk(after, sizeBytes));
  }

  #encodeChunk(after: number, sizeBytes: number): SnapshotChunk {
    let remaining = this.#remaining.get(after);
    if (remaining === undefined) throw new MalformedError(`the snapshot has no chunk after row ${after}`);
    const out = new ByteWriter(sizeBytes + 4096);
    out.list(after === 0 ? this.#metadata : [], ({ name, value }) => out.text(name).text(value));
    let last = after;
    let ended = true;
    // Include at least one row, however large the metadata is. Otherwise the next cursor would be 0, which means the
    // end.
    for (const row of this.#statements.rowsAfter.iterate(after) as Iterable<HistoryRow>) {
      if (row.id <= last) throw corruptRowError(row);
      writeRow(out, this.#store.verifyRow(row));
      remaining = (remaining - row.checksum) >>> 0;
      last = row.id;
      if (out.length < sizeBytes) continue;
      ended = this.#statements.newestRow.get()?.["id"] === last;
      break;
    }
    if (ended && remaining !== 0) throw corruptError("rows are missing from its history");
    this.#remaining.set(last, remaining);
    const body = out.finish();
    collectAfterLargeValue(body.length);
    const framed = new ByteWriter(body.length + 16)
      .integer(chunkFormat)
      .integer(crc32(body))
      .bytes(body)
      .finish();
    return { bytes: framed, next: ended ? undefined : last };
  }

  close(): void {
    this.#release();
    if (this.#database.isOpen) this.#database.close();
  }
}

/** Opens a read transaction on the store's last commit. */
function beginRead(store: Store): [DatabaseSync, Statements] {
  const isInMemory = store.path === ":memory:";
  if (!isInMemory && !existsSync(store.path)) throw corruptError(`${store.path} is missing`);
  const database = new DatabaseSync(store.path, { readOnly: !isInMemory });
  try {
    if (isInMemory) database.deserialize(store.serialize());
    const statements = prepareStatements(database);
    database.exec("BEGIN; SELECT name FROM meta LIMIT 1");
    return [database, statements];
  } catch (error) {
    database.close();
    throw error;
  }
}

/** Writes the chunks of a snapshot, in order, to a new database. Only the flushes wait for the disk. */
export class SnapshotWriter {
  readonly database: DatabaseSync;
  readonly #statements: Statements;
  /** Undefined if the database is in memory or temporary. */
  readonly #path: string | undefined;
  #isFlushed = false;
  #unflushedBytes = 0;

  /** With the path "", the database moves from memory to a file without a name once it outgrows its cache. */
  constructor(path: string) {
    this.#path = path === ":memory:" || path === "" ? undefined : path;
    this.database = openDatabase(path, "OFF");
    // Otherwise the whole snapshot would need space twice: in the WAL and in the database file.
    this.database.exec("PRAGMA wal_autocheckpoint = 256");
    this.#statements = prepareStatements(this.database);
  }

  /** Adds the rows of a chunk that are `wanted`, atomically. Throws MalformedError if it is corrupt. */
  add(chunk: Uint8Array, wanted?: (key: string, revision: number) => boolean): void {
    const reader = openChunk(chunk);
    this.#unflushedBytes += chunk.length;
    collectAfterLargeValue(chunk.length);
    this.database.exec("BEGIN IMMEDIATE");
    try {
      reader.list(() => this.#statements.setMeta.run(reader.text(), reader.text()));
      while (!reader.done) {
        const row = readRow(reader);
        if (wanted?.(row.key, row.revision) ?? true) this.#addRow(row);
      }
      this.database.exec("COMMIT");
    } catch (error) {
      if (this.database.isTransaction) this.database.exec("ROLLBACK");
      if ((((error as { errcode?: number }).errcode ?? 0) & 0xff) === sqliteConstraint)
        throw new MalformedError("the snapshot has conflicting rows", { cause: error });
      throw error;
    }
  }

  /** The position that the store has once all chunks are added. */
  get position(): StorePosition {
    const row = this.#statements.getMeta.get("position") as { value: string } | undefined;
    if (row === undefined) throw new MalformedError("the snapshot has no position");
    return parsePosition(row.value);
  }

  /** Sets a metadata value, overriding the value from the snapshot. */
  setMeta(name: string, value: string): void {
    this.#statements.setMeta.run(name, value);
  }

  /** Call this between chunks. It keeps the final flush short, and the kernel's dirty pages few. */
  async flushIfDue(): Promise<void> {
    if (this.#path === undefined || this.#unflushedBytes < maxUnflushedBytes) return;
    this.#unflushedBytes = 0;
    await flushPath(this.#path);
  }

  /** Makes the database file complete and durable. Nothing may be written afterwards. Rejects if the disk is full. */
  async flush(): Promise<void> {
    this.#copyWal();
    if (this.#path !== undefined) await flushPath(this.#path);
    this.#isFlushed = true;
  }

  /** Like `flush`. Does nothing if `flush` has succeeded. */
  flushSync(): void {
    if (this.#isFlushed) return;
    this.#copyWal();
    if (this.#path !== undefined) flushPathSync(this.#path);
  }

  #copyWal(): void {
    this.database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
  }

  close(): void {
    if (this.database.isOpen) this.database.close();
  }

  /** Closes the database and frees its disk space. */
  discard(): void {
    this.close();
    if (this.#path === undefined) return;
    for (const suffix of ["", "-wal", "-shm"]) rmSync(this.#path + suffix, { force: true });
  }

  /** Rows must be added in revision order. */
  #addRow(row: SnapshotRow): void {
    const { id, key, revision, create_revision: created, version, lease, value } = row;
    const { newestOf, insertRow, setCurrent, removeCurrent, setGone, removeGone } = this.#statements;
    const previous = (newestOf.get({ key }) as { id: number } | undefined)?.id ?? null;
    const checksum = rowChecksum(row);
    insertRow.run(id, key, revision, created, version, lease, previous, checksum, value);
    (version > 0 ? setCurrent : setGone).run(key, id);
    (version > 0 ? removeGone : removeCurrent).run(key);
  }
}

type SnapshotRow = Omit<HistoryRow, "checksum" | "previous" | "place" | "size">;

function openChunk(chunk: Uint8Array): ByteReader {
  const framed = new ByteReader(chunk);
  checkFormat(framed.integer(), supportedFormats, "the received snapshot");
  const sum = framed.integer();
  const body = framed.bytes();
  if (crc32(body) !== sum) throw new MalformedError("snapshot chunk checksum mismatch");
  return new ByteReader(body);
}

function writeRow(out: ByteWriter, row: SnapshotRow): void {
  out.integer(row.id).key(row.key).integer(row.revision).integer(row.create_revision);
  out.integer(row.version).key(row.lease).bytes(row.value);
}

function readRow(reader: ByteReader): SnapshotRow {
  return {
    id: reader.integer(),
    key: reader.key(),
    revision: reader.integer(),
    create_revision: reader.integer(),
    version: reader.integer(),
    lease: reader.key(),
    value: reader.bytes(),
  };
}
