/**
 * Stores the datastore's large values in append-only files. SQLite would write each value twice, to the WAL and to the
 * database, and move it whenever its row changes. Here a value is written once, and its row stores its address, called
 * `place`.
 *
 * The address space is split into files of equal size. A file is deleted when it has no live values, and the live
 * values of a sparse file are moved to the end. Each file's usage is tracked in a table of the same database, so it is
 * rolled back together with the rows.
 *
 * No crash or power cut can leave a row without its value. A value is durable before its row is committed. A file is
 * deleted only after a state without references to it is durable and no snapshot reader is open.
 */

import { assert } from "#lib/base/assert.ts";
import { FatalError } from "#lib/base/errors.ts";
import { corruptError } from "./corruption.ts";
import type { Statements } from "./tables.ts";
import { isOutOfSpace } from "./tables.ts";

/** Provides access to the value files by number. Methods throw file system errors. */
export interface ValueDisk {
  /** The maximum size of a file. */
  readonly fileBytes: number;
  /** Smaller values are cheap for SQLite and are stored inline. */
  readonly minValueBytes: number;
  /** Creates the file if it is missing. */
  write(file: number, at: number, parts: readonly Uint8Array[]): void;
  /** Returns fewer bytes at the end of the file. */
  read(file: number, at: number, sizeBytes: number): Uint8Array;
  /** Synchronously makes all writes to these files durable. */
  flushNow(files: readonly number[]): void;
  flush(files: readonly number[], done: (error?: Error) => void): void;
  list(): number[];
  /** Does nothing if the file is missing. */
  remove(file: number): void;
  close(): void;
}

interface UnwrittenValue {
  place: number;
  head: Uint8Array;
  value: Uint8Array;
}

type ValueFile = {
  usedBytes: number;
  /** The total size of the values that rows still reference. Invariant: between 0 and `usedBytes`. */
  neededBytes: number;
};

/** Each value is preceded by its row ID (6 bytes) and its length (4 bytes), which defragmentation needs. */
const headerBytes = 10;
/** How much of a file one defragmentation step scans. */
const stepBytes = 256 << 10;

export class ValueFiles {
  readonly #disk: ValueDisk;
  readonly #statements: Statements;
  readonly #fileBytes: number;
  #files = new Map<number, ValueFile>();
  /** The files whose rows in the `value_files` table are out of date. */
  readonly #dirty = new Set<number>();
  /** Values that are only in memory, in ascending order of address. Invariant: empty whenever SQLite commits. */
  #unwritten: UnwrittenValue[] = [];
  readonly #unflushed = new Set<number>();
  /**
   * The background flush for the next commit. Invariant: no value is added until that commit, so the flush covers all.
   */
  #flush: Promise<void> | undefined;
  /** Set permanently once a flush fails. The kernel may have dropped the data, and a retry would not report that. */
  #failure: FatalError | undefined;
  /** The number of the file that values are appended to, which is never deleted. Numbers start at 1. */
  #activeFile = 0;
  #closed = false;
  /** The file that is being defragmented, and the offset reached. */
  #moving: { file: number; at: number } | undefined;
  /** Files that defragmentation skips because they are corrupt. */
  readonly #unreadable = new Set<number>();

