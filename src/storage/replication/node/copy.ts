/** One copy on this node. It executes the protocol's local steps, and keeps the counters that the protocol observes. */
import { stat } from "node:fs/promises";
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";
import { sleep } from "#lib/async/wait.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { flushPath } from "#lib/host/flush.ts";
import { bootId } from "#lib/host/pid-file.ts";
import { requireStorageGuard } from "#network/storage-ports/guard.ts";
import { replicationPorts } from "#network/storage-ports/ports.ts";
import { imageOf } from "#storage/local/node/image-files.ts";
import { isOpen } from "#storage/local/node/store.ts";
import type { Volume } from "#storage/local/node/volume-records.ts";
import { timestamp } from "#kube/kinds/time.ts";
import type { DerivedSecret } from "../client.ts";
import { containmentOf } from "../protocol/disk-error.ts";
import type { LocalCopy, SavedState } from "../protocol/steps.ts";
import { Exporter } from "../sharing/exporter.ts";
import type { ExporterContext } from "../sharing/exporter.ts";
import { readCopyFile, updateCopyFile, withLoopDevices } from "./copy-files.ts";
import { hasDiskError } from "./disk-error.ts";
import { deviceBytes, drbdDevicePath, isServing, readDrbdStatus } from "./drbd-status.ts";
import { DrbdDevice } from "./drbd.ts";
import type { DrbdPrograms } from "./drbd.ts";
import { maxSectorBytes, sectorBytesOf } from "./sectors.ts";
import { SnapshotLayer } from "./snapshot-layer.ts";
import type { VolumePods } from "./volume-pods.ts";
import { disableWriteThrough, enableWriteThrough, setCacheMode } from "./write-through.ts";

export interface CopyContext extends ExporterContext {
  pods: VolumePods;
  /** Sets DRBD up on the host if necessary. */
  programs(): Promise<DrbdPrograms>;
}

/** A copy whose disk keeps failing is attached less and less often. */
const attachDelay = { stepMs: 2000, maxMs: 30_000 };

export class Copy {
  readonly minor: number;
  readonly exporter: Exporter;
  /** The last error of a local step, until the copy works again. */
  error: string | undefined;
  isShuttingDown = false;
  readonly #context: CopyContext;
  readonly #address: string;
  readonly #saving = new KeyedMutex();
  #volume: Volume;
  #drbd: DrbdDevice | undefined;
  #connectAttempts = 0;
  /** The generation of the secret that this process last gave to DRBD. */
  #keyGeneration: string | undefined;
  #failures = 0;
  #isMountable = false;
  #nextSectorBytes: number | undefined;
  #abandoning: Promise<void> | undefined;

  constructor(context: CopyContext, volume: Volume, minor: number) {
    this.minor = minor;
    this.exporter = new Exporter(context, volume.id, minor);
    this.#context = context;
    this.#volume = volume;
    this.#address = joinHostPort(context.nodeAddress, replicationPorts.first + minor);
  }

  get isConnected(): boolean {
    const link = readDrbdStatus()?.devices.get(this.minor)?.link;
    return link === "Syncing" || link === "Connected";
  }

