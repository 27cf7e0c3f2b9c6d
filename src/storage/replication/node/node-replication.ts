/**
 * The node side of replicated volumes. It creates and removes copies at the leader's request, and keeps the protocol
 * running for them. It is loaded only if the add-on is enabled or the node has a copy.
 */
import { basename } from "node:path";
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";
import { retry, waitUntil } from "#lib/async/wait.ts";
import { errorMessage, isExhaustion } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { restoreDiscardsOfFreeDevices } from "#lib/host/loop-discards.ts";
import { run } from "#lib/host/subprocess.ts";
import { Lazy } from "#lib/async/on-demand.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { listReplicatedVolumesOn } from "#kube/client/replicated-volumes.ts";
import type { NodeFencing } from "#node/kubelet/fencing/node-fencing.ts";
import type { VolumeLayout } from "#node/volumes/layout.ts";
import { imageOf, loopDeviceOf, removeCopyFiles } from "#storage/local/node/image-files.ts";
import type { VolumeStore } from "#storage/local/node/store.ts";
import type { Volume } from "#storage/local/node/volume-records.ts";
import type { CopyTemplate, NewVolume, RequestOf, ResultOf, VolumeInfo } from "#storage/local/plan/calls.ts";
import { hostTools } from "#storage/local/node/tools.ts";
import { replicationPorts } from "#network/storage-ports/ports.ts";
import { findReplicatedVolume, readDatastoreId } from "../client.ts";
import type { NodeSharing } from "../sharing/node-sharing.ts";
import { allocateMetadata, withLoopDevices } from "./copy-files.ts";
import { Copy } from "./copy.ts";
import type { CopyContext } from "./copy.ts";
import { setUpDrbd, unloadDrbdIfUnused } from "./drbd-setup.ts";
import { deviceBytes, drbdDevicePath, isMirrored, isServing, readDrbdStatus } from "./drbd-status.ts";
import type { VolumeHandover } from "./handover.ts";
import { createFirstCopy, createSecondCopy, isUnusedCopyOf, templateOf } from "./new-copies.ts";
import type { NewCopy } from "./new-copies.ts";
import { CopyReconciler } from "./reconciler.ts";
import { requireStableWrites } from "./stable-writes.ts";
import { SnapshotLayer } from "./snapshot-layer.ts";
import { volumePods } from "./volume-pods.ts";
import { disableWriteThrough } from "./write-through.ts";

export interface ReplicationOptions {
  nodeName: string;
  nodeAddress: string;
  failureDomain: string;
  /** Authenticates as the node. */
  client: ApiClient;
  /** The directory into which the distribution's packages are unpacked. */
  packageDir: string;
  layout: VolumeLayout;
  fencing: Pick<NodeFencing, "expiredPods">;
  clock: Clock;
  logger: Logger;
}

const maxCopies = replicationPorts.last - replicationPorts.first + 1;
/** Covers a takeover. The kubelet retries a longer wait, with an event. */
const servingWait = { timeoutMs: 20_000, intervalMs: 100 };
/** The primary learns the size of the secondary's image in the background. */
const resizeWait = { timeoutMs: 10_000, intervalMs: 100 };
/** The key cannot collide with a volume id, which has no spaces. */
const setupLock = "DRBD setup";

