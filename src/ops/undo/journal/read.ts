/**
 * Reads the undo journal, the node's log of object changes for `trivet undelete` and `trivet rollback`. The node may be
 * writing the files, so records count only once a "seen" marker follows them. Objects are parsed lazily.
 */
import { readFile } from "node:fs/promises";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Change, ChangeType, Point } from "../plan/timeline.ts";
import type { JournalRecord } from "./record.ts";
import { decodeRecords, decodeEncrypted, identityOf } from "./record.ts";
import { listSegments } from "./segments.ts";
import { parseObject } from "./event-filter.ts";

export interface Journal {
  /** The oldest and the newest state that can be reconstructed. */
  start: Point;
  end: Point;
  /** Sorted by revision. */
  changes: Change[];
  /** Ranges in which changes may be missing, because the node was down, or records are corrupt or undecryptable. */
  gaps: { from: Point; to: Point }[];
  sizeBytes: number;
}

/** Throws or rejects if the value cannot be decrypted. */
type Decrypt = (key: string, stored: Uint8Array) => Uint8Array | Promise<Uint8Array>;

/**
 * Returns undefined if there is no journal. Changes up to `afterRevision` are skipped. A change that cannot be
 * decrypted is reported as a gap.
 */
export async function readJournal(
  directory: string,
  afterRevision = 0,
  decrypt?: Decrypt,
): Promise<Journal | undefined> {
  let journal: Journal | undefined;
  for (const { path } of await listSegments(directory)) {
    // The node may just have removed its oldest file.
    const bytes = (await readFile(path).catch(ignoreErrorCodes("ENOENT"))) ?? Buffer.alloc(0);
    let batch: (JournalRecord | undefined)[] = [];
    let isSegmentStart = true;
    for (const { record } of decodeRecords(bytes)) {
      if (record?.type !== "seen") {
        const encrypted = record && record.revision > afterRevision && decodeEncrypted(record.json);
        batch.push(encrypted ? await decryptRecord(record, encrypted, decrypt) : record);
        continue;
      }
      const end = { revision: record.revision, timeMs: record.timeMs };
      journal ??= { start: end, end, changes: [], gaps: [], sizeBytes: 0 };
      const mayHaveGap = isSegmentStart || batch.some((each) => each === undefined || each.type === "gap");
      if (mayHaveGap && end.revision > journal.end.revision)
        journal.gaps.push({ from: journal.end, to: end });
      for (const each of batch)
        if (each !== undefined && each.revision > afterRevision) addChange(journal, each);
      journal.end = end;
      batch = [];
      isSegmentStart = false;
    }
    if (journal !== undefined) journal.sizeBytes += bytes.length;
  }
  return journal;
}

async function decryptRecord(
  record: JournalRecord,
  { key, stored }: { key: string; stored: Uint8Array },
  decrypt: Decrypt | undefined,
): Promise<JournalRecord | undefined> {
  try {
    return decrypt && { ...record, json: Buffer.from(await decrypt(key, stored)) };
  } catch {
    return undefined;
  }
}

function addChange(journal: Journal, { type, revision, timeMs, json }: JournalRecord): void {
  const identity = parseObject(identityOf(json) ?? json);
  if (identity === undefined) return;
  let parsed: KubeObject | undefined;
  const before = () => (type === "created" ? undefined : (parsed ??= parseObject(json)));
  journal.changes.push({ type: type as ChangeType, revision, timeMs, identity, before });
  // A new journal is backfilled from the datastore's history, so a change can be older than the first marker.
  if (timeMs < journal.start.timeMs) journal.start = { ...journal.start, timeMs };
}
