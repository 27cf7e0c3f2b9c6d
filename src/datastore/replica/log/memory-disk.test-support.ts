/** An in-memory Disk for tests of the Raft log. It simulates power cuts, a full disk and failed flushes. */

import type { Disk, DiskFile } from "../ports.ts";

interface MemoryFile {
  bytes: Buffer;
  /** The content that survives a power cut. */
  durable: Buffer;
}

export class MemoryDisk implements Disk {
  files = new Map<string, MemoryFile>();
  #durableNames = new Map<string, MemoryFile>();
  flushes = 0;
  full = false;
  /** Fails even overwrites, like a full copy-on-write file system. */
  failWrites = false;
  failFlushes = false;
  /** If set, flushes are queued here until the test completes them. */
  pendingFlushes: (() => void)[] | undefined;

  list(): string[] {
    return [...this.files.keys()];
  }

  open(name: string): DiskFile {
    const file = this.files.get(name) ?? { bytes: Buffer.alloc(0), durable: Buffer.alloc(0) };
    this.files.set(name, file);
    return {
      get sizeBytes() {
        return file.bytes.length;
      },
      read: (position, length) => Uint8Array.from(file.bytes.subarray(position, position + length)),
      write: (position, bytes) => {
        const grows = position + bytes.length > file.bytes.length;
        if ((grows && this.full) || this.failWrites)
          throw Object.assign(new Error("no space left on device"), { code: "ENOSPC" });
        if (grows)
          file.bytes = Buffer.concat([file.bytes, Buffer.alloc(position + bytes.length - file.bytes.length)]);
        file.bytes.set(bytes, position);
      },
      flush: (done) => {
        this.flushes++;
        const image = Buffer.from(file.bytes);
        const finish = () => {
          if (!this.failFlushes) file.durable = image;
          done(this.failFlushes ? new Error("input/output error") : undefined);
        };
        if (this.pendingFlushes === undefined) queueMicrotask(finish);
        else this.pendingFlushes.push(finish);
      },
      close: () => undefined,
    };
  }

  rename(from: string, to: string): void {
    const file = this.files.get(from);
    if (file === undefined) throw new Error(`there is no ${from}`);
    this.files.delete(from);
    this.files.set(to, file);
  }

  remove(name: string): void {
    this.files.delete(name);
  }

  flushNames(done: (error: Error | undefined) => void): void {
    const names = new Map(this.files);
    const finish = () => {
      this.#durableNames = names;
      done(undefined);
    };
    if (this.pendingFlushes === undefined) queueMicrotask(finish);
    else this.pendingFlushes.push(finish);
  }

  /** Reverts to the flushed file names. Unflushed file content is either all lost or all written back. */
  powerCut(unflushed: "lost" | "written back" = "lost"): void {
    if (unflushed === "written back")
      for (const file of this.files.values()) file.durable = Buffer.from(file.bytes);
    this.files = new Map(this.#durableNames);
    for (const file of this.files.values()) file.bytes = Buffer.from(file.durable);
  }
}
