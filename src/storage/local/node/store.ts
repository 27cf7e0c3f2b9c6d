/**
 * Creates, expands, copies, removes and mounts this node's local volumes and snapshots, for the storage controllers and
 * the kubelet. The store does not use the Kubernetes API, and removes a fully created volume only on request.
 *
 * A volume's record is its metadata file, its placement is its StorageClass's parameters, and its enforcement is the
 * mechanism that limits its size. A reservation is the preallocated space of a disk image.
 */
import { mkdir, readdir, rmdir } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { assert } from "#lib/base/assert.ts";
import { ignoreErrorCodes, StatusError } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { flushPath } from "#lib/host/flush.ts";
import type { VolumeCondition } from "#kube/contracts/conditions.ts";
import type { Inventory, NewVolume, Placement, RequestOf, VolumeInfo } from "../plan/calls.ts";
import { formatVolumeSize, volumeSize } from "../plan/placement.ts";
import type { VolumeBackend } from "./backend.ts";
import { conversionBytes, copyIntoImage, removeLeftover } from "./conversion.ts";
import { createDirectoryBackend } from "./directories.ts";
import type { Quotas } from "./directories.ts";
import { estimatedDiskBytes, largestVolumeBytes } from "./disk-sizes.ts";
import { createDiskBackend, hasMount, workMountPointOf } from "./disks.ts";
import { fileSystemState } from "./file-system-health.ts";
import type { FileSystemState } from "./file-system-health.ts";
import { copiesByReflink } from "./image-files.ts";
import { createLvmMedium } from "./logical-volumes.ts";
import { availableCapacity, chooseVolumeFormat, requireUnused } from "./allocation.ts";
import type { CapacityQuery, StorageContext } from "./allocation.ts";
import { Reservations } from "./reservations.ts";
import { VolumeRecords } from "./volume-records.ts";
import type { Volume } from "./volume-records.ts";
import { hostTools } from "./tools.ts";
import type { Tools } from "./tools.ts";
import { Trash } from "./trash.ts";
import type { VolumeRecord } from "./volume-record.ts";
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";
import { createReplicatedImageMedium } from "./replicated-images.ts";
import type { NodeHooks } from "../replication-hooks.ts";

export interface StoreOptions {
  directory: string;
  clock: Clock;
  logger: Logger;
  tools?: Tools;
  quotas?: Quotas;
  /** Without these hooks, the store refuses access to the copies of replicated volumes. */
  replication?: NodeHooks;
}

/**
 * The lock that is held while capacity is checked and committed. The key cannot collide with a volume id, which has no
 * spaces.
 */
const capacityLock = "free capacity";

/**
 * The state in which a new volume or snapshot is left. "creating" leaves a draft: pods cannot use it, the inventory omits
 * it, and the next start removes it.
 */
type InitialState = "ready" | "creating";

export class VolumeStore {
  readonly trash: Trash;
  readonly #options: StoreOptions;
  readonly #context: StorageContext;
  readonly #records: VolumeRecords;
  readonly #reservations: Reservations;
  readonly #locks = new KeyedMutex();

