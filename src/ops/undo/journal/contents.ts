/** Summarizes the segment files of the undo journal, so that its size and reach are known without reading it again. */
import { titleOf } from "../plan/identity.ts";
import type { Point } from "../plan/timeline.ts";
import { decodeRecords, parseObject } from "./record.ts";
import type { VersionType } from "./thinning.ts";

export interface Contents {
  sizeBytes: number;
  /** The size of the records that still have their object. */
  versionBytes: Record<VersionType, number>;
  /** The first and the last marker. */
  start?: Point;
  end?: Point;
  /** The latest thinned record of each type. */
  thinned: Partial<Record<VersionType, { timeMs: number; object: string }>>;
  /** The time of the latest gap. */
  gapMs?: number;
}

/** How far back undo works on this node. The times are in RFC 3339, and the field names are a released interface. */
export interface UndoReach {
  since: string;
  /** Some earlier versions that changes replaced are missing. `object` lost the latest of them. */
  thinnedChanges?: { until: string; object: string };
  /** The same for the versions that deletions removed. */
  thinnedDeletions?: { until: string; object: string };
  /** The node may have missed changes before this time. */
  gapUntil?: string;
}

export function emptyContents(): Contents {
  return { sizeBytes: 0, versionBytes: { changed: 0, deleted: 0 }, thinned: {} };
}

/** Adds the lines that follow those that `contents` describes. */
export function addLines(contents: Contents, lines: Buffer): Contents {
  contents.sizeBytes += lines.length;
  for (const { record, line } of decodeRecords(lines)) {
    if (record === undefined || record.type === "created") continue;
    const { type, revision, timeMs } = record;
    if (type === "seen") {
      contents.end = { revision, timeMs };
      contents.start ??= contents.end;
    } else if (type === "gap") contents.gapMs = timeMs;
    else if (record.isThinned) contents.thinned[type] = { timeMs, object: nameIn(record.json) };
    else contents.versionBytes[type] += line.length;
  }
  return contents;
}

/** `segments` are oldest first. Returns undefined if there is no journal. */
export function reachOf(segments: readonly Contents[]): UndoReach | undefined {
  const start = segments.find((each) => each.start)?.start;
  if (start === undefined) return undefined;
  const iso = (timeMs: number): string => new Date(timeMs).toISOString();
  const [thinnedChanges, thinnedDeletions] = (["changed", "deleted"] as const).map((type) => {
    const latest = segments.findLast(({ thinned }) => thinned[type])?.thinned[type];
    return latest && { until: iso(latest.timeMs), object: latest.object };
  });
  const gapMs = segments.findLast((each) => each.gapMs !== undefined)?.gapMs;
  return {
    since: iso(start.timeMs),
    ...(thinnedChanges && { thinnedChanges }),
    ...(thinnedDeletions && { thinnedDeletions }),
    ...(gapMs !== undefined && { gapUntil: iso(gapMs) }),
  };
}

function nameIn(json: Buffer): string {
  const object = parseObject(json) ?? { metadata: {} };
  const { namespace } = object.metadata;
  return namespace === undefined ? titleOf(object) : `${titleOf(object)} in ${namespace}`;
}