export class NodeReplication {
  readonly #context: ReplicationOptions & CopyContext;
  readonly #copies = new Map<string, Copy>();
  /** The minor numbers of the copies, and of those that are being created. */
  readonly #minors = new Set<number>();
  readonly #locks = new KeyedMutex();
  #reconciler: CopyReconciler | undefined;
  #handover: VolumeHandover | undefined;
  readonly #sharing = new Lazy(async () => {
    const { NodeSharing } = await import("../sharing/node-sharing.ts");
    return new NodeSharing({
      ...this.#context,
      copies: this.#copies,
      onServerChange: (id) => this.refresh(id),
    });
  });

  constructor(options: ReplicationOptions, store: VolumeStore) {
    const programs = () => this.#locks.runExclusive(setupLock, () => setUpDrbd(options.packageDir));
    this.#context = { ...options, store, programs, pods: volumePods(options.layout, options.fencing) };
  }

  /** Starts the protocol for the copies on disk. A disk may be mounted late, so this is repeated for any unknown volume. */
  async loadCopies(): Promise<void> {
    const { store, logger } = this.#context;
    const found = (await store.list()).filter(({ id, isCopy }) => isCopy && !this.hasCopy(id));
    for (const { id } of await attachedFirst(found))
      await this.#locks
        .runExclusive(id, () => this.#loadCopy(id))
        .catch((error: unknown) =>
          logger.warn("failed to load replicated volume", { id, error: errorMessage(error) }),
        );
    // The protocol would report a copy that is not loaded yet as missing, and retire it.
    if (found.length > 0) this.#ensureReconciler();
  }

  async prepareShutdown(): Promise<void> {
    const { VolumeHandover } = await import("./handover.ts");
    const reconciler = this.#reconciler;
    this.#handover = reconciler && new VolumeHandover({ ...this.#context, copies: this.#copies, reconciler });
    await this.#handover?.retireSecondaries();
  }

  async finishShutdown(): Promise<void> {
    await this.#handover?.finish();
  }

  async close(): Promise<void> {
    this.#stopReconciler();
    await (await this.#sharing.requested)?.close();
  }

  sharing(): Promise<NodeSharing> {
    return this.#sharing.get();
  }

  hasCopy(id: string): boolean {
    return this.#copies.has(id);
  }

  servingDeviceOf(id: string): string | undefined {
    const copy = this.#copies.get(id);
    return copy && isServing(copy.minor) ? drbdDevicePath(copy.minor) : undefined;
  }

  async snapshotLayerOf({ id, isBlock }: Volume): Promise<SnapshotLayer | undefined> {
    const copy = this.#copies.get(id);
    const layer = copy && (await SnapshotLayer.below(copy.minor));
    if (layer === undefined && !isBlock && this.servingDeviceOf(id) !== undefined)
      this.#context.logger.warn(
        "pausing writes to copy a replicated volume; to avoid that, install dmsetup and reboot the node",
        { id },
      );
    return layer;
  }

  /** Updates the node's report, after the volume was mounted or unmounted. */
  refresh(id: string): void {
    if (this.hasCopy(id)) this.#reconciler?.enqueue(id);
  }

  /** Rejects with the reason if this node cannot store copies. */
  async prepare(): Promise<{ failureDomain: string }> {
    const { client, nodeName, failureDomain } = this.#context;
    await this.#context.programs();
    if (this.#reconciler !== undefined) return { failureDomain };
    // A node that has rejoined without its data must report its copies as missing.
    if ((await listReplicatedVolumesOn(client, nodeName)).length > 0) this.#ensureReconciler();
    else this.#stopIfIdle();
    return { failureDomain };
  }

  /** Creates a volume whose image is the first copy. */
  create(request: NewVolume): Promise<VolumeInfo> {
    const { store, nodeName } = this.#context;
    return this.#withVolume(request.id, async () => {
      const info = await store.create(request, "creating");
      await this.#addCopy(request.id, (copy) => createFirstCopy(copy, nodeName, 1));
      return { ...info, isCopy: true };
    });
  }

  async checkReplicable(id: string): Promise<number> {
    const { store } = this.#context;
    await this.prepare();
    await store.checkConversion(id);
    return (await store.get(id)).sizeBytes;
  }

  /** Makes an existing local volume the first copy, unless it is a copy already. */
  replicate({ id, epoch }: RequestOf<"replicate">): Promise<void> {
    const { store, client, nodeName, pods } = this.#context;
    return this.#withVolume(id, async () => {
      if (this.hasCopy(id)) return;
      if ((await pods.list(id)).length > 0) throw new Error("the volume is in use; restart its pods");
      // The request may have waited for the lock while the conversion was cancelled.
      if (!(await findReplicatedVolume(client, id))) throw new Error("the volume has no ReplicatedVolume");
      await this.#context.programs();
      await store.close(id);
      await store.convertToImage(id);
      await this.#addCopy(id, (copy) => createFirstCopy(copy, nodeName, epoch));
    });
  }

  async describeCopy(id: string): Promise<CopyTemplate> {
    return templateOf(await this.#context.store.get(id));
  }

  /** Takes no lock, so that it never delays the protocol. */
  async checksumCopy({ id, blocks }: RequestOf<"checksumCopy">): Promise<ResultOf<"checksumCopy">> {
    const { store, clock } = this.#context;
    const copy = this.#copies.get(id);
    if (copy === undefined || !isMirrored(copy.minor))
      throw new Error("the copy is not connected to its peer");
    const { readChecksums } = await import("../comparison/checksums.ts");
    return readChecksums(imageOf(await store.get(id)), blocks, clock);
  }

  /** Creates an empty second copy. An obsolete copy is replaced, because the primary's bitmap has since served another peer. */
  async createCopy({ id, placement, template }: RequestOf<"createCopy">): Promise<void> {
    const { store } = this.#context;
    const { owner, accessModes, imageBytes } = template;
    if (this.hasCopy(id) && (await isUnusedCopyOf(await store.get(id), template))) return;
    await this.remove(id);
    await this.#locks.runExclusive(id, async () => {
      if ((await store.inspect(id)) !== null)
        throw new Error(`a local volume with the id ${id} already exists`);
      await store.create(
        { id, owner, accessModes, placement, sizeBytes: imageBytes, isBlock: true },
        "creating",
      );
      await this.#addCopy(id, (copy) => createSecondCopy(copy, template));
    });
  }

  /** Turns the only current copy back into a local volume. */
  unreplicate({ id, dropPeer }: RequestOf<"unreplicate">): Promise<void> {
    const { store, nodeName } = this.#context;
    return this.#dropCopy(id, async (copy) => {
      if (dropPeer) await this.#ensureReconciler().release(id);
      const { known, hasPods } = await copy.observe();
      if (known?.current.join() !== nodeName)
        throw new Error("this node does not have the only current copy");
      if (hasPods) throw new Error(`volume ${id} is still in use by a pod`);
      await copy.detach();
      await disableWriteThrough(imageOf(await store.get(id)));
      const local = await store.update(id, async (volume) => {
        const { drbdMinor: _, ...record } = volume;
        return record;
      });
      await removeCopyFiles(local);
    });
  }

  /** Refuses to remove a copy that may be current, because the request may come from a former leader. */
  remove(id: string): Promise<void> {
    const { store, client, nodeName } = this.#context;
    return this.#dropCopy(id, async (copy) => {
      const status = (await findReplicatedVolume(client, id))?.status;
      if (
        status &&
        (status.current.includes(nodeName) || status.datastoreId !== (await readDatastoreId(client)))
      )
        throw new Error(`this node's copy of replicated volume ${id} is still needed`);
      if ((await copy.observe()).hasPods) throw new Error(`volume ${id} is still in use by a pod`);
      await copy.detach();
      await store.remove(id);
    });
  }

  /** Resolves once this node serves the volume. */
  async waitUntilServing(id: string): Promise<void> {
    if (!this.hasCopy(id)) await this.loadCopies();
    const reconciler = this.#ensureReconciler();
    const device = await waitUntil(() => this.servingDeviceOf(id), servingWait);
    // A device outlives the process that promoted it, which may not have made this setting.
    if (device) return requireStableWrites(`/sys/block/${basename(device)}`);
    const status = reconciler.statusOf(id);
    const reason = status
      ? (status.message ?? `it is in use on node "${status.primary}"`)
      : "it has no ReplicatedVolume";
    throw new Error(`replicated volume ${id} is not available on this node: ${reason}`);
  }

  setSectorSize({ id, sectorBytes }: RequestOf<"setSectorSize">): Promise<void> {
    return this.#withVolume(id, async () => {
      this.#copies.get(id)?.setSectorSize(sectorBytes);
      this.refresh(id);
    });
  }

  /** Expands a copy. Unlike a mount, which also finishes an expansion, this may leave a stale peer too small. */
  async grow({ id, sizeBytes }: RequestOf<"grow">): Promise<VolumeInfo> {
    const [{ store }, copy] = [this.#context, this.#copies.get(id)!];
    const info = await store.grow(id, sizeBytes).catch((error: unknown) => {
      if (!isServing(copy.minor)) copy.recordFailure(`failed to expand it: ${errorMessage(error)}`);
      throw error;
    });
    const hasGrownAlone = await this.#locks.runExclusive(id, () => copy.growAlone());
    return hasGrownAlone ? store.grow(id, sizeBytes) : info;
  }

  /** Adapts DRBD to an image that has grown. A connected secondary's image must grow first. */
  async growDevice(volume: Volume, imageBytes: number): Promise<boolean> {
    const copy = this.#copies.get(volume.id)!;
    // A copy that was the secondary during an expansion finds its device already grown.
    const hasGrown = (): boolean => deviceBytes(copy.minor) >= imageBytes;
    if (hasGrown()) return isServing(copy.minor);
    await allocateMetadata(volume);
    await withLoopDevices(volume, async (_data, metadata) => {
      await run("losetup", ["--set-capacity", metadata]);
    });
    await (await SnapshotLayer.below(copy.minor))?.reset();
    if (readDrbdStatus()?.devices.get(copy.minor)?.link !== "Connected") return false;
    if (isServing(copy.minor)) await (await copy.drbd()).resize();
    if (!isServing(copy.minor)) return false;
    if (await waitUntil(hasGrown, resizeWait)) return true;
    throw new Error("the volume's other copy has not been expanded");
  }

  async #withVolume<T>(id: string, work: () => Promise<T>): Promise<T> {
    if (!this.hasCopy(id)) await this.loadCopies();
    return this.#locks.runExclusive(id, work);
  }

  async #loadCopy(id: string): Promise<void> {
    const { store } = this.#context;
    const found = await store.get(id);
    if (found.drbdMinor === undefined || this.hasCopy(id)) return;
    if (!this.#minors.has(found.drbdMinor)) return this.#register(found, found.drbdMinor);
    // Another copy took the number while this one's disk was missing.
    await store.close(id);
    await this.#addCopy(id, async ({ volume, minor }) => ({ ...volume, drbdMinor: minor }));
  }

  async #addCopy(id: string, create: (copy: NewCopy) => Promise<Volume>): Promise<void> {
    const { store, logger } = this.#context;
    if (this.hasCopy(id)) return;
    let minor = 0;
    while (this.#minors.has(minor)) minor++;
    this.#minors.add(minor);
    try {
      const updated = await store.update(id, async (volume) => {
        if (minor >= maxCopies) throw new Error(`the node already has the maximum of ${maxCopies} copies`);
        return create({ volume, minor, logger, programs: () => this.#context.programs() });
      });
      this.#register(updated, minor);
      this.#ensureReconciler();
    } catch (error) {
      this.#minors.delete(minor);
      throw error;
    }
  }

  #register(volume: Volume, minor: number): void {
    this.#minors.add(minor);
    this.#copies.set(volume.id, new Copy(this.#context, volume, minor));
  }

  #dropCopy(id: string, drop: (copy: Copy) => Promise<void>): Promise<void> {
    return this.#withVolume(id, async () => {
      const copy = this.#copies.get(id);
      if (copy === undefined) return;
      await drop(copy);
      this.#copies.delete(id);
      this.#minors.delete(copy.minor);
      await restoreDiscardsOfFreeDevices();
    });
  }

  #stopIfIdle(): void {
    if (this.#minors.size > 0) return;
    this.#stopReconciler();
    this.#locks.runExclusive(setupLock, unloadDrbdIfUnused).catch(this.#warn("unload DRBD"));
  }

  #warn(action: string): (error: unknown) => void {
    return (error) => this.#context.logger.warn(`failed to ${action}`, { error: errorMessage(error) });
  }

  #stopReconciler(): void {
    this.#reconciler?.close();
    this.#reconciler = undefined;
  }

  #ensureReconciler(): CopyReconciler {
    return (this.#reconciler ??= new CopyReconciler({
      ...this.#context,
      copies: this.#copies,
      locks: this.#locks,
      onShared: () =>
        void retry(() => this.sharing(), { timeoutMs: Infinity, intervalMs: 1000, retryOn: isExhaustion })
          .then((sharing) => sharing.activate())
          .catch(this.#warn("share a volume")),
      onIdle: () => this.#stopIfIdle(),
    }));
  }
}

/** Of two copies with the same minor number, the one behind the running device must keep it. */
async function attachedFirst(copies: Volume[]): Promise<Volume[]> {
  if (new Set(copies.map(({ drbdMinor }) => drbdMinor)).size === copies.length) return copies;
  const devices = await Promise.all(copies.map((each) => loopDeviceOf(hostTools, each)));
  return [...copies.filter((_, at) => devices[at]), ...copies.filter((_, at) => !devices[at])];
}
