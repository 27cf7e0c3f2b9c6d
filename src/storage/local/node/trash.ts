/**
 * Keeps the data of deleted local volumes for `trivet undelete`, and purges it when it expires or its space is needed.
 *
 * Only the monotonic clock counts towards expiry, so neither a clock jump nor downtime purges a volume. A purge holds
 * the trash's own lock of the volume, and none of the store's. It can therefore run during any operation of the store,
 * which calls `takeOut` before it uses a volume.
 */
import { stat, statfs } from "node:fs/promises";
import { dirname, join } from "node:path";
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { hasCode, ignoreErrorCodes } from "#lib/base/errors.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { mebibyte } from "../plan/placement.ts";
import { availableCapacity } from "./allocation.ts";
import type { CapacityQuery, StorageContext } from "./allocation.ts";
import { TrashMarks } from "./trash-marks.ts";
import type { TrashMark } from "./trash-marks.ts";
import type { Volume } from "./volume-records.ts";

interface TrashOptions {
  clock: Clock;
  logger: Logger;
  /** Deletes a volume's data and record, without taking a lock. */
  remove(id: string): Promise<void>;
}

/** Times are monotonic. */
interface Entry {
  id: string;
  mark: TrashMark;
  expiresAtMs: number;
  /** Set after a failed purge. Until then, the volume is purged only on request. */
  retryAtMs?: number;
}

type Pool = Pick<CapacityQuery, "directory" | "volumeGroup">;

const sweepIntervalMs = 10_000;
/** A restart postpones an expiry by at most this time, in addition to the downtime. */
const saveIntervalMs = 1_800_000;
/** Nothing expires this soon after a start, so that the leader can take out the volumes of a restored datastore. */
const startGraceMs = 300_000;
const retryDelayMs = 300_000;
/** A disk is low if its free space is below both limits. The kubelet's thresholds apply in addition. */
const lowDisk = { fraction: 0.05, bytes: 2048 * mebibyte };
const releaseWait = { timeoutMs: 2000 };

export class Trash {
  readonly #context: StorageContext;
  readonly #options: TrashOptions;
  readonly #marks: TrashMarks;
  readonly #locks = new KeyedMutex();
  readonly #entries = new Map<string, Entry>();
  #loaded: Promise<void> | undefined;
  #isSweeping = false;
  #timer: Timer | undefined;

  constructor(context: StorageContext, options: TrashOptions) {
    this.#context = context;
    this.#options = options;
    this.#marks = new TrashMarks(context.records.path);
  }

  /** Reads the marks, once. Until then, the trash appears empty. */
  load(): Promise<void> {
    return (this.#loaded ??= this.#readMarks());
  }

  /** From now on, sweeps periodically while the trash is not empty. */
  startSweeping(): void {
    this.#isSweeping = true;
    this.#scheduleSweep();
  }

  has(id: string): boolean {
    return this.#entries.has(id);
  }

  /** Returns undefined if the volume is not in the trash. */
  expiresInMs(id: string): number | undefined {
    const entry = this.#entries.get(id);
    return entry && this.#remainingMs(entry);
  }

  /** Adds a closed volume, unless it is already in the trash. Purges it if the disk has no space even for its mark. */
  add(id: string, keepForMs: number): Promise<void> {
    return this.#locks.runExclusive(id, async () => {
      if (this.has(id)) return;
      const volume = await this.#context.records.read(id);
      if (volume?.state !== "ready") return this.#options.remove(id);
      const mark: TrashMark = {
        usedBytes: await this.#measure(volume),
        stamp: await this.#marks.stampOf(id),
        sequence: (this.#oldestFirst().at(-1)?.mark.sequence ?? 0) + 1,
        remainingMs: keepForMs,
        ...(volume.volumeGroup !== undefined && { volumeGroup: volume.volumeGroup }),
      };
      try {
        await this.#marks.write(id, mark);
      } catch (error) {
        if (!hasCode(error, "ENOSPC")) throw error;
        return this.#remove(volume, "the node's disk is full");
      }
      this.#entries.set(id, { id, mark, expiresAtMs: this.#options.clock.monotonicMs() + keepForMs });
      this.#scheduleSweep();
    });
  }

