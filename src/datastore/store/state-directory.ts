/**
 * Manages the SQLite databases of a replica (a node's member of the Raft datastore): the current store, and an incoming
 * snapshot that atomically replaces it. One implementation uses the disk. The other, for tests and the simulator, uses
 * memory, outlives the replica, and can simulate a power cut.
 */

import { mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { flushPathSync } from "#lib/host/flush.ts";
import { MemoryValueDisk } from "./memory-value-disk.ts";
import { SnapshotWriter } from "./snapshot.ts";
import type { StoreParts } from "./store.ts";
import { Store } from "./store.ts";
import { openDatabase } from "./tables.ts";

export interface StateDirectory {
  /** Opens the store, and creates an empty store if there is none. */
  open(): Store;
  /** Creates the database for an incoming snapshot, and discards any earlier incoming snapshot. */
  receive(): SnapshotWriter;
  /**
   * Durably replaces the store with the snapshot and opens it. The old store must be closed. Needs no disk space if the
   * snapshot is already flushed.
   */
  install(received: SnapshotWriter): Store;
}

export class FileStateDirectory implements StateDirectory {
  readonly #directory: string;
  #store: Store | undefined;

  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
  }

  /** Whether a checkpoint is flushing the store. */
  get busy(): boolean {
    return this.#store?.checkpointing === true;
  }

  open(): Store {
    this.#remove("incoming.db");
    return this.#open();
  }

  receive(): SnapshotWriter {
    this.#remove("incoming.db");
    return new SnapshotWriter(join(this.#directory, "incoming.db"));
  }

  install(received: SnapshotWriter): Store {
    received.flushSync();
    received.close();
    // Remove the old WAL first, or SQLite would apply it to the new database file.
    rmSync(join(this.#directory, "state.db-wal"), { force: true });
    rmSync(join(this.#directory, "state.db-shm"), { force: true });
    renameSync(join(this.#directory, "incoming.db"), join(this.#directory, "state.db"));
    this.#remove("incoming.db");
    flushPathSync(this.#directory);
    return this.#open({ isNew: true });
  }

  #open(parts?: StoreParts): Store {
    this.#store = new Store(join(this.#directory, "state.db"), parts);
    return this.#store;
  }

  #remove(name: string): void {
    for (const suffix of ["", "-wal", "-shm"]) rmSync(join(this.#directory, name + suffix), { force: true });
  }
}

/**
 * The store of one simulated machine. It outlives the replica: reopening it finds all committed data, as after `kill
 * -9`.
 */
export class MemoryStateDirectory implements StateDirectory {
  #database: DatabaseSync | undefined;
  #flushed: Uint8Array | undefined;
  readonly #values = new MemoryValueDisk();
  #full = false;

  open(): Store {
    this.#database ??= openDatabase(":memory:");
    if (this.#database.isTransaction) this.#database.exec("ROLLBACK");
    this.#applyPageLimit();
    return this.#store(this.#database);
  }

  receive(): SnapshotWriter {
    const writer = new SnapshotWriter(":memory:");
    // SQLite raises the limit to the current size.
    if (this.#full) writer.database.exec("PRAGMA max_page_count = 1");
    return writer;
  }

  install(received: SnapshotWriter): Store {
    this.#database = received.database;
    const store = this.#store(received.database);
    store.flush();
    return store;
  }

  /** While true, SQLite cannot allocate pages and value files cannot grow. */
  set full(full: boolean) {
    this.#full = this.#values.full = full;
    this.#applyPageLimit();
  }

  /** Simulates a power cut by reverting to the last flush. The replica must be stopped. */
  loseUnflushed(): void {
    this.#values.powerCut();
    this.#database?.close();
    this.#database = undefined;
    if (this.#flushed === undefined) return;
    this.#database = new DatabaseSync(":memory:");
    this.#database.deserialize(this.#flushed);
  }

  /** Corrupts the database by running SQL on it. The replica must be stopped. */
  corrupt(sql: string): void {
    if (this.#database?.isTransaction === true) this.#database.exec("ROLLBACK");
    this.#database?.exec(sql);
  }

  #applyPageLimit(): void {
    const { page_count: pages } = this.#database?.prepare("PRAGMA page_count").get() ?? {};
    const maxPages = this.#full ? Number(pages ?? 0) : 1_000_000_000;
    this.#database?.exec(`PRAGMA max_page_count = ${maxPages}`);
  }

  #store(database: DatabaseSync): Store {
    const saveImage = () => {
      this.#flushed = database.serialize();
    };
    return new Store(":memory:", { database, values: this.#values, onFlush: saveImage });
  }
}
