/** The backend for volumes that are directories on the node's file system, optionally limited by a project quota. */
import { chmod, mkdir } from "node:fs/promises";
import { join } from "node:path";
import { flushPath } from "#lib/host/flush.ts";
import { removeTree } from "#lib/host/remove-tree.ts";
import type { VolumeBackend } from "./backend.ts";
import type { Volume } from "./volume-records.ts";
import type { Tools } from "./tools.ts";

/** Project quota operations. `directory` selects the file system. */
export interface Quotas {
  areEnforced(directory: string): boolean;
  /** A project id is free if it has neither files nor a limit. */
  read(directory: string, project: number): { usedBytes: number; isFree: boolean };
  /** A size of 0 removes the limit. */
  limit(directory: string, project: number, sizeBytes: number): void;
  /** Assigns the directory, and everything later created in it, to the project. */
  assign(directory: string, project: number): void;
}

/**
 * Pods may change the source during the copy. Unlike cp, GNU tar descends by file descriptors, so it does not follow a
 * symlink that is swapped in. It also fails if a file changes while it is read.
 */
const copyTree = `set -o pipefail
tar --create --directory="$1" --one-file-system --sparse --xattrs --acls --numeric-owner --format=pax . |
  tar --extract --directory="$2" --same-permissions --same-owner --xattrs --xattrs-include='*' --acls --numeric-owner`;
/** du exits with 1 if a pod deletes a file meanwhile, so the script fails only if du prints no total. */
const measureTree = `du --summarize --one-file-system "$@" | grep .`;
/** A file that vanishes meanwhile changes the checksum too. */
const stampTree = `find "$1" -xdev -printf '%i %s %C@\\n' | sha256sum`;

export function createDirectoryBackend(tools: Tools, loadQuotas: () => Promise<Quotas>): VolumeBackend {
  async function limit({ directory, projectId }: Volume, sizeBytes: number): Promise<void> {
    if (projectId !== undefined) (await loadQuotas()).limit(directory, projectId, sizeBytes);
  }

  async function usedBytes({ directory, projectId }: Volume): Promise<number> {
    return projectId === undefined ? 0 : (await loadQuotas()).read(directory, projectId).usedBytes;
  }

  return {
    location: dataPathOf,
    usedBytes,

    async snapshotBytes(volume) {
      if (volume.projectId !== undefined) return usedBytes(volume);
      return measureDirectory(tools, volume, "--block-size=1");
    },

    changeStamp: (volume) => tools.run(["sh", "-c", stampTree, "find", dataPathOf(volume)], { isLong: true }),

    async create(volume, source) {
      const data = dataPathOf(volume);
      await mkdir(data);
      await chmod(data, 0o777);
      if (volume.projectId !== undefined) (await loadQuotas()).assign(data, volume.projectId);
      await limit(volume, volume.sizeBytes);
      if (source !== undefined) return copyDirectory(tools, volume, dataPathOf(source), data);
      for (const path of [data, volume.directory]) await flushPath(path);
    },

    async grow(volume) {
      await limit(volume, volume.sizeBytes);
      return true;
    },

    open: (volume) => Promise.resolve(dataPathOf(volume)),
    close: () => Promise.resolve(),
    recover: () => Promise.resolve(),

    async remove(volume) {
      // Taking the lock waits for a copy that is still running from before Trivet restarted.
      await tools.run(["true"], { lock: volume.directory, isLong: true });
      await removeTree(dataPathOf(volume));
      if (volume.projectId !== undefined && (await loadQuotas()).areEnforced(volume.directory))
        await limit(volume, 0);
    },
  };
}

export async function measureDirectory(
  tools: Tools,
  volume: Volume,
  unit: "--block-size=1" | "--inodes",
): Promise<number> {
  return parseInt(
    await tools.run(["sh", "-c", measureTree, "du", unit, dataPathOf(volume)], { isLong: true }),
  );
}

/** Copies the files durably, with their metadata, under the lock of `volume`. */
export async function copyDirectory(tools: Tools, volume: Volume, from: string, to: string): Promise<void> {
  const options = { lock: volume.directory, isLong: true };
  await tools.run(["bash", "-c", copyTree, "copy", from, to], options);
  await tools.run(["sync", "--file-system", to], options);
}

function dataPathOf({ directory }: Volume): string {
  return join(directory, "data");
}