  /** Waits for a purge that has begun. If the volume still exists afterwards, it will not be purged. */
  takeOut(id: string): Promise<void> {
    return this.#locks.runExclusive(id, async () => this.#forget(id));
  }

  /** Does nothing if the volume is not in the trash. */
  async purge(id: string): Promise<void> {
    await this.#purge(id, "an administrator requested it");
  }

  /** Returns the capacity that the placement would have with an empty trash. */
  async capacity(placement: CapacityQuery): Promise<number> {
    const purgeable = (await this.#purgeableIn(placement)).map(
      ({ id, mark }) => [id, mark.usedBytes] as const,
    );
    return availableCapacity(this.#context, placement, new Map(purgeable));
  }

  /** Purges the oldest volumes until `neededBytes` fit, or none if they cannot fit. Resolves with the capacity. */
  async makeRoom(placement: CapacityQuery, neededBytes: number): Promise<number> {
    for (;;) {
      const availableBytes = await availableCapacity(this.#context, placement);
      if (availableBytes >= neededBytes) return availableBytes;
      const possibleBytes = await this.capacity(placement);
      if (possibleBytes < neededBytes) return possibleBytes;
      if (!(await this.purgeOldest(placement, "another volume needs its space")))
        return availableCapacity(this.#context, placement);
    }
  }

  /** Purges the oldest volume in a volume group, or on a directory's file system. Resolves with false if there is none. */
  async purgeOldest(pool: Pool, reason: string): Promise<boolean> {
    const [oldest] = await this.#purgeableIn(pool);
    if (oldest !== undefined) await this.#purgeEarly(oldest, reason).catch(this.#postpone(oldest));
    return oldest !== undefined;
  }

  /** Purges the volumes that have expired or whose disk is low, and saves the remaining time of the others. */
  async sweep(): Promise<void> {
    for (const entry of this.#purgeable()) await this.#sweepEntry(entry).catch(this.#postpone(entry));
  }

  async #sweepEntry(entry: Entry): Promise<void> {
    const { id, mark } = entry;
    const remainingMs = this.#remainingMs(entry);
    if (remainingMs === 0) {
      await this.#purge(id, "its time in the trash has expired");
      return;
    }
    if (mark.volumeGroup === undefined && (await isDiskLow(this.#pathOf(id))))
      return this.#purgeEarly(entry, "its disk is low on space");
    if (mark.remainingMs - remainingMs < saveIntervalMs) return;
    await this.#locks.runExclusive(id, async () => {
      entry.mark = { ...mark, remainingMs };
      if (this.#entries.get(id) === entry)
        await this.#marks.write(id, entry.mark).catch(ignoreErrorCodes("ENOSPC"));
    });
  }

  #scheduleSweep(): void {
    if (!this.#isSweeping || this.#timer !== undefined || this.#entries.size === 0) return;
    this.#timer = this.#options.clock.setTimer(sweepIntervalMs, () => {
      void this.sweep().then(() => {
        this.#timer = undefined;
        this.#scheduleSweep();
      });
    });
    this.#timer.unref?.();
  }

  /** Waits for the space, which xfs and btrfs free in the background. The caller would otherwise purge too much. */
  async #purgeEarly({ id, mark }: Entry, reason: string): Promise<void> {
    const expectedBytes = (await freeBytesOf(this.#pathOf(id))) + mark.usedBytes / 2;
    const purged = await this.#purge(id, reason);
    if (purged === undefined || purged.volumeGroup !== undefined || mark.usedBytes < mebibyte) return;
    await waitUntil(async () => (await freeBytesOf(dirname(purged.directory))) >= expectedBytes, releaseWait);
  }

  /** Resolves with the volume if it was purged. */
  #purge(id: string, reason: string): Promise<Volume | undefined> {
    return this.#locks.runExclusive(id, async () => {
      const entry = this.#entries.get(id);
      const volume = entry && (await this.#markedVolume(entry));
      if (volume !== undefined) await this.#remove(volume, reason);
      this.#forget(id);
      return volume;
    });
  }

  async #remove({ id, owner }: Volume, reason: string): Promise<void> {
    await this.#options.remove(id);
    this.#options.logger.info("purged deleted local volume", { id, owner, reason });
  }

  /** Returns a `catch` handler, so that one faulty volume or disk does not hold up the others. */
  #postpone(entry: Entry): (error: unknown) => void {
    return (error) => {
      entry.retryAtMs = this.#options.clock.monotonicMs() + retryDelayMs;
      this.#options.logger.warn("failed to purge deleted local volume", {
        id: entry.id,
        error: String(error),
      });
    };
  }

  #forget(id: string): void {
    this.#marks.remove(id);
    this.#entries.delete(id);
  }

  /** A volume with an unreadable mark stays out of the trash, and is reported as an orphan. */
  async #readMarks(): Promise<void> {
    const { clock, logger } = this.#options;
    for (const id of await this.#marks.ids())
      try {
        const mark = await this.#marks.read(id);
        const entry = {
          id,
          mark,
          expiresAtMs: clock.monotonicMs() + Math.max(mark.remainingMs, startGraceMs),
        };
        // The entry stays if its disk is missing. A purge checks it again.
        this.#entries.set(id, entry);
        if ((await this.#markedVolume(entry)) === undefined) this.#forget(id);
      } catch (error) {
        logger.warn("failed to read deleted local volume", { id, error: String(error) });
      }
  }

  /** Returns undefined if the volume is gone, or has been used since its deletion. */
  async #markedVolume({ id, mark }: Entry): Promise<Volume | undefined> {
    const volume = await this.#context.records.read(id);
    return volume?.state !== "ready" || (await this.#marks.stampOf(id)) === mark.stamp ? volume : undefined;
  }

  /** Counts a volume that cannot be measured as empty, which only understates the capacity. */
  async #measure(volume: Volume): Promise<number> {
    const backend = this.#context.backendOf(volume);
    try {
      if (volume.enforcement === "lvm") return (await backend.diskBytes?.(volume)) ?? 0;
      return await (volume.enforcement === "none"
        ? backend.snapshotBytes(volume)
        : backend.usedBytes(volume));
    } catch (error) {
      this.#options.logger.warn("failed to measure local volume", { id: volume.id, error: String(error) });
      return 0;
    }
  }

  async #purgeableIn({ directory = this.#context.records.path, volumeGroup }: Pool): Promise<Entry[]> {
    const entries = this.#purgeable().filter(({ mark }) => mark.volumeGroup === volumeGroup);
    if (volumeGroup !== undefined || entries.length === 0) return entries;
    const [device, ...devices] = await Promise.all(
      [directory, ...entries.map(({ id }) => this.#pathOf(id))].map(deviceOf),
    );
    return entries.filter((_, index) => device !== undefined && devices[index] === device);
  }

  #purgeable(): Entry[] {
    const nowMs = this.#options.clock.monotonicMs();
    return this.#oldestFirst().filter(({ retryAtMs = nowMs }) => retryAtMs <= nowMs);
  }

  #oldestFirst(): Entry[] {
    return [...this.#entries.values()].sort((a, b) => a.mark.sequence - b.mark.sequence);
  }

  #remainingMs({ expiresAtMs }: Entry): number {
    return Math.max(Math.ceil(expiresAtMs - this.#options.clock.monotonicMs()), 0);
  }

  #pathOf(id: string): string {
    return join(this.#context.records.path, id);
  }
}

async function deviceOf(path: string): Promise<number | undefined> {
  return (await stat(path).catch(ignoreErrorCodes("ENOENT", "ENOTDIR", "EIO")))?.dev;
}

async function freeBytesOf(path: string): Promise<number> {
  const { bavail, bsize } = await statfs(path);
  return bavail * bsize;
}

/** A disk that is not mounted is not low. */
async function isDiskLow(path: string): Promise<boolean> {
  const space = await statfs(path).catch(ignoreErrorCodes("ENOENT"));
  if (space === undefined) return false;
  return space.bavail < space.blocks * lowDisk.fraction && space.bavail * space.bsize < lowDisk.bytes;
}
