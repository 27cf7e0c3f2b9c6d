/**
 * Makes the SQLite key-value store durable without blocking its thread. SQLite only copies pages. This file flushes the
 * WAL and the database file in Node's thread pool, in an order that leaves a consistent database at every point.
 *
 * Flushing the WAL makes all commits durable, which is all that Raft log compaction needs. When the WAL has grown
 * large, it is also copied into the database file and truncated:
 *
 * 1. A second connection opens a read transaction at position M. While it is open, SQLite neither copies pages beyond M
 *    nor resets the WAL.
 * 2. Flush the WAL, copy up to M, and flush the database file. Only then end the read transaction.
 * 3. If little was written in the meantime, pause writes, repeat this for the rest, then truncate and flush the WAL.
 *    Otherwise, the next checkpoint continues from M.
 *
 * The first checkpoint also starts the WAL, which SQLite would do with two synchronous flushes in the first commit.
 */

import { closeSync, constants, fdatasync, fstatSync, openSync } from "node:fs";
import { dirname } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { assert } from "#lib/base/assert.ts";
import { flushPath } from "#lib/host/flush.ts";
import { withDescriptorReserve } from "#lib/host/descriptors.ts";
import { isOutOfSpace } from "./tables.ts";

export interface CheckpointEvents {
  /** Called once everything that was committed before `run` is durable. */
  onDurable(): void;
  /** Pauses or resumes writes. Nothing may be written to the store while they are paused. */
  onPauseWrites(paused: boolean): void;
}

/** A handle for flushing one of SQLite's files. */
export interface FlushedFile {
  readonly sizeBytes: number;
  flush(): Promise<void>;
  close(): void;
}

export interface CheckpointLimits {
  /** The minimum WAL size at which it is copied into the database file. */
  walBytes: number;
  /**
   * The WAL may grow to the size of the database file, up to this limit. Changes in a large database are scattered, and
   * a longer WAL lets more changes to a page share one copy.
   */
  largeWalBytes: number;
  /** Writes are paused only if at most this much remains to be flushed. */
  restBytes: number;
  /** At this WAL size, writes are paused regardless of `restBytes`. */
  maxWalBytes: number;
}

const defaultLimits: CheckpointLimits = {
  walBytes: 16 << 20,
  largeWalBytes: 64 << 20,
  restBytes: 1 << 20,
  maxWalBytes: 144 << 20,
};

export class Checkpointer {
  readonly #path: string;
  readonly #database: DatabaseSync;
  /** Commits the open transaction, because SQLite cannot checkpoint inside one. */
  readonly #commit: () => void;
  readonly #limits: CheckpointLimits;
  readonly #open: (path: string) => FlushedFile;
  /**
   * Invariant: these stay open until SQLite has closed the database. POSIX releases all of a process's locks on a file
   * when the process closes any descriptor for it.
   */
  #files: { wal: FlushedFile; database: FlushedFile } | undefined;
  #reader: DatabaseSync | undefined;
  /** Whether the WAL's name and header are durable. */
  #started = false;
  #running = false;
  #closed = false;
  /** While set, the WAL is truncated early, even if that pauses writes. */
  isDiskLow = false;

  constructor(
    path: string,
    database: DatabaseSync,
    commit: () => void,
    limits: CheckpointLimits = defaultLimits,
    open: (path: string) => FlushedFile = openFile,
  ) {
    this.#path = path;
    this.#database = database;
    this.#commit = commit;
    this.#limits = limits;
    this.#open = open;
  }

  /** Whether a checkpoint is in progress and loading the disk. */
  get running(): boolean {
    return this.#running;
  }

  /** Whether the WAL is large enough that `run` should be called. */
  get due(): boolean {
    return this.#isDue(this.#openFiles().wal.sizeBytes);
  }

