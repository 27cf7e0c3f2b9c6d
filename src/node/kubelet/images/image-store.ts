/** Accesses containerd's image records, blobs and unpacked layers, which CRI does not expose. */
import { randomUUID } from "node:crypto";
import { rm } from "node:fs/promises";
import { dirname } from "node:path";
import type { Descriptor } from "#kube/contracts/shared-images.ts";
import { methodOf } from "#lib/grpc/channel.ts";
import type { SnapshotMount } from "../cri/messages.ts";
import { containerdService, ignoreNotFound, inCriNamespace, RuntimeClient } from "../cri/runtime-client.ts";
import { containerdBlobs } from "../image-sharing/blob-store.ts";
import type { BlobStore } from "../image-sharing/blob-store.ts";
import { manifestsOf } from "../image-sharing/manifests.ts";
import type { Manifest } from "../image-sharing/manifests.ts";
import { ctr, removeBlob } from "./ctr.ts";

export interface ImageRecord {
  name: string;
  root: Descriptor;
  updatedAtMs: number;
}

/** The unpacked layers by chain ID. */
export type Layers = ReadonlyMap<string, { isFlushed: boolean }>;

export interface Snapshot {
  /** For a layer, its chain ID. */
  name: string;
  parent: string;
  isLayer: boolean;
  isFlushed: boolean;
  /** Whether the snapshot exists only while a layer is unpacked or verified. */
  isTemporary: boolean;
}

/** An incomplete blob, with sizes in bytes. For a pull, `ref` ends with the blob's digest. */
export interface Ingest {
  ref: string;
  offset: number;
  total: number;
}

type LeaseResource = { type: string; id: string };
type Labels = Record<string, string>;
type ServiceName = "Images" | "Content" | "Snapshots" | "Diff" | "Leases";

const flushedLabel = "trivet.dev/flushed";
const expiryLabel = "containerd.io/gc.expire";
/** Only manifests have this label. */
const configLabel = "containerd.io/gc.ref.content.config";
const temporaryPrefixes = { containerd: "extract-", trivet: "trivet-layer-" };
const callTimeoutMs = 120_000;
const unpackTimeoutMs = 30 * 60_000;

export class ImageStore implements Disposable {
  readonly socket: string;
  readonly runtime: RuntimeClient;

  constructor(socket: string) {
    this.socket = socket;
    this.runtime = new RuntimeClient(socket);
  }

  /** Includes the records that CRI names after image IDs. */
  async records(): Promise<ImageRecord[]> {
    type Image = {
      name: string;
      target: Record<keyof Descriptor, string>;
      updatedAt: { seconds: string; nanos: number };
    };
    const { images } = await this.#call<{ images: Image[] }>("Images", "List", {});
    return images.map(({ name, target, updatedAt }) => ({
      name,
      root: { ...target, size: Number(target.size) },
      updatedAtMs: Number(updatedAt.seconds) * 1000 + updatedAt.nanos / 1e6,
    }));
  }

  /** Yields the readable manifests of all images, each with the root that refers to it. */
  async *manifests(): AsyncGenerator<Manifest & { root: Descriptor }> {
    const blobs = await this.blobs();
    for (const { root } of await this.records())
      for (const manifest of await manifestsOf(root, (blob) => blobs.intactText(blob)))
        yield { ...manifest, root };
  }

  async blobs(): Promise<BlobStore> {
    return containerdBlobs(dirname(dirname((await this.runtime.imageFilesystem()).mountpoint)));
  }

  /** Returns whether any blob was corrupt. containerd never overwrites a blob, so an import alone would not fix it. */
  async dropCorruptBlobs(digests: Iterable<string>): Promise<boolean> {
    const blobs = await this.blobs();
    const corrupt = await blobs.findCorrupt(digests);
    for (const digest of corrupt) {
      await removeBlob(this.socket, digest);
      await rm(blobs.path(digest), { force: true });
    }
    return corrupt.length > 0;
  }

