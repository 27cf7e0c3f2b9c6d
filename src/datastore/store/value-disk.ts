/**
 * Implements ValueDisk, the file access for the datastore's large values, on a directory next to the SQLite database.
 * `value-files.ts` defines the content of the files.
 */

import {
  closeSync,
  fdatasync,
  fdatasyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  writevSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { callbackify, promisify } from "node:util";
import { flushPath, flushPathSync } from "#lib/host/flush.ts";
import { hasCode } from "#lib/base/errors.ts";
import { withDescriptorReserve } from "#lib/host/descriptors.ts";
import type { ValueDisk } from "./value-files.ts";

/** The maximum number of buffers in one writev call (IOV_MAX). */
const maxBuffers = 1024;

/** Returns the directory of the value files for a database file. */
export function valuesPath(statePath: string): string {
  return `${statePath}-values`;
}

export class FileValueDisk implements ValueDisk {
  readonly fileBytes = 16 << 20;
  readonly minValueBytes = 256;
  readonly #directory: string;
  readonly #open = new Map<number, number>();
  /** The files whose directory entries are not durable yet. A flush of such a file includes its directories. */
  readonly #created = new Set<number>();
  #flushing = false;
  #closed = false;

  constructor(directory: string) {
    this.#directory = directory;
  }

  write(file: number, offset: number, parts: readonly Uint8Array[]): void {
    const descriptor = this.#open.get(file) ?? this.#openOrCreate(file);
    let position = offset;
    for (let first = 0; first < parts.length; first += maxBuffers)
      position += writeAll(descriptor, parts.slice(first, first + maxBuffers), position);
  }

  read(file: number, offset: number, sizeBytes: number): Uint8Array {
    const bytes = new Uint8Array(sizeBytes);
    const descriptor = this.#open.get(file) ?? this.#openExisting(file);
    const count = descriptor === undefined ? 0 : readSync(descriptor, bytes, 0, sizeBytes, offset);
    return count === sizeBytes ? bytes : bytes.subarray(0, count);
  }

  flushNow(files: readonly number[]): void {
    for (const file of files) {
      fdatasyncSync(this.#open.get(file) ?? this.#openOrCreate(file));
      for (const directory of this.#changedDirectories(file)) flushPathSync(directory);
      this.#created.delete(file);
    }
  }

  flush(files: readonly number[], done: (error?: Error) => void): void {
    this.#flushing = true;
    const [file, ...rest] = files;
    if (file === undefined || this.#closed) {
      this.#flushing = false;
      if (this.#closed) this.#closeAll();
      else done();
      return;
    }
    callbackify(() => this.#flushFile(file))((error) => {
      if (error === null || this.#closed) {
        this.flush(rest, done);
        return;
      }
      this.#flushing = false;
      done(error);
    });
  }

  list(): number[] {
    try {
      return withDescriptorReserve(() => readdirSync(this.#directory)).map(Number);
    } catch (error) {
      if (hasCode(error, "ENOENT")) return [];
      throw error;
    }
  }

  remove(file: number): void {
    const descriptor = this.#open.get(file);
    if (descriptor !== undefined) closeSync(descriptor);
    this.#open.delete(file);
    rmSync(this.#pathOf(file), { force: true });
  }

  /** A flush that is in progress does not call back. */
  close(): void {
    this.#closed = true;
    if (!this.#flushing) this.#closeAll();
  }

  #closeAll(): void {
    for (const descriptor of this.#open.values()) closeSync(descriptor);
    this.#open.clear();
  }

  async #flushFile(file: number): Promise<void> {
    await promisify(fdatasync)(this.#open.get(file) ?? this.#openOrCreate(file));
    for (const directory of this.#changedDirectories(file)) await flushPath(directory);
    this.#created.delete(file);
  }

  #changedDirectories(file: number): string[] {
    return this.#created.has(file) ? [this.#directory, dirname(this.#directory)] : [];
  }

  #openOrCreate(file: number): number {
    const found = this.#openExisting(file);
    if (found !== undefined) return found;
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    const descriptor = withDescriptorReserve(() => openSync(this.#pathOf(file), "w+", 0o600));
    this.#open.set(file, descriptor);
    this.#created.add(file);
    return descriptor;
  }

  #openExisting(file: number): number | undefined {
    try {
      const descriptor = withDescriptorReserve(() => openSync(this.#pathOf(file), "r+"));
      this.#open.set(file, descriptor);
      return descriptor;
    } catch (error) {
      if (hasCode(error, "ENOENT")) return undefined;
      throw error;
    }
  }

  #pathOf(file: number): string {
    return join(this.#directory, String(file).padStart(8, "0"));
  }
}

/** Continues after a short write. If the disk is full, the second write throws the actual error. */
function writeAll(descriptor: number, parts: readonly Uint8Array[], position: number): number {
  let sizeBytes = 0;
  for (const part of parts) sizeBytes += part.length;
  const written = writevSync(descriptor, parts, position);
  if (written < sizeBytes) {
    const rest = Buffer.concat(parts).subarray(written);
    return written + writeAll(descriptor, [rest], position + written);
  }
  return written;
}