  constructor(options: StoreOptions) {
    const { tools = hostTools, quotas } = options;
    const loadQuotas = async () => quotas ?? (await import("./project-quotas.ts")).kernelQuotas;
    const directoryBackend = createDirectoryBackend(tools, loadQuotas);
    const images = createReplicatedImageMedium(tools, options.replication, (volume) =>
      availableCapacity(this.#context, { ...placementOfVolume(volume), mustBeFree: true }),
    );
    const backends = {
      none: directoryBackend,
      quota: directoryBackend,
      image: createDiskBackend(tools, images),
      lvm: createDiskBackend(tools, createLvmMedium(tools)),
    };
    this.#options = options;
    this.#records = new VolumeRecords(options.directory);
    this.#context = {
      records: this.#records,
      tools,
      copyBytes: new Map(),
      loadQuotas,
      backendOf: ({ enforcement }) => backends[enforcement],
    };
    this.#reservations = new Reservations(this.#context);
    this.trash = new Trash(this.#context, { ...options, remove: (id) => this.#remove(id) });
  }

  /**
   * Must be called first. Operations that a crash interrupted are cleaned up in the background, under each volume's
   * lock.
   */
  async start(): Promise<void> {
    await mkdir(this.#records.path, { recursive: true, mode: 0o700 });
    await this.trash.load();
    for (const id of await this.#records.ids())
      this.#locks
        .runExclusive(id, () => this.#recover(id))
        .catch((error: unknown) =>
          this.#options.logger.warn("failed to recover local volume", { id, error: String(error) }),
        );
  }

  /**
   * Returns the size of the largest volume that can be created. Rejects with the reason if the node does not support
   * the placement.
   */
  async capacity(placement: Placement): Promise<number> {
    const availableBytes = await this.trash.capacity(placement);
    const { fsType } = await chooseVolumeFormat(this.#context, { placement, isBlock: false });
    return largestVolumeBytes(availableBytes, fsType);
  }

  async inspect(id: string): Promise<VolumeInfo | null> {
    const volume = await this.#records.read(id);
    return volume?.state === "ready" ? this.#info(volume) : null;
  }

  /** Rejects if the volume does not exist. Takes it out of the trash, because a restored datastore may use it again. */
  async get(id: string): Promise<Volume> {
    await this.trash.takeOut(id);
    const volume = await this.#records.read(id);
    if (volume?.state === "ready") return volume;
    throw new Error(`${this.#records.path}/${id} does not exist: the node's data has been removed`);
  }

  /** Replaces the record of a closed volume or a draft, under its lock. If `change` fails, a draft is removed. */
  update(id: string, change: (volume: Volume) => Promise<Volume>): Promise<Volume> {
    return this.#locks.runExclusive(id, async () => {
      const found = await this.#records.read(id);
      const volume = found?.state === "creating" ? found : await this.get(id);
      if (await isOpen(volume)) throw new Error(`volume ${id} is still in use by a pod`);
      try {
        return await this.#records.write(await change(volume));
      } catch (error) {
        if (volume.state === "creating") await this.#remove(id).catch(throwOutcomeUnknown(error));
        throw error;
      }
    });
  }

  async inventory(): Promise<Inventory> {
    const { volumes, unreadable } = await this.#records.scan();
    return {
      volumes: volumes
        .filter(({ state }) => state === "ready")
        .map((each) => ({
          ...this.#info(each),
          id: each.id,
          owner: each.owner,
          ...(each.accessModes && { accessModes: each.accessModes }),
          isSnapshot: each.isSnapshot,
        })),
      unreadable: [
        ...unreadable.map(({ id, error }) => ({ id, message: error.message })),
        ...(await this.#records.absent()).map((path) => ({
          id: basename(path),
          message: `${path} is missing: is its disk mounted?`,
        })),
      ].filter(({ id }) => !this.trash.has(id)),
    };
  }

  create(request: NewVolume, state: InitialState = "ready"): Promise<VolumeInfo> {
    const { id, owner, accessModes, placement, isBlock } = request;
    return this.#createVolume(id, { sourceId: request.source, state }, async (source) => {
      const format = await chooseVolumeFormat(this.#context, request, source);
      const sizeBytes = volumeSize(request.sizeBytes, format.fsType);
      if (source !== undefined && source.isBlock !== isBlock)
        throw new Error(`the volume mode of the source is ${source.isBlock ? "Block" : "Filesystem"}`);
      if (source !== undefined && sizeBytes < source.sizeBytes)
        throw new Error(
          `requested volume size ${sizeBytes} is less than the size ${source.sizeBytes} of the source`,
        );
      const diskBytes = Math.max(estimatedDiskBytes(sizeBytes, format.fsType), source?.diskBytes ?? 0);
      await this.#requireCapacity(placement, diskBytes);
      const copyBytes = source && (await this.#requireSpaceToCopy(source, placement));
      // Without overcommit, the volume's size already covers its data.
      if (copyBytes && placement.overcommit > 1) this.#context.copyBytes.set(id, copyBytes);
      await requireUnused(this.#context, placement, id);
      // If the source has no allowance for its file system, even a copy of the same size has to grow.
      const isSourceShort = source?.fsType !== undefined && source.diskBytes === undefined;
      const grownBytes = isSourceShort ? 0 : (source?.grownBytes ?? sizeBytes);
      const record = {
        ...format,
        owner,
        ...(accessModes && { accessModes }),
        isBlock,
        isSnapshot: false,
        sizeBytes,
        grownBytes,
        ...(format.fsType && { diskBytes }),
        overcommit: placement.overcommit,
      };
      return this.#add(id, placement.directory ?? this.#records.path, record);
    });
  }

  /** A draft is also made of a volume that changes meanwhile, so its reader must check `hasAtomicSnapshots`. */
  snapshot(
    { id, owner, source: sourceId }: RequestOf<"snapshot">,
    state: InitialState = "ready",
  ): Promise<VolumeInfo> {
    return this.#createVolume(id, { sourceId, state, mayBeTorn: state === "creating" }, async (found) => {
      const source = await removeLeftover(this.#context, found!);
      const { id: _, directory, projectId: __, drbdMinor: ___, enforcement, ...record } = source;
      this.#context.copyBytes.set(id, await this.#requireSpaceToCopy(source, placementOfVolume(source)));
      const overrides = {
        owner,
        isSnapshot: true,
        enforcement: enforcement === "quota" ? "none" : enforcement,
      } as const;
      return this.#add(id, dirname(directory), { ...record, ...overrides });
    });
  }

  /** Returns whether a copy of a volume in use has one point in time. A directory or a block image cannot be frozen. */
  async hasAtomicSnapshots(volume: Volume): Promise<boolean> {
    if (volume.enforcement !== "image") return volume.enforcement === "lvm";
    if (!volume.isBlock) return true;
    return (await this.#options.replication?.snapshotLayerOf(volume)) !== undefined;
  }

  /**
   * Calls `use` with the directory of a draft, or in block mode with its image or device. Then makes the draft ready or
   * removes it. The draft is always removed if `use` rejects.
   */
  finishDraft(id: string, outcome: "keep" | "remove", use: (path: string) => Promise<void>): Promise<void> {
    return this.#locks.runExclusive(id, async () => {
      const draft = await this.#records.read(id);
      if (draft?.state !== "creating") throw new Error(`volume ${id} is not being created`);
      const backend = this.#backend(draft);
      try {
        if (draft.fsType === undefined) await use(backend.location(draft));
        else {
          await mkdir(workMountPointOf(draft));
          await use(await backend.open(draft, workMountPointOf(draft), []));
          await backend.close(draft, workMountPointOf(draft));
        }
      } catch (error) {
        await this.#removeUnfinished(id).catch(throwOutcomeUnknown(error));
        throw error;
      }
      await (outcome === "keep"
        ? this.#records.write({ ...draft, state: "ready" })
        : this.#removeUnfinished(id));
    });
  }

  /** Rejects if `convertToImage` would lack space. Changes nothing. */
  async checkConversion(id: string): Promise<void> {
    const volume = await this.get(id);
    const neededBytes = await conversionBytes(this.#context, volume);
    const placement = imagePlacementOf(volume);
    this.#requireAvailable(placement, neededBytes, await this.trash.capacity(placement));
  }

  /** Makes a closed volume of any type a fully preallocated image. A failure or a crash loses no data. */
  convertToImage(id: string): Promise<void> {
    return this.#locks.runExclusive(id, async () => {
      const volume = await removeLeftover(this.#context, await this.get(id));
      if (await isOpen(volume)) throw new Error(`volume ${id} is still in use by a pod`);
      const neededBytes = await conversionBytes(this.#context, volume);
      if (volume.enforcement !== "image")
        return copyIntoImage(this.#context, volume, (allocate) =>
          this.#locks.runExclusive(capacityLock, () =>
            this.#requireCapacity(imagePlacementOf(volume), neededBytes).then(allocate),
          ),
        );
      if (volume.overcommit === 1) return;
      const reserved = { ...volume, overcommit: 1 };
      const error = await this.#reservations.reserve(reserved);
      if (error !== undefined) throw new Error(error);
      await this.#records.write(reserved);
    });
  }

  /** Rejects if `grow` would lack space. Changes nothing. */
  async checkGrowth(id: string, requestedBytes: number): Promise<void> {
    const volume = await this.get(id);
    const [sizeBytes, placement] = [volumeSize(requestedBytes, volume.fsType), placementOfVolume(volume)];
    if (sizeBytes <= volume.sizeBytes) return;
    const { addedBytes } = growthOf(volume, sizeBytes);
    this.#requireAvailable(placement, addedBytes, await this.trash.capacity(placement));
  }

  grow(id: string, requestedBytes: number): Promise<VolumeInfo> {
    return this.#locks.runExclusive(id, async () => {
      const old = await this.get(id);
      const sizeBytes = volumeSize(requestedBytes, old.fsType);
      if (sizeBytes <= old.sizeBytes) return this.#info(await this.#finishGrowing(old));
      const volume = await this.#locks.runExclusive(capacityLock, async () => {
        const { diskBytes, addedBytes } = growthOf(old, sizeBytes);
        await this.#requireCapacity(placementOfVolume(old), addedBytes);
        return this.#records.write({ ...old, sizeBytes, ...(old.fsType && { diskBytes }) });
      });
      return this.#info(await this.#finishGrowing(volume));
    });
  }

  /**
   * Removes a volume, or with `keepForMs` moves it to the trash. Removing an unknown volume succeeds. Rejects while the
   * volume's disk is missing.
   */
  remove(id: string, keepForMs = 0): Promise<void> {
    return this.#locks.runExclusive(id, async () => {
      const volume = await this.#records.read(id);
      if (this.#records.isMarked(id, "closing")) await this.#close(id);
      if (volume !== undefined && (await isOpen(volume)))
        throw new Error(`volume ${id} is still in use by a pod`);
      if (keepForMs > 0) return this.trash.add(id, keepForMs);
      await this.trash.takeOut(id);
      await this.#remove(id);
    });
  }

  /** Takes a volume out of the trash, after any removal that was requested earlier. */
  untrash(id: string): Promise<void> {
    return this.#locks.runExclusive(id, () => this.trash.takeOut(id));
  }

  /** Returns the directory or device to expose to pods. The volume cannot be removed until it is closed. */
  open(id: string, isBlock: boolean, mountOptions: readonly string[]): Promise<string> {
    return this.#locks.runExclusive(id, async () => {
      const volume = await this.get(id);
      if (volume.isSnapshot || volume.isBlock !== isBlock)
        throw new Error(`${id} is not a volume with volumeMode ${isBlock ? "Block" : "Filesystem"}`);
      if (!(await this.#reservations.isSatisfied(volume))) await this.#reserve(volume);
      if (!(await hasMount(mountPointOf(volume)))) await this.#checkFileSystem(volume);
      // A failed expansion is reported on the PVC. Pods can still use the volume at its current size.
      await this.#finishGrowing(volume).catch((error: unknown) =>
        this.#options.logger.warn("failed to expand local volume", { id, error: String(error) }),
      );
      await this.#records.unmark(id, "closing");
      await mkdir(mountPointOf(volume), { recursive: true });
      const source = await this.#backend(volume).open(volume, mountPointOf(volume), mountOptions);
      await this.#reservations.protect(volume);
      return source;
    });
  }

  /**
   * Checks a volume that was opened with these options, and returns undefined if it is healthy. Also retries a missing
   * reservation.
   */
  async checkHealth(id: string, mountOptions: readonly string[]): Promise<VolumeCondition | undefined> {
    const volume = await this.get(id);
    const isMountedReadOnly = mountOptions.some((options) => options.split(",").includes("ro"));
    const state = isMountedReadOnly ? "healthy" : await this.#observeFileSystem(volume);
    if (state !== "healthy") {
      const message = `the file system of ${this.#backend(volume).location(volume)} is ${state}`;
      return { type: state === "corrupt" ? "VolumeCorrupt" : "VolumeReadOnly", message };
    }
    if (await this.#reservations.isSatisfied(volume)) return undefined;
    return this.#locks.runExclusive(id, async () => {
      const message = await this.#reservations.reserve(volume);
      if (message !== undefined) return { type: "VolumeNotReserved", message };
      await this.#reservations.protect(volume);
      return undefined;
    });
  }

  /** Called when the last pod has released the volume. */
  close(id: string): Promise<void> {
    return this.#locks.runExclusive(id, () => this.#close(id));
  }

  /** Closes all volumes and removes the selected ones. The node and its pods must have stopped. */
  async closeAll(shouldRemove: (volume: Volume) => boolean): Promise<void> {
    for (const volume of (await this.#records.scan()).volumes) {
      await this.#close(volume.id);
      if (shouldRemove(volume)) await this.remove(volume.id);
    }
  }

  async list(): Promise<(Volume & VolumeInfo)[]> {
    const ready = (await this.#records.scan()).volumes.filter(({ state }) => state === "ready");
    return ready.map((volume) => ({ ...volume, ...this.#info(volume) }));
  }

  /**
   * Creates a volume or snapshot. `reserve` writes its record. The source is locked too, so that it is neither removed
   * nor expanded during the copy. Rejects with a StatusError if partial data may remain.
   */
  #createVolume(
    id: string,
    {
      sourceId,
      state,
      mayBeTorn,
    }: { sourceId: string | undefined; state: InitialState; mayBeTorn?: boolean },
    reserve: (source: Volume | undefined) => Promise<Volume>,
  ): Promise<VolumeInfo> {
    const work = async (source?: Volume): Promise<VolumeInfo> => {
      try {
        const reserved = await this.#locks.runExclusive(capacityLock, () => reserve(source));
        const stamp = async () => source && !mayBeTorn && this.#changeStamp(source);
        const before = await stamp();
        await this.#backend(reserved).create(reserved, source);
        if ((await stamp()) !== before)
          throw new Error(
            `PVC ${source?.owner} was written to during the copy, and its type of volume cannot be frozen: pause its writes, or stop its pods`,
          );
        if (source !== undefined && this.#records.isMarked(source.id, "failed"))
          await this.#records.mark(id, "failed");
        const volume = reserved.isSnapshot ? reserved : await this.#finishGrowing(reserved);
        return this.#info(await this.#records.write({ ...(await this.#withMeasuredSize(volume)), state }));
      } catch (error) {
        await this.#remove(id).catch(throwOutcomeUnknown(error));
        throw error;
      } finally {
        this.#context.copyBytes.delete(id);
      }
    };
    return this.#locks.runExclusive(id, async () => {
      await this.trash.takeOut(id).catch(throwOutcomeUnknown());
      const existing = await this.#records.read(id).catch(throwOutcomeUnknown());
      if (existing?.state === "ready") return this.#info(existing);
      await this.#removeUnfinished(id).catch(throwOutcomeUnknown());
      if (sourceId === undefined) return work();
      // Check the source before waiting for its lock. Two volumes that name each other as source would otherwise
      // deadlock.
      await this.get(sourceId);
      return this.#locks.runExclusive(sourceId, async () => work(await this.get(sourceId)));
    });
  }

  /** Returns undefined if writes cannot tear a copy of the volume, whose lock the caller holds. */
  async #changeStamp(volume: Volume): Promise<string | undefined> {
    const isExposed = (await isOpen(volume)) && !(await this.hasAtomicSnapshots(volume));
    return isExposed ? this.#backend(volume).changeStamp(volume) : undefined;
  }

  #add(id: string, location: string, record: Omit<VolumeRecord, "state" | "createdMs">): Promise<Volume> {
    return this.#records.add(id, location, {
      ...record,
      state: "creating",
      createdMs: this.#options.clock.nowMs(),
    });
  }

  async #requireCapacity(placement: CapacityQuery, neededBytes: number): Promise<void> {
    this.#requireAvailable(placement, neededBytes, await this.trash.makeRoom(placement, neededBytes));
  }

  /** Resolves with the bytes that the copy will write. A copy that fills the disk would corrupt its sparse images. */
  async #requireSpaceToCopy(source: Volume, placement: CapacityQuery): Promise<number> {
    const neededBytes = await this.#backend(source).snapshotBytes(source);
    const mustBeFree = !(await copiesByReflink(source, placement.directory ?? this.#records.path));
    await this.#requireCapacity({ ...placement, mustBeFree }, neededBytes);
    return mustBeFree ? neededBytes : 0;
  }

  #requireAvailable(placement: CapacityQuery, neededBytes: number, availableBytes: number): void {
    const { volumeGroup, directory = this.#records.path } = placement;
    const location = volumeGroup === undefined ? `directory ${directory}` : `volume group ${volumeGroup}`;
    if (availableBytes < neededBytes)
      throw new Error(
        `${location} has only ${formatVolumeSize(availableBytes)} available, but ${formatVolumeSize(volumeSize(neededBytes, undefined))} is required`,
      );
  }

  async #finishGrowing(volume: Volume): Promise<Volume> {
    if (volume.grownBytes >= volume.sizeBytes || !(await this.#backend(volume).grow(volume))) return volume;
    return this.#records.write(await this.#withMeasuredSize({ ...volume, grownBytes: volume.sizeBytes }));
  }

  /** Replaces the estimate in `diskBytes` once the disk has its final size. */
  async #withMeasuredSize(volume: Volume): Promise<Volume> {
    if (volume.diskBytes === undefined || volume.grownBytes < volume.sizeBytes) return volume;
    return { ...volume, diskBytes: (await this.#backend(volume).diskBytes?.(volume)) ?? volume.diskBytes };
  }

  /** A volume that does not fit stays usable, and `checkHealth` reports it. */
  async #reserve(volume: Volume): Promise<void> {
    const error = await this.#reservations.reserve(volume);
    if (error !== undefined)
      this.#options.logger.warn("failed to preallocate local volume; it remains sparse", {
        id: volume.id,
        error,
      });
  }

  async #checkFileSystem(volume: Volume): Promise<void> {
    if (await this.#backend(volume).check?.(volume, this.#records.isMarked(volume.id, "failed")))
      await this.#records.unmark(volume.id, "failed");
  }

  /** Records a failure, so that a full check runs before the next mount. */
  async #observeFileSystem(volume: Volume): Promise<FileSystemState> {
    if (volume.isBlock) return "healthy";
    const state = await fileSystemState(mountPointOf(volume));
    // The error count of the host's own file system says nothing about one directory in it.
    if (volume.fsType === undefined) return state === "corrupt" ? "healthy" : state;
    if (state !== "healthy")
      await this.#records.mark(volume.id, "failed").catch(ignoreErrorCodes("ENOSPC", "EROFS"));
    return state;
  }

  async #recover(id: string): Promise<void> {
    const volume = await this.#records.read(id);
    if (volume === undefined) return;
    if (volume.state !== "ready") return this.trash.takeOut(id).then(() => this.#removeUnfinished(id));
    if (this.trash.has(id)) return;
    await this.#backend(volume).recover(volume);
    await this.#reserve(volume);
    if (await isOpen(volume)) await this.#reservations.protect(volume);
    await removeLeftover(this.#context, volume);
  }

  async #close(id: string): Promise<void> {
    if (await this.#records.missingDirectory(id)) return this.#records.mark(id, "closing");
    const volume = await this.#records.read(id);
    if (volume === undefined) return;
    await this.#backend(volume).recover(volume);
    if (await hasMount(mountPointOf(volume))) await this.#observeFileSystem(volume);
    await this.#backend(volume).close(volume, mountPointOf(volume));
    await rmdir(mountPointOf(volume)).catch(ignoreErrorCodes("ENOENT"));
    // If a power cut brought the mount point back, the volume would count as open, and could never be removed.
    await flushPath(volume.directory);
    await this.#records.unmark(id, "closing");
    await this.#reservations.releaseDevice(volume);
  }

  /** Removes a draft, or what an interrupted operation has left. */
  async #removeUnfinished(id: string): Promise<void> {
    assert((await this.#records.read(id))?.state !== "ready", "a complete volume is removed only on request");
    await this.#remove(id);
  }

  async #remove(id: string): Promise<void> {
    const found = await this.#records.read(id);
    if (found !== undefined) {
      assert(found.state !== "ready" || !(await isOpen(found)), "a volume that is in use is never removed");
      const volume = await removeLeftover(this.#context, found);
      // Removal must work even if the disk is completely full.
      if (volume.state === "ready")
        await this.#records.write({ ...volume, state: "removing" }).catch(ignoreErrorCodes("ENOSPC"));
      await this.#backend(volume).remove(volume);
    }
    await this.#records.drop(id);
  }

  #info(volume: Volume): VolumeInfo {
    const { enforcement, sizeBytes, grownBytes, isBlock, createdMs, whyUnenforced } = volume;
    const info = { enforcement, sizeBytes, isBlock, createdMs, awaitsRestart: grownBytes < sizeBytes };
    const expiresInMs = this.trash.expiresInMs(volume.id);
    return {
      ...info,
      location: this.#backend(volume).location(volume),
      ...(whyUnenforced && { whyUnenforced }),
      ...(volume.drbdMinor !== undefined && { isCopy: true }),
      ...(expiresInMs !== undefined && { expiresInMs }),
    };
  }

  #backend(volume: Volume): VolumeBackend {
    return this.#context.backendOf(volume);
  }
}

