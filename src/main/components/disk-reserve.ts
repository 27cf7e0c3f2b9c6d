/**
 * Holds two portions of disk space while the node runs. A start on a full disk frees one: SQLite and containerd cannot
 * start without any space, and the kubelet, which frees more, needs both. A datastore that can no longer delete frees one
 * too, but never the last. Also logs when the disk is full.
 */
import { mkdirSync, rmSync, statSync, truncateSync } from "node:fs";
import { dirname } from "node:path";
import { nodePaths } from "#cluster/state/paths.ts";
import type { ReplicaStatus } from "#datastore/replica/types.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { freeBytes, fullDiskBytes, isDiskFull } from "#lib/host/disk-space.ts";
import { removeDurably } from "#lib/host/files.ts";
import { flushPath, flushPathSync } from "#lib/host/flush.ts";
import { run } from "#lib/host/subprocess.ts";

/** Enough for a Raft log segment and the small files of a start. The disk still counts as full once this is freed. */
const portionBytes = fullDiskBytes / 2;
const reserveBytes = 2 * portionBytes;
const intervalMs = 60_000;

export class DiskReserve {
  readonly #dataDir: string;
  readonly #path: string;
  readonly #logger: Logger;
  #isFull = false;
  #isSupported = true;

  /** Must precede the node's first write. */
  constructor(dataDir: string, logger: Logger) {
    this.#dataDir = dataDir;
    this.#path = nodePaths(dataDir).diskReserve;
    this.#logger = logger;
    // This comes before the log line, which may need the space.
    if (isDiskFull(dataDir) && !keepOnePortion(this.#path)) removeDurably(this.#path);
    this.#report();
  }

  /** Takes the reserve, now or once the disk has space for it. */
  maintain(): void {
    const check = (): void =>
      void this.#check().catch((error: unknown) =>
        this.#logger.warn("failed to reserve disk space for the next start", { error: errorMessage(error) }),
      );
    check();
    setInterval(check, intervalMs).unref();
  }

  async #check(): Promise<void> {
    this.#report();
    if (!this.#isSupported || statSync(this.#path, { throwIfNoEntry: false })?.size === reserveBytes) return;
    if (freeBytes(this.#dataDir) < 2 * fullDiskBytes + reserveBytes) return;
    mkdirSync(dirname(this.#path), { recursive: true });
    try {
      await run("fallocate", ["--length", String(reserveBytes), this.#path]);
    } catch (error) {
      this.#isSupported = isDiskFull(this.#dataDir);
      rmSync(this.#path, { force: true });
      throw error;
    }
    await flushPath(this.#path);
  }

  #report(): void {
    const isFull = isDiskFull(this.#dataDir);
    if (isFull === this.#isFull) return;
    this.#isFull = isFull;
    const fields = { directory: this.#dataDir };
    if (isFull) this.#logger.error("the disk is full; free up space in the data directory", fields);
    else this.#logger.info("the disk has free space again", fields);
  }
}

/** Returns a listener for the replica's status. It frees space if the cluster cannot write without this member. */
export function createReserveReleaser(dataDir: string, logger: Logger): (status: ReplicaStatus) => void {
  return ({ writeProblem, quota }) => {
    if (writeProblem === undefined || !quota?.lacksSpace) return;
    try {
      if (keepOnePortion(nodePaths(dataDir).diskReserve))
        logger.warn("freed reserved disk space, so that the datastore can delete and compact");
    } catch (error) {
      logger.warn("failed to free reserved disk space", { error: errorMessage(error) });
    }
  };
}

/** Returns false if the reserve has no more than that. */
function keepOnePortion(path: string): boolean {
  if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) <= portionBytes) return false;
  truncateSync(path, portionBytes);
  flushPathSync(path);
  return true;
}
