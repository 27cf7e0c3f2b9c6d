/**
 * Reads the undo journal, the node's log of object changes for `trivet undelete` and `trivet rollback`. The node may be
 * writing the files, so records count only once a "seen" marker follows them. Objects are parsed lazily.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Change, ChangeType, Point } from "../plan/timeline.ts";
import { thinnedChange } from "../plan/timeline.ts";
import type { JournalRecord } from "./record.ts";
import { decodeRecords, decodeEncrypted, identityOf, parseObject } from "./record.ts";
import { readSegments } from "./segments.ts";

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
  for await (const bytes of readSegments(directory)) {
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
      // A batch appears twice while the node merges its file into the previous one.
      const known = journal.changes.at(-1)?.revision ?? afterRevision;
      for (const each of batch) if (each !== undefined && each.revision > known) addChange(journal, each);
      if (end.revision >= journal.end.revision) journal.end = end;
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

function addChange(journal: Journal, { type, isThinned, revision, timeMs, json }: JournalRecord): void {
  const identity = parseObject(isThinned ? json : (identityOf(json) ?? json));
  if (identity === undefined) return;
  let parsed: KubeObject | undefined;
  const before = () => (type === "created" ? undefined : (parsed ??= parseObject(json)));
  const change = { type: type as ChangeType, revision, timeMs, identity, before };
  journal.changes.push(isThinned ? thinnedChange(change) : change);
  // A new journal is backfilled from the datastore's history, so a change can be older than the first marker.
  if (timeMs < journal.start.timeMs) journal.start = { ...journal.start, timeMs };
}