/**
 * Returns a `catch` handler that reports the outcome as unknown. The provisioner must not move the PVC to another node
 * and forget the partial data on this one.
 */
function throwOutcomeUnknown(failure?: unknown): (cause: unknown) => never {
  return (cause) => {
    const messages = [failure, cause].flatMap((each) => (each instanceof Error ? each.message : []));
    throw new StatusError("ServiceUnavailable", messages.join("; cleanup also failed: "), { cause });
  };
}

/** The directory exists while the volume is open, even if nothing is mounted on it. */
function mountPointOf({ directory }: Volume): string {
  return join(directory, "mount");
}

export async function isOpen(volume: Volume): Promise<boolean> {
  // stat(2) would fail on a mounted file system that has shut down.
  return (await readdir(volume.directory)).includes(basename(mountPointOf(volume)));
}

function growthOf(old: Volume, sizeBytes: number): { diskBytes: number; addedBytes: number } {
  const oldBytes = old.diskBytes ?? old.sizeBytes;
  const diskBytes = Math.max(estimatedDiskBytes(sizeBytes, old.fsType), oldBytes + sizeBytes - old.sizeBytes);
  return { diskBytes, addedBytes: diskBytes - oldBytes };
}

function imagePlacementOf({ directory }: Volume): Placement {
  return { directory: dirname(directory), fsType: "ext4", overcommit: 1 };
}

function placementOfVolume({ directory, volumeGroup, overcommit }: Volume): CapacityQuery {
  return volumeGroup === undefined
    ? { directory: dirname(directory), overcommit }
    : { volumeGroup, overcommit };
}
