/**
 * Lists, unmounts and deletes a node's local volumes when its Trivet data is removed from the host, as by `trivet
 * reset`.
 */
import type { Logger } from "#lib/base/ports.ts";
import { canonicalPath } from "#lib/host/paths.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { isMountedDirectory } from "#lib/host/host-mounts.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { formatVolumeSize } from "../plan/placement.ts";
import { thaw } from "./disks.ts";
import { hostTools } from "./tools.ts";
import { VolumeRecords } from "./volume-records.ts";
import type { Volume } from "./volume-records.ts";
import { VolumeStore } from "./store.ts";

/** Returns one line per volume and snapshot, with its owner and the effect that removing the node has on it. */
export async function describeVolumeRemoval(
  dataDir: string,
  effect: "is deleted" | "is kept",
): Promise<string[]> {
  const store = storeOf(dataDir);
  await store.trash.load();
  const volumeLines = (await store.list()).map((volume) => {
    const description = `${volume.isSnapshot ? "snapshot" : "volume of PVC"} ${volume.owner} (${formatVolumeSize(volume.sizeBytes)})`;
    if (store.trash.has(volume.id)) return `trashed ${description} ${effect}`;
    return `${description} ${isInDataDir(dataDir, volume) ? effect : `stays in ${volume.volumeGroup ? volume.location : volume.directory}`}`;
  });
  const records = new VolumeRecords(nodePaths(dataDir).storage);
  const missingDiskLines = (await records.absent()).map(
    (path) => `${path} stays on its disk, which is not mounted`,
  );
  const unreadableLines = (await records.scan()).unreadable.map(
    ({ directory, error }) => `${directory} holds a volume or snapshot of unknown owner: ${error.message}`,
  );
  return [...volumeLines, ...missingDiskLines, ...unreadableLines];
}

/** Thaws the volumes of a node that stopped during a snapshot. */
export async function thawVolumes(dataDir: string): Promise<void> {
  for (const volume of await storeOf(dataDir).list()) await thaw(hostTools, volume);
}

/** Unmounts and detaches all volumes. The node and its pods must have stopped. */
export async function closeVolumes(dataDir: string): Promise<void> {
  await storeOf(dataDir).closeAll(() => false);
}

/**
 * Deletes the volumes in the data directory or in the trash, with their quotas. Other volumes are left for the
 * administrator to remove.
 */
export async function deleteVolumes(dataDir: string): Promise<void> {
  const store = storeOf(dataDir);
  await store.trash.load();
  await store.closeAll(
    (volume) => volume.state !== "ready" || store.trash.has(volume.id) || isInDataDir(dataDir, volume),
  );
}

/** Removing the node deletes only these volumes. */
export function isInDataDir(dataDir: string, { directory, volumeGroup }: Volume): boolean {
  const { storage } = nodePaths(dataDir);
  return (
    volumeGroup === undefined &&
    directory.startsWith(`${canonicalPath(storage)}/`) &&
    !isMountedDirectory(storage)
  );
}

/** Opens the volumes of a node that is not running. */
export function storeOf(dataDir: string): VolumeStore {
  const logger: Logger = { debug() {}, info() {}, warn() {}, error() {} };
  return new VolumeStore({ directory: nodePaths(dataDir).storage, clock: systemClock, logger });
}
