/**
 * Sends and receives the data of this node's volumes. The node never sees the backup's destination, credentials or
 * passphrase.
 */
import { randomUUID } from "node:crypto";
import type { Socket } from "node:net";
import { errorMessage } from "#lib/base/errors.ts";
import { isOpen } from "#storage/local/node/store.ts";
import type { VolumeStore } from "#storage/local/node/store.ts";
import type { Volume } from "#storage/local/node/volume-records.ts";
import type { VolumeInfo } from "#storage/local/plan/calls.ts";
import { parsePlacement } from "#storage/local/plan/placement.ts";
import { readDisk, readTree, writeVolume } from "./archives.ts";
import { Channel, requestSchema } from "./channel.ts";
import type { ExportRequest, ExportResult, ImportRequest } from "./channel.ts";
import { SharedSnapshots } from "./shared-snapshots.ts";

const heartbeatIntervalMs = 10_000;

export class TransferServer {
  readonly #store: VolumeStore;
  readonly #snapshots = new SharedSnapshots<{ path: string; isPointInTime: boolean }>();

  constructor(store: VolumeStore) {
    this.#store = store;
  }

  /** Handles one request, and sends its result or error to the client. Rejects only if the connection fails. */
  async serve(socket: Socket): Promise<void> {
    const channel = new Channel(socket, "the client");
    const heartbeats = setInterval(
      () => void channel.send("heartbeat").catch(() => socket.destroy()),
      heartbeatIntervalMs,
    );
    try {
      const request = await channel.receiveMessage(requestSchema);
      await channel.sendMessage(
        await (request.type === "export" ? this.#export(channel, request) : this.#import(channel, request)),
      );
    } catch (error) {
      await channel.send("error", Buffer.from(errorMessage(error).slice(0, 1000)));
    } finally {
      clearInterval(heartbeats);
    }
    await channel.drain();
    socket.destroy();
  }

  async #export(channel: Channel, { id, backup }: ExportRequest): Promise<ExportResult> {
    const volume = (await this.#store.list()).find((each) => each.id === id);
    if (volume === undefined) throw new Error(`volume ${id} is missing or unreadable: see "trivet volumes"`);
    // A snapshot would take the volume out of the trash.
    if (volume.expiresInMs !== undefined) throw new Error(`volume ${id} was deleted during the backup`);
    const isDirectory = volume.enforcement === "quota" || volume.enforcement === "none";
    return isDirectory
      ? this.#exportDirectory(channel, volume)
      : this.#exportSnapshot(channel, volume, backup);
  }

  /** Reads the live directory. Its snapshot would be a file-by-file copy, which needs space and is no more consistent. */
  async #exportDirectory(channel: Channel, volume: Volume & VolumeInfo): Promise<ExportResult> {
    let wasInUse = await isOpen(volume);
    await channel.sendData(readTree(volume.location, () => (wasInUse = true)));
    if ((await this.#store.inspect(volume.id)) === null)
      throw new Error(`volume ${volume.id} was deleted during the backup`);
    return { isPointInTime: !wasInUse && !(await isOpen(volume)) };
  }

  #exportSnapshot(channel: Channel, volume: Volume, backup: string): Promise<ExportResult> {
    const { id, isBlock, owner } = volume;
    return this.#snapshots.read(
      `${backup}/${id}`,
      async (lend) => {
        const draft = { id: `snap-${randomUUID()}`, owner, source: id };
        const isAtomic = await this.#store.hasAtomicSnapshots(volume);
        const wasOpen = await isOpen(volume);
        await this.#store.snapshot(draft, "creating").catch((cause: unknown) => {
          throw new Error(`failed to take a snapshot: ${errorMessage(cause)}`, { cause });
        });
        await this.#store.finishDraft(draft.id, "remove", async (path) =>
          lend({ path, isPointInTime: isAtomic || !(wasOpen || (await isOpen(volume))) }),
        );
      },
      async ({ path, isPointInTime }) => {
        await channel.sendData(isBlock ? readDisk(path) : readTree(path));
        return { isPointInTime };
      },
    );
  }

  async #import(
    channel: Channel,
    { id, owner, accessModes, parameters, sizeBytes, isBlock }: ImportRequest,
  ): Promise<VolumeInfo> {
    const placement = parsePlacement(parameters);
    if (typeof placement === "string") throw new Error(placement);
    const info = await this.#store.create(
      { id, owner, accessModes, placement, sizeBytes, isBlock },
      "creating",
    );
    await this.#store.finishDraft(id, "keep", (path) => writeVolume(path, info, channel.receiveData()));
    return info;
  }
}