  /** Returns the digests in containerd's database, whether or not their files exist. */
  async recordedBlobs(): Promise<string[]> {
    return (await this.#list<{ digest: string }>("Content", {})).map(({ digest }) => digest);
  }

  async snapshots(): Promise<Snapshot[]> {
    type Info = { name: string; parent: string; kind: string; labels: Labels };
    const snapshotter = await this.runtime.snapshotter();
    return (await this.#list<Info>("Snapshots", { snapshotter })).map(({ name, parent, kind, labels }) => ({
      name,
      parent,
      isLayer: kind === "COMMITTED",
      isFlushed: flushedLabel in labels,
      isTemporary: Object.values(temporaryPrefixes).some((prefix) => name.startsWith(prefix)),
    }));
  }

  async layers(): Promise<Layers> {
    const layers = (await this.snapshots()).filter(({ isLayer }) => isLayer);
    return new Map(layers.map((layer) => [layer.name, layer]));
  }

  /** Unpacks an image's missing layers for the node's platform, without flushing them. */
  async unpack(root: Descriptor): Promise<void> {
    const snapshotter = await this.runtime.snapshotter();
    const args = ["snapshots", "unpack", "--snapshotter", snapshotter, root.digest];
    await ctr(this.socket, args, { timeoutMs: unpackTimeoutMs });
  }

  /** Protects a layer and its parents from garbage collection for as long as the image exists. */
  async setTopLayer(id: string, chainId: string): Promise<void> {
    const topLayerLabel = await this.#topLayerLabel();
    const current = await this.#call<{ info: { labels: Labels } }>("Content", "Info", { digest: id });
    if (current.info.labels[topLayerLabel] === chainId) return;
    const info = { digest: id, labels: { [topLayerLabel]: chainId } };
    await this.#call("Content", "Update", { info, updateMask: { paths: [`labels.${topLayerLabel}`] } });
  }

  /** Returns the leases of pulls, imports and verifications, whether running or interrupted. */
  async temporaryLeases(): Promise<string[]> {
    const { leases } = await this.#call<{ leases: { id: string; labels: Labels }[] }>("Leases", "List", {});
    return leases.filter(({ labels }) => expiryLabel in labels).map(({ id }) => id);
  }

  async createLease(id: string, lifetimeMs: number, resources: readonly LeaseResource[] = []): Promise<void> {
    const labels = { [expiryLabel]: new Date(Date.now() + lifetimeMs).toISOString() };
    await this.#call("Leases", "Create", { id, labels });
    for (const resource of resources) await this.#call("Leases", "AddResource", { id, resource });
  }

  /** With `sync`, waits until what only this lease held is deleted. */
  async removeLease(id: string, sync = false): Promise<void> {
    await ignoreNotFound(this.#call("Leases", "Delete", { id, sync }));
  }

  /** Returns the image manifest that a pull has added to its lease. */
  async leasedManifest(id: string): Promise<Descriptor | undefined> {
    type Blob = { info: { size: string; labels: Labels } };
    const { resources } = await this.#call<{ resources: LeaseResource[] }>("Leases", "ListResources", { id });
    for (const { id: digest } of resources.filter(({ type }) => type === "content")) {
      const { info } = await this.#call<Blob>("Content", "Info", { digest });
      if (configLabel in info.labels)
        return { mediaType: "application/json", digest, size: Number(info.size) };
    }
    return undefined;
  }

  async ingests(): Promise<Ingest[]> {
    type Status = Record<keyof Ingest, string>;
    const { statuses } = await this.#call<{ statuses: Status[] }>("Content", "ListStatuses", {});
    return statuses.map(({ ref, offset, total }) => ({ ref, offset: Number(offset), total: Number(total) }));
  }

  /**
   * Deletes a layer unless a lease or another snapshot holds it. This relies on garbage collection, because containerd
   * refuses to remove a snapshot directly once it has collected a child of that snapshot.
   */
  async releaseLayer({ name, parent }: Snapshot): Promise<void> {
    const topLayerLabel = await this.#topLayerLabel();
    for (const { digest, labels } of await this.#list<{ digest: string; labels: Labels }>("Content", {}))
      if (labels[topLayerLabel] === name) await ignoreNotFound(this.setTopLayer(digest, parent));
    await this.#call("Leases", "Delete", { id: await this.#createLayerLease(), sync: true });
  }

  /** The mark is a label, so it disappears with the layer. */
  async setFlushed(chainId: string, isFlushed: boolean): Promise<void> {
    const snapshotter = await this.runtime.snapshotter();
    const info = { name: chainId, labels: { [flushedLabel]: isFlushed ? "true" : "" } };
    const updateMask = { paths: [`labels.${flushedLabel}`] };
    await this.#call("Snapshots", "Update", { snapshotter, info, updateMask });
  }

  /** Provides the directories of a layer and its parents, the lowest first. */
  async withDirectories<T>(chainId: string, use: (directories: string[]) => Promise<T>): Promise<T> {
    if ((await this.runtime.snapshotter()) === "native")
      return this.#withSnapshot("View", chainId, async ({ source }) =>
        use([...(await this.#nativeParentDirectories(chainId)), source]),
      );
    return this.#withSnapshot("View", chainId, (mount) =>
      use(mountOption(mount, "lowerdir")?.split(":").reverse() ?? [mount.source]),
    );
  }

  /** Unpacks a layer on top of its parent into a temporary directory. `diffId` is the digest of the uncompressed layer. */
  withFreshCopy<T>(
    blob: Descriptor,
    parent: string,
    use: (directory: string, diffId: string) => Promise<T>,
  ): Promise<T> {
    return this.#withSnapshot("Prepare", parent, async (mount) => {
      const request = { diff: blob, mounts: [mount] };
      const { applied } = await this.#call<{ applied: Descriptor }>("Diff", "Apply", request);
      return use(mountOption(mount, "upperdir") ?? mount.source, applied.digest);
    });
  }

  [Symbol.dispose](): void {
    this.runtime.close();
  }

  /** On an image's configuration, this label names the top layer and so protects all layers from garbage collection. */
  async #topLayerLabel(): Promise<string> {
    return `containerd.io/gc.ref.snapshot.${await this.runtime.snapshotter()}`;
  }

  /** A view of a native layer reveals only that layer's directory. */
  async #nativeParentDirectories(chainId: string): Promise<string[]> {
    const parents = new Map((await this.snapshots()).map(({ name, parent }) => [name, parent]));
    const directories: string[] = [];
    for (let layer = parents.get(chainId); layer; layer = parents.get(layer))
      directories.unshift(await this.#withSnapshot("View", layer, ({ source }) => Promise.resolve(source)));
    return directories;
  }

  /** If this process is killed, containerd removes the snapshot when its lease expires. */
  async #withSnapshot<T>(
    method: "View" | "Prepare",
    parent: string,
    use: (mount: SnapshotMount) => Promise<T>,
  ): Promise<T> {
    const snapshotter = await this.runtime.snapshotter();
    const id = await this.#createLayerLease();
    try {
      const request = { snapshotter, key: id, parent };
      const { mounts } = await this.#call<{ mounts: SnapshotMount[] }>("Snapshots", method, request, id);
      return await use(mounts[0]!);
    } finally {
      // A copy's disk space is freed before the next copy is made.
      await this.#call("Leases", "Delete", { id, sync: method === "Prepare" });
    }
  }

  async #createLayerLease(): Promise<string> {
    const id = temporaryPrefixes.trivet + randomUUID();
    await this.createLease(id, 4 * unpackTimeoutMs);
    return id;
  }

  async #list<T>(service: ServiceName, request: object): Promise<T[]> {
    const options = { timeoutMs: callTimeoutMs, metadata: inCriNamespace() };
    const method = methodOf(containerdService(service), "List");
    const parts = await this.runtime.channel.collect<{ info: T[] }>(method, request, options);
    return parts.flatMap(({ info }) => info);
  }

  #call<T>(service: ServiceName, method: string, request: object, lease?: string): Promise<T> {
    const timeoutMs = service === "Diff" ? unpackTimeoutMs : callTimeoutMs;
    const options = { timeoutMs, metadata: inCriNamespace(lease) };
    return this.runtime.channel.call(methodOf(containerdService(service), method), request, options);
  }
}

function mountOption({ options }: SnapshotMount, name: string): string | undefined {
  return options.find((each) => each.startsWith(`${name}=`))?.slice(name.length + 1);
}
