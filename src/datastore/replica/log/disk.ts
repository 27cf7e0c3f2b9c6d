/**
 * Implements `Disk`, the file interface of the Raft log, on a real directory. Flushes normally run in Node's thread
 * pool, so they do not block the event loop. If the disk is faster than a round trip to the pool, small flushes run
 * synchronously, after the current task has sent its messages.
 */

import * as fs from "node:fs";
import { dirname, join } from "node:path";
import { callbackify } from "node:util";
import { flushPath, flushPathSync } from "#lib/host/flush.ts";
import { toError } from "#lib/base/errors.ts";
import { withDescriptorReserve } from "#lib/host/descriptors.ts";
import type { Disk, DiskFile } from "../ports.ts";

export class FileDisk implements Disk {
  readonly #directory: string;
  readonly #isBusy: () => boolean;

  /** `isBusy` reports whether other work is loading the disk, in which case flushes will be slow. */
  constructor(directory: string, isBusy: () => boolean = () => false) {
    this.#directory = directory;
    this.#isBusy = isBusy;
    if (fs.existsSync(directory)) return;
    fs.mkdirSync(directory, { mode: 0o700 });
    // Flush the parent, or a power cut could lose the new directory with all flushed files in it.
    flushPathSync(dirname(directory));
  }

  list(): string[] {
    return withDescriptorReserve(() => fs.readdirSync(this.#directory));
  }

  open(name: string): DiskFile {
    const flags = fs.constants.O_RDWR | fs.constants.O_CREAT;
    const descriptor = withDescriptorReserve(() => fs.openSync(join(this.#directory, name), flags, 0o600));
    return new OpenFile(descriptor, this.#isBusy);
  }

  rename(from: string, to: string): void {
    fs.renameSync(join(this.#directory, from), join(this.#directory, to));
  }

  remove(name: string): void {
    fs.rmSync(join(this.#directory, name), { force: true });
  }

  flushNames(done: (error: Error | undefined) => void): void {
    callbackify(flushPath)(this.#directory, (error) => done(error ?? undefined));
  }
}

/** Flushes may block the event loop only if they typically take less than this. */
const maxSyncFlushMs = 1;
/** Larger flushes always use the thread pool, because other work is probably waiting. */
const maxSyncFlushBytes = 16 << 10;
/** After a flush this slow, the next ones use the thread pool, so that heartbeats continue. */
const stallMs = 100;
/** How far one flush moves the estimate of the median. */
const medianStepMs = 0.05;

class OpenFile implements DiskFile {
  readonly #descriptor: number;
  readonly #isBusy: () => boolean;
  #sizeBytes: number;
  #unflushedBytes = 0;
  /** A running estimate of the median flush duration. A mean would be dominated by a few slow flushes. */
  #medianMs = maxSyncFlushMs;

  constructor(descriptor: number, isBusy: () => boolean) {
    this.#descriptor = descriptor;
    this.#isBusy = isBusy;
    this.#sizeBytes = fs.fstatSync(descriptor).size;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  read(position: number, length: number): Uint8Array {
    const bytes = Buffer.alloc(length);
    let read = 0;
    while (read < length) {
      const count = fs.readSync(this.#descriptor, bytes, read, length - read, position + read);
      if (count === 0) break;
      read += count;
    }
    return bytes.subarray(0, read);
  }

  write(position: number, bytes: Uint8Array): void {
    let written = 0;
    while (written < bytes.length) {
      written += fs.writeSync(this.#descriptor, bytes, written, bytes.length - written, position + written);
    }
    this.#sizeBytes = Math.max(this.#sizeBytes, position + bytes.length);
    this.#unflushedBytes += bytes.length;
  }

  flush(done: (error: Error | undefined) => void): void {
    const useSync =
      this.#medianMs < maxSyncFlushMs && this.#unflushedBytes <= maxSyncFlushBytes && !this.#isBusy();
    this.#unflushedBytes = 0;
    if (useSync) process.nextTick(() => this.#flushSync(done));
    else {
      const startedMs = performance.now();
      fs.fdatasync(this.#descriptor, (error) => {
        this.#recordDuration(performance.now() - startedMs);
        done(error ?? undefined);
      });
    }
  }

  #flushSync(done: (error: Error | undefined) => void): void {
    const startedMs = performance.now();
    let failure: Error | undefined;
    try {
      fs.fdatasyncSync(this.#descriptor);
    } catch (error) {
      failure = toError(error);
    }
    this.#recordDuration(performance.now() - startedMs);
    done(failure);
  }

  #recordDuration(ms: number): void {
    this.#medianMs += ms > this.#medianMs ? medianStepMs : -medianStepMs;
    if (ms >= stallMs) this.#medianMs = 2 * maxSyncFlushMs;
  }

  close(): void {
    fs.closeSync(this.#descriptor);
  }
}
