/**
 * Manages the segment files of the undo journal, the node's log of object changes for `trivet undelete` and `trivet
 * rollback`. A "seen" marker records the revision up to which the journal is complete. Each file starts with one, so
 * that older files can be deleted. Each append ends with one, so that a torn write can be detected. There is no fsync,
 * because changes lost in a power cut are still in the datastore's own history.
 */
import { appendFile, mkdir, readdir, readFile, rename, rm, stat, truncate } from "node:fs/promises";
import { basename, join } from "node:path";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import { freeBytes, fullDiskBytes } from "#lib/host/disk-space.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { memoryBytes } from "#lib/host/memory.ts";
import type { Point } from "../plan/timeline.ts";
import type { Contents, UndoReach } from "./contents.ts";
import { addLines, emptyContents, reachOf } from "./contents.ts";
import { decodeRecords, encodeMarker } from "./record.ts";
import type { Version, VersionType } from "./thinning.ts";
import { listVersions, selectVersions, thinSegment } from "./thinning.ts";

/** The limit for everything except deletions. */
const maxChangeBytes = 128 << 20;
/** Neither limit falls below this on a full disk. */
const minLimitBytes = 4 << 20;

/**
 * History expires one segment at a time. A segment covers this fraction of the retention time and of the size limit.
 */
const segmentFraction = 1 / 64;

interface Segment {
  path: string;
  number: number;
  openedMs: number;
}

type File = Segment & Contents;

export function journalDirectory(dataDir: string): string {
  return join(dataDir, "undo");
}

/** Returns the segments, oldest first. */
export async function listSegments(directory: string): Promise<Segment[]> {
  const names = (await readdir(directory).catch(ignoreErrorCodes("ENOENT"))) ?? [];
  return names
    .map((name) => /^(\d+)-(\d+)\.log$/.exec(name))
    .filter((match) => match !== null)
    .map((match) => ({
      path: join(directory, match[0]),
      number: Number(match[1]),
      openedMs: Number(match[2]),
    }))
    .toSorted((a, b) => a.number - b.number);
}

/** Yields the content of the segments, oldest first. It may repeat batches that the node moves in the meantime. */
export async function* readSegments(directory: string): AsyncGenerator<Buffer> {
  let queue = await listSegments(directory);
  for (let segment; (segment = queue.shift()) !== undefined;) {
    const { path, number } = segment;
    const bytes = await readFile(path).catch(ignoreErrorCodes("ENOENT"));
    if (bytes !== undefined) {
      yield bytes;
      continue;
    }
    // The segment has expired, or was merged into an earlier one.
    const others = (await listSegments(directory)).filter((each) => each.number !== number);
    queue = others.slice(
      Math.max(
        others.findLastIndex((each) => each.number < number),
        0,
      ),
    );
  }
}

/**
 * Deletions have a size limit of their own, so no number of changes displaces one. Calls must not overlap. After a failed
 * call, call `open` to reload the state from disk.
 */
export class Segments {
  readonly #directory: string;
  readonly #maxBytes: Record<VersionType, number>;
  /** The size of the versions that the last thinning has left. On a full disk, the next waits until they have grown. */
  readonly #leftBytes = { changed: 0, deleted: 0 };
  #files: File[] = [];
  #end: Point | undefined;

  constructor(directory: string, maxBytes?: number) {
    this.#directory = directory;
    // The undo commands read the whole journal into memory.
    const maxDeletionBytes = Math.min(Math.max(memoryBytes() / 8, maxChangeBytes), 2 * 2 ** 30);
    this.#maxBytes = { changed: maxBytes ?? maxChangeBytes, deleted: maxBytes ?? maxDeletionBytes };
  }

