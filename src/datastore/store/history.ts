/**
 * Reads the datastore's `history` table, which has every retained version of every key: ranges at any revision, and the
 * events that watches catch up from. Every result is verified, so it is correct or a FatalError of the kind "corrupt".
 */

import type { KeyValue, RangeRequest, WatchEvent, WatchRequest } from "#lib/backend/backend.ts";
import { corruptError } from "./corruption.ts";
import type { KeyIndex } from "./key-index.ts";
import { corruptRowError } from "./row-checksum.ts";
import type { HistoryRow, RowHead, Statements } from "./tables.ts";
import { endOfKeys, firstRowSince } from "./tables.ts";

interface HistoryOptions {
  statements: Statements;
  index: KeyIndex;
  /** Returns the row with its value loaded, or throws if it does not match its checksum. */
  verify: (row: HistoryRow) => HistoryRow;
  compactRevision: () => number;
}

/** The maximum number of revisions that one step scans. */
const maxStepRevisions = 10_000;
/** A step ends after the revision at which the values that it has read reach this size. */
const maxStepBytes = 1 << 20;
const maxCachedKeys = 20_000;
const emptyBytes = new Uint8Array(0);

export class History {
  readonly #options: HistoryOptions;
  /** The keys and revisions of recently verified rows by ID, so that watches of other ranges can skip those rows. */
  readonly #verifiedRows = new Map<number, Pick<HistoryRow, "key" | "revision">>();

  constructor(options: HistoryOptions) {
    this.#options = options;
  }

  /** Must be called after a rollback, which frees row IDs. */
  clearCache(): void {
    this.#verifiedRows.clear();
  }

  /** Returns the first `limit` keys of a range as they were at `revision`, and the number of all its keys. */
  range(request: RangeRequest, revision: number, limit: number): { kvs: KeyValue[]; count: number } {
    const { index } = this.#options;
    const end = endOf(request);
    const kvs: KeyValue[] = [];
    const existed = (head: RowHead) => this.#versionAt(head, revision, true) !== undefined;
    for (const head of index.range(request.key, end)) {
      if (kvs.length >= limit)
        return { kvs, count: kvs.length + index.count(head.key, end, revision, existed) };
      const kv = this.#versionAt(head, revision, request.keysOnly === true);
      if (kv !== undefined) kvs.push(kv);
    }
    return { kvs, count: kvs.length };
  }

  /** Yields the keys of a range as they were at `revision`. Each value is read when it is reached. */
  *scan(request: RangeRequest, revision: number): Generator<KeyValue> {
    for (const head of this.#options.index.range(request.key, endOf(request))) {
      const kv = this.#versionAt(head, revision, request.keysOnly === true);
      if (kv !== undefined) yield kv;
    }
  }

  /**
   * Returns about `limit` events from `fromRevision` on. It never splits a revision. `upTo` is the last revision
   * covered, which is at most `newestRevision`.
   */
  events(
    request: WatchRequest,
    fromRevision: number,
    newestRevision: number,
    limit: number,
  ): { events: WatchEvent[]; upTo: number } {
    const upTo = Math.min(newestRevision, fromRevision + maxStepRevisions - 1);
    const changes = this.#changes(request.key, endOf(request), fromRevision, newestRevision);
    const events: WatchEvent[] = [];
    let [bytes, last] = [0, 0];
    for (const { revision, row, readBytes } of changes) {
      if (revision > upTo) break;
      if (revision !== last && last > 0 && (events.length >= limit || bytes >= maxStepBytes))
        return { events, upTo: last };
      const event = row && this.#toEvent(row);
      if (event !== undefined) events.push(event);
      bytes += readBytes + (event?.previous?.value.length ?? 0);
      last = revision;
    }
    return { events, upTo };
  }