  async drbd(): Promise<DrbdDevice> {
    return (this.#drbd ??= new DrbdDevice(await this.#context.programs(), this.minor));
  }

  async observe(): Promise<Omit<LocalCopy, "hasWaitedForPeer">> {
    // The device is read before the file, because `abandon` changes them in the opposite order.
    const device = readDrbdStatus()?.devices.get(this.minor);
    const { secret: _, ...saved } = await readCopyFile(this.#volume);
    const { size, mtimeMs } = await stat(imageOf(this.#volume));
    if (device?.link === "Syncing" || device?.link === "Connected") this.#connectAttempts = 0;
    return {
      ...saved,
      device,
      address: this.#address,
      bootId: bootId(),
      lastWriteTime: timestamp(mtimeMs),
      hasPods: (await this.#context.pods.list(this.#volume.id)).length > 0,
      isMounted: await isOpen(this.#volume),
      isShuttingDown: this.isShuttingDown,
      mustDetach: this.isShuttingDown || (device !== undefined && this.#nextSectorBytes !== undefined),
      connectAttempts: this.#connectAttempts,
      syncedPercent: device && Math.floor(100 * (1 - device.outOfSyncBytes / size)),
      failures: this.#failures || undefined,
      error: this.error,
    };
  }

  /** The leader replaces a stale copy that keeps failing. The count is bounded, because each change is a write to the API. */
  recordFailure(error: string): void {
    this.#failures = Math.min(this.#failures + 1, attachDelay.maxMs / attachDelay.stepMs);
    this.error = error;
  }

  /** Returns whether there was anything to clear. */
  clearErrors(): boolean {
    const hadError = this.error !== undefined;
    [this.#failures, this.error] = [0, undefined];
    return hadError;
  }

  /** Serialized, because `abandon` saves during the protocol's runs. */
  save(change: Partial<SavedState>): Promise<void> {
    return this.#saving.runExclusive(this.#volume.id, () => updateCopyFile(this.#volume, change));
  }

  async attach({ reset }: { reset: boolean }): Promise<void> {
    await sleep(Math.min(this.#failures * attachDelay.stepMs, attachDelay.maxMs));
    try {
      await this.detach();
      await this.#recordSectorSize();
      const drbd = await this.drbd();
      await withLoopDevices(this.#volume, async (data, metadata) => {
        if (reset) await drbd.createMetadata(metadata);
        await using layer = await SnapshotLayer.create(data, this.#context.logger);
        await drbd.up(layer?.path ?? data, metadata);
      });
      this.#connectAttempts = 0;
    } catch (error) {
      this.#failures++;
      throw error;
    }
  }

  async detach(): Promise<void> {
    await this.#abandoning;
    const { device, isAbandoned } = await this.observe();
    // An interrupted `abandon` may have left I/O frozen, and unmounting would wait for it.
    if (device?.role === "Primary" && device.isFrozen) await this.abandon();
    await this.exporter.whileStopped(async () => {
      await this.#context.store.close(this.#volume.id);
      // A host that can no longer use DRBD must still be able to give up its copies.
      if (readDrbdStatus()?.devices.has(this.minor)) await (await this.drbd()).down();
    });
    if (device?.disk !== "Failed" || isAbandoned) return;
    this.recordFailure(`I/O error in ${this.#volume.directory}; check the disk and the kernel log`);
  }

  async applyWriteThrough(isWanted: boolean): Promise<boolean> {
    const image = imageOf(this.#volume);
    if (isWanted) return enableWriteThrough(image);
    if ((await readCopyFile(this.#volume)).writeThroughBootId === undefined) return false;
    await setCacheMode(this.minor, "write back");
    await disableWriteThrough(image);
    return false;
  }

  /** DRBD never resumes a flush that overlaps a freeze, so a copy that needs no flushes keeps them from DRBD. */
  async arm(): Promise<void> {
    const { writeThroughBootId } = await readCopyFile(this.#volume);
    // Requests to write zeros bypass write-through. A file system follows them with a journal write, but a pod need not.
    if (writeThroughBootId === bootId() && !this.#volume.isBlock) {
      // The handshake has waited for the writes that began without write-through.
      await this.flush();
      await setCacheMode(this.minor, "write through");
    }
    await (await this.drbd()).arm();
  }

  async connect({ isStale }: { isStale: boolean }, derived: DerivedSecret | undefined): Promise<void> {
    await requireStorageGuard();
    const { secret, peer } = { ...(await readCopyFile(this.#volume)), ...derived };
    await (await this.drbd()).connect({ local: this.#address, remote: peer?.address ?? "", secret, isStale });
    this.#connectAttempts++;
    this.#keyGeneration = derived?.generation;
  }

  /** Stops waiting for the peer with the secret of another generation. The protocol then connects again. */
  async dropOutdatedSecret(generation: string | undefined): Promise<void> {
    if (generation === this.#keyGeneration) return;
    if (readDrbdStatus()?.devices.get(this.minor)?.link === "Connecting")
      await (await this.drbd()).disconnect();
  }

  /** A device outlives the process that attached it, and may have sectors too large for its file system. The protocol attaches it again. */
  async detachIfUnmountable(): Promise<void> {
    if (this.#isMountable || !isServing(this.minor)) return;
    const maxBytes = (await maxSectorBytes(this.#volume)) ?? Infinity;
    this.#isMountable = (sectorBytesOf(drbdDevicePath(this.minor)) ?? 0) <= maxBytes;
    if (this.#isMountable) return;
    await (await this.drbd()).demote();
    await this.detach();
  }

  /** The protocol retires the copy, and attaches it again. Until then, the volume may need this copy's device. */
  setSectorSize(sectorBytes: number): void {
    this.#nextSectorBytes = sectorBytes;
  }

  /** Grows the device of a primary without a current peer to its image. Returns whether it did. */
  async growAlone(): Promise<boolean> {
    const { size } = await stat(imageOf(this.#volume));
    const link = readDrbdStatus()?.devices.get(this.minor)?.link;
    if (link === "Connected" || !isServing(this.minor) || deviceBytes(this.minor) >= size) return false;
    const drbd = await this.drbd();
    // DRBD refuses to resize during a sync, and a concurrent handshake could settle on the old size.
    await drbd.disconnect();
    // Resizing would wait for frozen writes.
    if (!isServing(this.minor)) return false;
    await drbd.resizeAlone();
    return true;
  }

  async promote(options: { force: boolean }): Promise<void> {
    // From now on, the peer follows this device's sector size.
    this.#nextSectorBytes = undefined;
    await (await this.drbd()).promote(options);
  }

  async demote(): Promise<void> {
    if ((await this.observe()).hasPods) return this.abandon();
    // The device may still be open for an unmount or a snapshot that waits for frozen I/O.
    await (await this.drbd()).demote().catch(() => this.abandon());
  }

  flush(): Promise<void> {
    return flushPath(imageOf(this.#volume));
  }

  /** Does nothing unless one of the two disks has failed. It may be called at any time. */
  async containDiskError(): Promise<void> {
    const containment = containmentOf(readDrbdStatus()?.devices.get(this.minor));
    if (containment === "disconnect") await (await this.drbd()).disconnect();
    else if (containment === "abandon") await this.abandon();
    else if (containment === "record" && (await this.#hasDiskError()))
      await this.save({ hasMissedWrites: true });
  }

  /** Kills the volume's pods and fails its I/O. It may be called at any time. */
  abandon(): Promise<void> {
    return (this.#abandoning ??= this.#abandon().finally(() => (this.#abandoning = undefined)));
  }

  async #abandon(): Promise<void> {
    const { pods, logger } = this.#context;
    const { id } = this.#volume;
    logger.warn("this node can no longer serve a replicated volume; stopping its pods", { id });
    await pods.kill(id);
    try {
      await this.save((await this.#hasDiskError()) ? { hasMissedWrites: true } : { isAbandoned: true });
    } catch (error) {
      logger.warn("failed to save the state of a replicated volume", { id, error: errorMessage(error) });
    }
    await this.exporter.whileDisconnected(async () => (await this.drbd()).abandon());
  }

  async #recordSectorSize(): Promise<void> {
    const [{ store }, sectorBytes] = [this.#context, this.#nextSectorBytes];
    if (sectorBytes === undefined) return;
    this.#volume = await store.update(this.#volume.id, async (volume) => ({ ...volume, sectorBytes }));
    this.#nextSectorBytes = undefined;
  }

  async #hasDiskError(): Promise<boolean> {
    return hasDiskError(this.#volume, await this.drbd(), this.minor);
  }
}