  constructor(disk: ValueDisk, statements: Statements) {
    this.#disk = disk;
    this.#statements = statements;
    this.#fileBytes = disk.fileBytes;
    this.reload();
    // Remove files that were created after the last commit, or by a store that a snapshot has replaced.
    for (const file of disk.list()) if (!this.#files.has(file)) disk.remove(file);
  }

  /** The total size of all files. */
  get sizeBytes(): number {
    let sizeBytes = 0;
    for (const { usedBytes } of this.#files.values()) sizeBytes += usedBytes;
    return sizeBytes;
  }

  /** Returns the address for a value, or undefined if it must be stored inline. The caller must call `put` next. */
  reserve(sizeBytes: number): number | undefined {
    const neededBytes = headerBytes + sizeBytes;
    const isSmall = sizeBytes < this.#disk.minValueBytes || neededBytes > this.#fileBytes;
    if (this.#flush !== undefined || isSmall) return undefined;
    let number = this.#activeFile;
    let usedBytes = this.#files.get(number)?.usedBytes ?? this.#fileBytes;
    if (usedBytes + neededBytes > this.#fileBytes) [number, usedBytes] = [number + 1, 0];
    return number * this.#fileBytes + usedBytes + headerBytes;
  }

  put(place: number, row: number, value: Uint8Array): void {
    assert(this.#flush === undefined, "no value may be added between a background flush and its commit");
    const head = Buffer.allocUnsafe(headerBytes);
    head.writeUIntLE(row, 0, 6);
    head.writeUInt32LE(value.length, 6);
    this.#unwritten.push({ place, head, value });
    const number = this.#fileOf(place);
    const file = this.#files.get(number) ?? { usedBytes: 0, neededBytes: 0 };
    file.usedBytes += headerBytes + value.length;
    file.neededBytes += value.length;
    this.#files.set(number, file);
    this.#activeFile = Math.max(this.#activeFile, number);
    this.#dirty.add(number);
  }

  /** Returns undefined if the file is missing or truncated, or no file can have such a value. */
  read(place: number, sizeBytes: number): Uint8Array | undefined {
    const isValid = [place, sizeBytes].every((each) => Number.isSafeInteger(each) && each >= 0);
    if (!isValid || sizeBytes > this.#fileBytes) return undefined;
    if (place >= (this.#unwritten[0]?.place ?? Infinity)) {
      const unwritten = this.#unwritten.findLast((each) => each.place === place);
      if (unwritten !== undefined) return new Uint8Array(unwritten.value);
    }
    const value = this.#disk.read(this.#fileOf(place), place % this.#fileBytes, sizeBytes);
    return value.length === sizeBytes ? value : undefined;
  }

  /** Marks a value as garbage because no row references it any more. */
  release(place: number, sizeBytes: number): void {
    const number = this.#fileOf(place);
    const file = this.#files.get(number);
    if (file === undefined || !(file.neededBytes >= sizeBytes))
      throw corruptError(`a row refers to a value that value file ${number} does not have`);
    file.neededBytes -= sizeBytes;
    this.#dirty.add(number);
  }

  /**
   * Saves the usage counts and writes the new values, as the last step of a batch. If the disk is full, the values stay
   * in memory and the commit reports the error.
   */
  save(): void {
    for (const number of this.#dirty) {
      const file = this.#files.get(number);
      if (file === undefined) this.#statements.removeValueFile.run(number);
      else this.#statements.setValueFile.run(number, file.usedBytes, file.neededBytes);
    }
    this.#dirty.clear();
    try {
      this.#write();
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
    }
  }

  /** Reloads the usage counts from the database. Must be called after a rollback. */
  reload(): void {
    const rows = this.#statements.valueFiles.all() as (ValueFile & { number: number })[];
    this.#files = new Map(
      rows.map(({ number, usedBytes, neededBytes }) => [number, { usedBytes, neededBytes }]),
    );
    this.#dirty.clear();
    this.#activeFile = Math.max(0, ...this.#files.keys());
    const end = this.#activeFile * this.#fileBytes + (this.#files.get(this.#activeFile)?.usedBytes ?? 0);
    this.#unwritten = this.#unwritten.filter(({ place }) => place < end);
    this.#moving = undefined;
  }

  /**
   * Starts a background flush if needed, and returns whether a commit can proceed without blocking. New values are
   * stored inline from now until the commit. Throws if the disk is full, which loses nothing and can be retried.
   */
  prepare(): boolean {
    if (this.#failure !== undefined) throw this.#failure;
    this.#flush ??= this.#beginFlush();
    return this.#unflushed.size === 0;
  }

  /** Resolves once `prepare` returns true or the files are closed. Rejects if `prepare` throws. */
  async prepared(): Promise<void> {
    while (!this.#closed && !this.prepare()) await this.#flush;
  }

  /** Must be called before each commit. Throws like `prepare`, and throws FatalError once any flush has failed. */
  flush(): void {
    if (this.#failure !== undefined) throw this.#failure;
    this.#write();
    if (this.#unflushed.size > 0) {
      try {
        this.#disk.flushNow([...this.#unflushed]);
      } catch (error) {
        throw this.#fail(error);
      }
      this.#unflushed.clear();
    }
    this.#flush = undefined;
  }

  /** The files without live values. Pass them to `remove` once the current state is durable. */
  get unneeded(): number[] {
    return [...this.#files]
      .filter(([number, { neededBytes }]) => neededBytes === 0 && number !== this.#activeFile)
      .map(([number]) => number);
  }

  remove(numbers: readonly number[]): void {
    for (const number of numbers) {
      if (!this.#files.delete(number)) continue;
      this.#disk.remove(number);
      this.#dirty.add(number);
    }
  }

  /** Whether some file consists of less than half live values. */
  get needsDefragment(): boolean {
    return this.#moving !== undefined || this.#findSparseFile() !== undefined;
  }

  /** Moves some live values from a sparse file to the end. Must be called within a batch. */
  defragmentStep(): void {
    if (this.#flush !== undefined) return;
    const file = this.#moving?.file ?? this.#findSparseFile();
    if (file === undefined) return;
    const from = this.#moving?.at ?? 0;
    const end = this.#files.get(file)?.usedBytes ?? 0;
    const next = this.#relocateValues(file, from, end);
    this.#moving = next < end ? { file, at: next } : undefined;
    // The scan did not find all live values, so the file is corrupt.
    if (next >= end && (this.#files.get(file)?.neededBytes ?? 0) > 0) this.#unreadable.add(file);
  }

  close(): void {
    this.#closed = true;
    this.#disk.close();
  }

  /** Returns the offset for the next step. */
  #relocateValues(file: number, from: number, end: number): number {
    const { placeOf, setPlace } = this.#statements;
    let at = from;
    while (at < end && at - from < stepBytes) {
      const head = Buffer.from(this.#disk.read(file, at, headerBytes));
      if (head.length < headerBytes) return end;
      const [row, sizeBytes] = [head.readUIntLE(0, 6), head.readUInt32LE(6)];
      const place = file * this.#fileBytes + at + headerBytes;
      at += headerBytes + sizeBytes;
      const reference = placeOf.get(row) as { place: number | null; size: number } | undefined;
      if (reference?.place !== place || reference.size !== sizeBytes) continue;
      const value = this.read(place, sizeBytes);
      if (value === undefined) continue;
      const moved = this.reserve(sizeBytes);
      assert(moved !== undefined, "a relocated value must get a new address");
      setPlace.run(moved, row);
      this.put(moved, row, value);
      this.release(place, sizeBytes);
    }
    return at;
  }

  #findSparseFile(): number | undefined {
    for (const [number, { usedBytes, neededBytes }] of this.#files) {
      if (number === this.#activeFile || this.#unreadable.has(number)) continue;
      if (neededBytes > 0 && neededBytes * 2 < usedBytes) return number;
    }
    return undefined;
  }

  #beginFlush(): Promise<void> {
    this.#write();
    if (this.#unflushed.size === 0) return Promise.resolve();
    const flush = new Promise<void>((resolve) => {
      this.#disk.flush([...this.#unflushed], (error) => {
        if (error !== undefined) this.#fail(error);
        else if (this.#flush === flush) this.#unflushed.clear();
        resolve();
      });
    });
    return flush;
  }

  #fail(cause: unknown): FatalError {
    this.#failure = new FatalError(
      "corrupt",
      `failed to flush the datastore's value files: ${String(cause)}`,
      {
        cause,
      },
    );
    return this.#failure;
  }

  /** Writes the pending values, with one call for each run of adjacent values. */
  #write(): void {
    let parts: Uint8Array[] = [];
    let [begin, end] = [0, 0];
    const write = () => {
      if (parts.length === 0) return;
      const file = this.#fileOf(begin);
      this.#unflushed.add(file);
      this.#disk.write(file, begin % this.#fileBytes, parts);
    };
    for (const { place, head, value } of this.#unwritten) {
      const at = place - headerBytes;
      if (at !== end || this.#fileOf(at) !== this.#fileOf(begin)) {
        write();
        [begin, parts] = [at, []];
      }
      parts.push(head, value);
      end = place + value.length;
    }
    write();
    this.#unwritten = [];
  }

  #fileOf(place: number): number {
    return Math.floor(place / this.#fileBytes);
  }
}