  /** Truncates the journal after its last marker, and returns that marker. */
  async open(): Promise<Point | undefined> {
    const segments = await listSegments(this.#directory);
    this.#end = undefined;
    while (this.#end === undefined && segments.length > 0) {
      this.#end = await truncateAfterLastMarker(segments.at(-1)!.path);
      if (this.#end === undefined) await rm(segments.pop()!.path);
    }
    const known = new Map(this.#files.map((file) => [file.path, file]));
    const files: File[] = [];
    for (const segment of segments) {
      const { path } = segment;
      let file = known.get(path);
      if (file?.sizeBytes !== (await stat(path)).size) {
        await rm(`${path}.new`, { force: true });
        file = { ...segment, ...addLines(emptyContents(), await readSegment(segment)) };
      }
      // A merge was interrupted before it removed this file.
      if (segment !== segments.at(-1) && isContainedIn(file, files.at(-1))) await rm(path);
      else files.push(file);
    }
    this.#files = files;
    return this.#end;
  }

  reach(): UndoReach | undefined {
    return reachOf(this.#files);
  }

  /** Reports whether the oldest segment has expired. Any append, even an empty one, would then remove it. */
  hasExpired(nowMs: number, retentionMs: number): boolean {
    const [oldest] = this.#files;
    return oldest !== undefined && nowMs - oldest.openedMs > retentionMs * (1 + segmentFraction);
  }

  /** `end` is the point up to which the journal is complete after this append. */
  async append(lines: readonly Buffer[], end: Point, nowMs: number, retentionMs: number): Promise<void> {
    let file = this.#files.at(-1);
    if (
      file === undefined ||
      file.sizeBytes >= this.#maxBytes.changed * segmentFraction ||
      nowMs - file.openedMs > retentionMs * segmentFraction
    ) {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      const number = (file?.number ?? 0) + 1;
      const path = join(this.#directory, `${number}-${Math.floor(nowMs)}.log`);
      this.#files.push((file = { path, number, openedMs: nowMs, ...emptyContents() }));
    }
    const head = file.sizeBytes === 0 ? [encodeMarker("seen", this.#end ?? end)] : [];
    const bytes = Buffer.concat([...head, ...lines, encodeMarker("seen", end)]);
    await appendFile(file.path, bytes, { mode: 0o600 });
    addLines(file, bytes);
    this.#end = end;
    await this.#removeOldestWhile(() => this.hasExpired(nowMs, retentionMs));
    await this.#enforceLimit("deleted", retentionMs);
    await this.#enforceLimit("changed", retentionMs);
  }

  async clear(): Promise<void> {
    this.#end = undefined;
    for (const { path } of this.#files.splice(0)) await rm(path, { force: true });
  }

  /** Like `clear`, but keeps the files in another directory. */
  async moveTo(directory: string): Promise<void> {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    this.#end = undefined;
    for (const { path } of this.#files.splice(0)) await rename(path, join(directory, basename(path)));
  }

  async #enforceLimit(type: VersionType, retentionMs: number): Promise<void> {
    const maxBytes = this.#maxBytes[type];
    const [usedBytes, versionBytes] = [this.#usedBytes(type), this.#versionBytes(type)];
    if (usedBytes <= Math.min(minLimitBytes, maxBytes)) return;
    // The datastore needs the last of the disk in order to delete.
    const availableBytes = usedBytes + freeBytes(this.#directory) - 2 * fullDiskBytes;
    const limitBytes = Math.min(Math.max(availableBytes / 2, minLimitBytes), maxBytes);
    if (usedBytes <= limitBytes) return;
    this.#leftBytes[type] = Math.min(this.#leftBytes[type], versionBytes);
    if (usedBytes <= maxBytes && versionBytes <= this.#leftBytes[type] + limitBytes / 8) return;
    await this.#thin(type, Math.min(usedBytes - (limitBytes * 3) / 4, versionBytes - limitBytes / 8));
    await this.#mergeSmallFiles(retentionMs);
    this.#leftBytes[type] = this.#versionBytes(type);
    // The rest cannot be thinned out, such as very many creations.
    await this.#removeOldestWhile(() => this.#usedBytes(type) > (maxBytes * 7) / 8);
  }

  #versionBytes(type: VersionType): number {
    return this.#files.reduce((sum, { versionBytes }) => sum + versionBytes[type], 0);
  }

  /** Creations, markers and thinned records count with the changes. */
  #usedBytes(type: VersionType): number {
    const deletedBytes = this.#versionBytes("deleted");
    if (type === "deleted") return deletedBytes;
    return this.#files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) - deletedBytes;
  }

  async #thin(type: VersionType, excessBytes: number): Promise<void> {
    const versions: (Version & { file: File })[] = [];
    for (const file of this.#files.filter(({ versionBytes }) => versionBytes[type] > 0))
      for (const version of listVersions(await readSegment(file), type)) versions.push({ ...version, file });
    for (const [file, selected] of Map.groupBy(selectVersions(versions, excessBytes), (each) => each.file))
      await rewrite(file, thinSegment(await readSegment(file), selected));
  }

  /** A merged file spans no more time than any other, so nothing in it expires early. The last file stays as it is. */
  async #mergeSmallFiles(retentionMs: number): Promise<void> {
    const files = this.#files;
    for (let first = 0; first < files.length; first++) {
      const target = files[first]!;
      let { sizeBytes } = target;
      let end = first + 1;
      for (; end < files.length - 1; end++) {
        sizeBytes += files[end]!.sizeBytes;
        const fits =
          sizeBytes <= this.#maxBytes.changed * segmentFraction &&
          files[end + 1]!.openedMs - target.openedMs <= retentionMs * segmentFraction;
        // A missing file must remain visible as a gap.
        if (!fits || files[end]!.start?.revision !== files[end - 1]!.end?.revision) break;
      }
      if (end === first + 1) continue;
      const parts = await Array.fromAsync(files.slice(first, end), readSegment);
      await rewrite(target, thinSegment(Buffer.concat(parts), []));
      for (const { path } of files.splice(first + 1, end - first - 1)) await rm(path);
    }
  }

  async #removeOldestWhile(condition: () => boolean): Promise<void> {
    while (this.#files.length > 1 && condition()) await rm(this.#files.shift()!.path, { force: true });
  }
}

async function readSegment({ path }: Segment): Promise<Buffer> {
  const bytes = await readFile(path);
  collectAfterLargeValue(bytes.length);
  return bytes;
}

async function rewrite(file: File, bytes: Buffer): Promise<void> {
  await writeFileAtomic(file.path, bytes);
  Object.assign(file, addLines(emptyContents(), bytes));
}

function isContainedIn({ start, end }: Contents, other: Contents | undefined): boolean {
  const last = other?.end?.revision ?? 0;
  return start !== undefined && start.revision < last && end!.revision <= last;
}

async function truncateAfterLastMarker(path: string): Promise<Point | undefined> {
  let last: Point | undefined;
  let sizeBytes = 0;
  for (const { record, end } of decodeRecords(await readFile(path))) {
    if (record?.type !== "seen") continue;
    last = { revision: record.revision, timeMs: record.timeMs };
    sizeBytes = end;
  }
  await truncate(path, sizeBytes);
  return last;
}