  /** Returns the key's row before this one, or undefined if there is none or it may have been compacted. */
  previousRow(row: HistoryRow): HistoryRow | undefined {
    const found = this.#row(row.previous);
    if (found === undefined && this.#mayLackPrevious(row)) return undefined;
    const isPredecessor =
      found?.key === row.key &&
      found.revision <= row.revision &&
      found.id < row.id &&
      (row.version === 0 ? found.version > 0 : found.version === row.version - 1);
    if (!isPredecessor) throw corruptRowError(row);
    return found;
  }

  #mayLackPrevious({ revision, version, previous }: HistoryRow): boolean {
    const compactRevision = this.#options.compactRevision();
    if (revision <= compactRevision) return true;
    // A key's first version follows nothing, or a tombstone. The rows around a compacted tombstone are as old.
    if (version !== 1 || previous === null) return version === 1;
    const next = this.#options.statements.rowsAfter.get(previous) as HistoryRow | undefined;
    return next !== undefined && this.#options.verify(next).revision <= compactRevision + 1;
  }

  /** Returns undefined if the key did not exist at the revision. */
  #versionAt(head: RowHead, revision: number, keysOnly: boolean): KeyValue | undefined {
    if (head.revision <= revision && head.version === 0) return undefined;
    if (head.revision <= revision && keysOnly) return toKeyValue({ ...head, value: emptyBytes });
    let row = this.#row(head.id);
    if (row?.checksum !== head.checksum) throw corruptRowError(head);
    while (row !== undefined && row.revision > revision) row = this.previousRow(row);
    if (row === undefined || row.version === 0) return undefined;
    return toKeyValue(keysOnly ? { ...row, value: emptyBytes } : row);
  }

  /**
   * Yields the changes of all keys, because only a verified row proves that its key is outside the range. Row IDs and
   * revisions have no gaps after the compact revision, so a missing row is noticed.
   */
  *#changes(start: string, end: string, from: number, newestRevision: number): Generator<Change> {
    const { statements, compactRevision } = this.#options;
    // Revision 1 has no row, and neither has the compact revision that a fork starts with.
    const unbrokenFrom = Math.max(compactRevision(), 1) + 1;
    const missingRows = () => corruptError(`rows are missing from the history after revision ${from - 1}`);
    let id = firstRowSince(statements, from);
    if (from > unbrokenFrom && this.#row(id - 1)?.revision !== from - 1) throw missingRows();
    let reached = Math.max(from, unbrokenFrom) - 1;
    for (; ; id++) {
      const known = this.#verifiedRows.get(id);
      const row = known === undefined || (known.key >= start && known.key < end) ? this.#row(id) : undefined;
      const { key, revision } = row ?? known ?? { key: undefined, revision: 0 };
      if (key === undefined) break;
      const isInRange = key >= start && key < end;
      if (revision < Math.max(reached, from) || revision > reached + 1 || (isInRange && !row))
        throw missingRows();
      reached = revision;
      if (this.#verifiedRows.size >= maxCachedKeys) this.clearCache();
      if (known === undefined) this.#verifiedRows.set(id, { key, revision });
      yield { revision, row: isInRange ? row : undefined, readBytes: row?.value.length ?? 0 };
    }
    if (reached < newestRevision) throw missingRows();
  }

  #row(id: number | null): HistoryRow | undefined {
    if (typeof id !== "number") return undefined;
    const row = this.#options.statements.row.get(id) as HistoryRow | undefined;
    return row && this.#options.verify(row);
  }

  #toEvent(row: HistoryRow): WatchEvent {
    const kv = toKeyValue(row);
    const type = row.version === 0 ? "delete" : "put";
    const previous = row.version === 1 ? undefined : this.previousRow(row);
    return previous === undefined ? { type, kv } : { type, kv, previous: toKeyValue(previous) };
  }
}

interface Change {
  revision: number;
  /** Undefined if the key is not watched. */
  row: HistoryRow | undefined;
  readBytes: number;
}

/** Returns the exclusive upper bound of a range. */
function endOf(range: { key: string; end?: string }): string {
  if (range.end === undefined) return `${range.key}\0`;
  return range.end === "\0" ? endOfKeys : range.end;
}

/** Returns the marker for a key that was deleted at `revision`. */
export function tombstone(key: string, revision: number): KeyValue {
  return { key, value: emptyBytes, createRevision: 0, modRevision: revision, version: 0, lease: "0" };
}

export function toKeyValue(row: RowHead & Pick<HistoryRow, "value">): KeyValue {
  return {
    key: row.key,
    value: row.value,
    createRevision: row.create_revision,
    modRevision: row.revision,
    version: row.version,
    lease: row.lease,
  };
}