  #isDue(sizeBytes: number): boolean {
    const { walBytes, largeWalBytes } = this.#limits;
    if (this.isDiskLow) return sizeBytes >= walBytes / 8;
    if (sizeBytes < walBytes || sizeBytes >= largeWalBytes) return sizeBytes >= walBytes;
    return sizeBytes >= this.#openFiles().database.sizeBytes;
  }

  /**
   * Runs one checkpoint. Calls must not overlap. Rejects with SQLITE_FULL if the disk is full, which loses nothing and
   * can be retried. Also rejects if a flush fails, which leaves the data in an unknown state.
   */
  async run(events: CheckpointEvents): Promise<void> {
    assert(!this.#running, "checkpoints must not overlap");
    this.#running = true;
    try {
      await (this.#started ? this.#checkpoint(events) : this.#startWal(events));
    } finally {
      this.#running = false;
      if (this.#closed) this.#closeFiles();
    }
  }

  /** Must be called before SQLite closes the database. */
  close(): void {
    this.#closed = true;
    this.#reader?.close();
    this.#reader = undefined;
  }

  /** Must be called after SQLite has closed the database. */
  release(): void {
    if (!this.#running) this.#closeFiles();
  }

  async #startWal(events: CheckpointEvents): Promise<void> {
    events.onPauseWrites(true);
    try {
      try {
        this.#withoutFlushes(incrementWalGeneration);
      } catch (error) {
        // If the WAL still has no header, SQLite flushes it with the first commit that succeeds.
        if (!isOutOfSpace(error)) throw error;
      }
      await Promise.all([this.#openFiles().wal.flush(), flushPath(dirname(this.#path))]);
      this.#started = true;
      if (!this.#closed) events.onDurable();
    } finally {
      events.onPauseWrites(false);
    }
  }

  async #checkpoint(events: CheckpointEvents): Promise<void> {
    const { wal, database } = this.#openFiles();
    const { restBytes, maxWalBytes } = this.#limits;
    const sizeBytes = wal.sizeBytes;
    if (!this.#isDue(sizeBytes)) {
      await wal.flush();
      if (!this.#closed) events.onDurable();
      return;
    }
    this.#beginRead();
    try {
      await wal.flush();
      if (this.#closed) return;
      events.onDurable();
      this.#copy();
      await database.flush();
    } finally {
      this.#endRead();
    }
    const rest = wal.sizeBytes - sizeBytes;
    if (this.#closed || (rest > restBytes && wal.sizeBytes < maxWalBytes && !this.isDiskLow)) return;
    events.onPauseWrites(true);
    try {
      await this.#truncateWal(wal, database);
    } finally {
      events.onPauseWrites(false);
    }
  }

  async #truncateWal(wal: FlushedFile, database: FlushedFile): Promise<void> {
    // A WAL frame must be flushed before its page is copied.
    this.#commit();
    await wal.flush();
    // The copy is incomplete while a snapshot reader holds an older view. A later checkpoint retries.
    if (this.#closed || !this.#copy()) return;
    await database.flush();
    if (this.#closed) return;
    // Also write the first page of the new WAL now. Otherwise the next write would flush the WAL header synchronously.
    this.#withoutFlushes("PRAGMA wal_checkpoint(TRUNCATE)", incrementWalGeneration);
    await wal.flush();
  }

  /** Copies the WAL into the database file as far as open readers allow. Returns true if all of it was copied. */
  #copy(): boolean {
    this.#withoutFlushes("PRAGMA wal_checkpoint(PASSIVE)");
    // The second checkpoint copies nothing and only returns the counts.
    const { log, checkpointed } = this.#database.prepare("PRAGMA wal_checkpoint(PASSIVE)").get() as {
      log: number;
      checkpointed: number;
    };
    return log === checkpointed;
  }

  /** Uses a single `exec`, so that a terminated thread cannot close the database while flushes are turned off. */
  #withoutFlushes(...statements: string[]): void {
    // This commit is not flushed, but the read transaction keeps SQLite from copying it.
    this.#commit();
    const restore = "PRAGMA synchronous = NORMAL";
    try {
      this.#database.exec(["PRAGMA synchronous = OFF", ...statements, restore].join("; "));
    } catch (error) {
      this.#database.exec(restore);
      throw error;
    }
  }

  #beginRead(): void {
    withDescriptorReserve(() => {
      this.#reader ??= new DatabaseSync(this.#path, { readOnly: true });
      this.#reader.exec("PRAGMA cache_size = 1; BEGIN; SELECT name FROM meta LIMIT 1");
    });
  }

  #endRead(): void {
    if (this.#reader?.isTransaction === true) this.#reader.exec("COMMIT");
  }

  #openFiles(): { wal: FlushedFile; database: FlushedFile } {
    this.#files ??= { wal: this.#open(`${this.#path}-wal`), database: this.#open(this.#path) };
    return this.#files;
  }

  #closeFiles(): void {
    this.#files?.wal.close();
    this.#files?.database.close();
    this.#files = undefined;
  }
}

const incrementWalGeneration =
  "INSERT INTO meta (name, value) VALUES ('walLife', '1') " +
  "ON CONFLICT (name) DO UPDATE SET value = CAST(CAST(value AS INTEGER) + 1 AS TEXT)";

function openFile(path: string): FlushedFile {
  const descriptor = withDescriptorReserve(() => openSync(path, constants.O_RDWR));
  return {
    get sizeBytes() {
      return fstatSync(descriptor).size;
    },
    flush: () =>
      new Promise((resolve, reject) => {
        fdatasync(descriptor, (error) => (error === null ? resolve() : reject(error)));
      }),
    close: () => closeSync(descriptor),
  };
}
