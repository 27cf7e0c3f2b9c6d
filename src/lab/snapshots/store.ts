/**
 * Saves and restores the disks of a lab's hosts. It knows nothing about processes. The caller holds the lab's snapshot
 * lock. Below the lab's directory:
 *
 *     snapshots/saved/NAME/    snapshot.json, disks.tar, and images/ with the disk images
 *     snapshots/parts/ID.tar   the parts (see parts.ts) of all snapshots
 *     snapshots/origins.json   which archive each part of the lab was extracted from
 *     snapshots/tmp/           unfinished work and deleted files
 *
 * Files enter `saved` and `parts` by a rename after a flush, and never change there. Each operation has its own
 * directory in `tmp`, because the tar of a killed command may still be writing.
 */
import { existsSync, globSync, lstatSync, readdirSync, readFileSync, statfsSync } from "node:fs";
import { mkdir, mkdtemp, rename, rm, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import * as v from "valibot";
import { formatMebibytes } from "#lib/async/progress.ts";
import { parseJson, tryParseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";
import { flushPath } from "#lib/host/flush.ts";
import { isMountedDirectory } from "#lib/host/host-mounts.ts";
import {
  copyImage,
  copySparseFile,
  createArchive,
  extractArchive,
  flushFileSystem,
  removeFiles,
} from "./archives.ts";
import { findParts, pathsOf } from "./parts.ts";

const ids = v.record(v.string(), v.string());

const manifestSchema = v.object({
  created: v.string(),
  /** The ID of each part, by its key. The ID is the fingerprint that the part had when it was first saved. */
  parts: ids,
  /** The paths of the disk images. */
  images: v.array(v.string()),
  /** What the caller needs to start the hosts again. */
  lab: v.unknown(),
});
type Manifest = v.InferOutput<typeof manifestSchema>;

export interface SnapshotInfo {
  name: string;
  created: string;
  /** Includes the parts that other snapshots share. */
  sizeBytes: number;
}

/** The entries of the lab's directory that a snapshot replaces. */
const roots = ["hosts", "disks"];
const imagePatterns = ["disks/*.img", "hosts/*/var/lib/*/storage/*/image"];
/** A node allocates this file again. */
const reservePattern = "hosts/*/var/lib/trivet/agent/disk-reserve";
/** The lab keeps running while a restore is prepared, so it must not run out of space. */
const spareBytes = 64 * 1024 * 1024;

export class SnapshotStore {
  readonly #labDir: string;

  constructor(labDir: string) {
    this.#labDir = labDir;
  }

  /** Returns the oldest snapshot first. */
  list(): SnapshotInfo[] {
    const infos = this.names().map((name) => {
      const manifest = this.#manifest(name);
      return { name, created: manifest.created, sizeBytes: this.#sizeOf(name, manifest, manifest.parts) };
    });
    return infos.sort((one, other) => one.created.localeCompare(other.created));
  }

  names(): string[] {
    return namesIn(this.#path("saved"));
  }

  /** Returns the value that was passed to `save`. */
  labOf(name: string): unknown {
    return this.#manifest(name).lab;
  }

  /** Nothing may write to the disks meanwhile. */
  async save(name: string, lab: unknown): Promise<void> {
    await this.#withWorkDirectory(async (work) => {
      const mounts = this.#glob("hosts/*/var/lib").filter((path) => isMountedDirectory(this.#live(path)));
      // The content of a mounted disk is saved with its image.
      const isSaved = (path: string) => !mounts.some((mount) => path.startsWith(`${mount}/`));
      const parts = Object.fromEntries(
        [...(await this.#liveParts())].filter(([key]) => pathsOf(key).every(isSaved)),
      );
      const images = this.#glob(imagePatterns).filter(
        (path) => isSaved(path) && lstatSync(this.#live(path)).isFile(),
      );
      const snapshot = join(work, "snapshot");
      await mkdir(snapshot);
      const excluded = [
        ...mounts,
        ...Object.keys(parts).flatMap(pathsOf),
        ...images,
        ...this.#glob(reservePattern),
      ];
      await createArchive(join(snapshot, "disks.tar"), this.#labDir, this.#glob(roots), excluded);
      for (const path of images) await copyImage(this.#live(path), join(snapshot, "images", path));
      const newParts = Object.entries(parts).filter(([, id]) => !existsSync(this.#partFile(id)));
      for (const [key, id] of newParts) await createArchive(join(work, id), this.#labDir, pathsOf(key));
      const manifest: Manifest = { created: new Date().toISOString(), parts, images, lab };
      await writeFile(join(snapshot, "snapshot.json"), JSON.stringify(manifest));

      await flushFileSystem(work);
      for (const [, id] of newParts) await rename(join(work, id), this.#partFile(id));
      await flushPath(this.#path("parts"));
      await rename(snapshot, this.#path("saved", name));
      await flushPath(this.#path("saved"));
    });
  }

  /**
   * Prepares a copy of the snapshot while the lab may still be running, and then calls `switchOver`. That must stop all
   * use of the disks, and call `replace`. Until then, a failure changes nothing. If `replace` does not finish, the
   * disks are unusable until another restore does; that works whatever is left of them.
   */
  async restore(name: string, switchOver: (replace: () => Promise<void>) => Promise<void>): Promise<void> {
    const manifest = this.#manifest(name);
    await this.#withWorkDirectory(async (work) => {
      const staging = join(work, "new");
      await mkdir(staging);
      const live = await this.#liveParts();
      const [kept, changed] = partition(manifest.parts, (key, id) => live.get(key) === id);
      this.#requireSpace(this.#sizeOf(name, manifest, changed));
      await extractArchive(this.#path("saved", name, "disks.tar"), staging);
      for (const path of manifest.images)
        await copySparseFile(this.#path("saved", name, "images", path), join(staging, path));
      for (const id of Object.values(changed)) await extractArchive(this.#partFile(id), staging);
      await switchOver(async () => {
        const movedCount = await this.#moveParts(kept, staging);
        await this.#exchange(staging, join(work, "old"));
        if (movedCount < Object.keys(manifest.parts).length) await this.#recordOrigins(manifest.parts);
      });
    });
  }

  async delete(name: string): Promise<void> {
    await this.#withWorkDirectory(async (work) => {
      await rename(this.#path("saved", name), join(work, name));
      await flushPath(this.#path("saved"));
    });
  }

  /** Extracts a part instead if the lab has changed it since it was chosen. Returns how many parts were moved. */
  async #moveParts(parts: Manifest["parts"], staging: string): Promise<number> {
    const live = await this.#liveParts();
    const [kept, changed] = partition(parts, (key, id) => live.get(key) === id);
    for (const path of Object.keys(kept).flatMap(pathsOf))
      await rename(this.#live(path), join(staging, path));
    for (const id of Object.values(changed)) await extractArchive(this.#partFile(id), staging);
    return Object.keys(kept).length;
  }

  async #exchange(staging: string, old: string): Promise<void> {
    await mkdir(old);
    for (const root of roots) {
      if (existsSync(this.#live(root))) await rename(this.#live(root), join(old, root));
      if (existsSync(join(staging, root))) await rename(join(staging, root), this.#live(root));
    }
    // The nodes need the space to preallocate their volumes again, and deleted files need no flush.
    await removeFiles(old);
    await flushFileSystem(this.#labDir);
  }

  /** Call this only after a flush, because a power cut can lose a file's content and keep its fingerprint. */
  async #recordOrigins(parts: Manifest["parts"]): Promise<void> {
    const origins = [...(await findParts(this.#labDir))].map(([key, fingerprint]) => [
      fingerprint,
      parts[key],
    ]);
    await writeFileAtomic(this.#path("origins.json"), JSON.stringify(Object.fromEntries(origins)));
  }

  /** Returns the ID of each of the lab's parts, by key. */
  async #liveParts(): Promise<Map<string, string>> {
    // Without this file, a restore only copies more.
    const origins = tryParseJson(ids, readIfExists(this.#path("origins.json")) ?? "") ?? {};
    const parts = [...(await findParts(this.#labDir))];
    return new Map(parts.map(([key, fingerprint]) => [key, origins[fingerprint] ?? fingerprint]));
  }

  async #withWorkDirectory(work: (directory: string) => Promise<void>): Promise<void> {
    await this.#sweep();
    for (const name of ["saved", "parts", "tmp"])
      await mkdir(this.#path(name), { recursive: true, mode: 0o700 });
    try {
      await work(await mkdtemp(this.#path("tmp", "work-")));
    } finally {
      await this.#sweep();
    }
  }

  /** Removes unfinished work, and the parts that no snapshot uses. */
  async #sweep(): Promise<void> {
    // A directory that is still being written is left for the next sweep.
    for (const name of namesIn(this.#path("tmp"))) await removeFiles(this.#path("tmp", name)).catch(() => {});
    const manifests = this.names().map((name) =>
      tryParseJson(manifestSchema, readIfExists(this.#manifestFile(name)) ?? ""),
    );
    if (manifests.includes(undefined)) return;
    const used = new Set(manifests.flatMap((manifest) => Object.values(manifest!.parts)));
    for (const file of namesIn(this.#path("parts")))
      if (!used.has(basename(file, ".tar"))) await rm(this.#path("parts", file));
  }

  #requireSpace(bytes: number): void {
    const { bavail, bsize } = statfsSync(this.#labDir);
    const missingBytes = bytes + spareBytes - bavail * bsize;
    if (missingBytes > 0)
      throw new Error(`the disk of ${this.#labDir} is too full: free ${formatMebibytes(missingBytes)}`);
  }

  #sizeOf(name: string, { images }: Manifest, parts: Manifest["parts"]): number {
    const files = [
      this.#path("saved", name, "disks.tar"),
      ...images.map((path) => this.#path("saved", name, "images", path)),
      ...Object.values(parts).map((id) => this.#partFile(id)),
    ];
    return files.reduce((sum, file) => sum + lstatSync(file).blocks * 512, 0);
  }

  #manifest(name: string): Manifest {
    const file = this.#manifestFile(name);
    return parseJson(manifestSchema, readFileSync(file, "utf8"), file);
  }

  #manifestFile(name: string): string {
    return this.#path("saved", name, "snapshot.json");
  }

  #partFile(id: string): string {
    return this.#path("parts", `${id}.tar`);
  }

  #path(...names: string[]): string {
    return join(this.#labDir, "snapshots", ...names);
  }

  #live(path: string): string {
    return join(this.#labDir, path);
  }

  #glob(patterns: string | string[]): string[] {
    return globSync(patterns, { cwd: this.#labDir });
  }
}

function namesIn(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}

function partition(
  parts: Manifest["parts"],
  isFirst: (key: string, id: string) => boolean,
): [Manifest["parts"], Manifest["parts"]] {
  const select = (wanted: boolean) =>
    Object.fromEntries(Object.entries(parts).filter(([key, id]) => isFirst(key, id) === wanted));
  return [select(true), select(false)];
}
