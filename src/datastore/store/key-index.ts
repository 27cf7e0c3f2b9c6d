/**
 * Finds the latest row of each key, and proves that the result is complete and current.
 *
 * SQLite has no page checksums. A corrupt page can hide a key or lead to an older row without any error, and the checksum
 * of a row cannot reveal a row that was never read. The index therefore keeps a fingerprint of every key's latest row in
 * memory, at 8 bytes each, and compares what SQLite returns with them. The fingerprints are grouped into blocks of
 * adjacent keys, so that a range is verified by scanning only the blocks that it touches.
 */

import { crc32 } from "node:zlib";
import { corruptError } from "./corruption.ts";
import type { HistoryRow, RowHead, SizedRow, Statements } from "./tables.ts";
import { endOfKeys } from "./tables.ts";
import type { Usage } from "./usage.ts";
import { addUsage } from "./usage.ts";

/** The keys from `start` to the start of the next block. */
interface Block {
  start: string;
  /** One for each key, in any order. */
  fingerprints: number[];
  /** No key of the block has changed after this revision. */
  revision: number;
}

/** A key's latest row, and the row ID under which the key is listed in the `current` or `gone` table. */
export type LatestRow = SizedRow<HistoryRow> & { named: number };

type SizedHead = SizedRow<RowHead>;

const maxBlockKeys = 64;
/** A fingerprint has 53 bits: a hash of the key, whether the key exists, and a checksum of the row. */
const existsBit = 2 ** 32;
const keyHashUnit = 2 ** 33;

export class KeyIndex {
  readonly #statements: Statements;
  /** Invariants: sorted by `start`, the first starts at "", and only the first can be empty. */
  #blocks: Block[] = [];
  /** The number of existing keys by lease ID. */
  readonly #leaseKeys = new Map<string, number>();
  #digests = { existing: 0, deleted: 0 };
  #usage: Usage = { dataBytes: 0, memoryBytes: 0 };

  constructor(statements: Statements) {
    this.#statements = statements;
    this.reload();
  }

  /**
   * The sums of the checksums of the latest rows. Replicas at the same index have the same `existing`, whereas each
   * compacts its deleted keys in its own time.
   */
  get digests(): Readonly<{ existing: number; deleted: number }> {
    return this.#digests;
  }

  get usage(): Usage {
    return { ...this.#usage };
  }

  /** Rebuilds the index from the database. The caller must verify `digests` afterwards. */
  reload(): void {
    let block: Block = { start: "", fingerprints: [], revision: 0 };
    this.#blocks = [block];
    this.#leaseKeys.clear();
    this.#usage = { dataBytes: 0, memoryBytes: 0 };
    this.#digests = { existing: 0, deleted: 0 };
    for (const head of this.#scan("", endOfKeys)) {
      if (block.fingerprints.length >= maxBlockKeys / 2) {
        block = { start: head.key, fingerprints: [], revision: 0 };
        this.#blocks.push(block);
      }
      this.#add(block, head);
    }
  }

  /** Returns the key's latest row, which may be a tombstone. The caller must verify the row's value. */
  latest(key: string): LatestRow | undefined {
    const row = this.#statements.latestRow.get({ key }) as LatestRow | undefined;
    const at = this.#locate(key);
    const { fingerprints } = this.#blocks[at]!;
    if (row !== undefined) {
      if (row.key !== key || !fingerprints.includes(fingerprintOf(row))) throw indexError(key);
      return row;
    }
    // Another key of the block rarely has the same hash. Only then does proving the absence take a scan.
    const hash = keyHash(key);
    const mayExist = fingerprints.some((each) => Math.floor(each / keyHashUnit) === hash);
    if (mayExist && this.#verified(at).some((head) => head.key === key)) throw indexError(key);
    return undefined;
  }

  /** Yields the latest rows of the keys in [start, end), including tombstones, in key order. */
  *range(start: string, end: string): Generator<RowHead> {
    for (const at of this.#covering(start, end))
      for (const head of this.#verified(at)) if (head.key >= start && head.key < end) yield head;
  }

  /** Counts the keys in [start, end) that existed at `revision`. `existed` decides for those that changed later. */
  count(start: string, end: string, revision: number, existed: (head: RowHead) => boolean): number {
    let count = 0;
    for (const at of this.#covering(start, end)) {
      const block = this.#blocks[at]!;
      if (block.start >= start && this.#endOf(at) <= end && block.revision <= revision) {
        for (const fingerprint of block.fingerprints) count += Math.floor(fingerprint / existsBit) % 2;
        continue;
      }
      for (const head of this.#verified(at)) {
        if (head.key < start || head.key >= end) continue;
        if (head.revision <= revision ? head.version > 0 : existed(head)) count++;
      }
    }
    return count;
  }

  /** Returns the existing keys that are attached to the lease, in order. */
  keysOfLease(id: string): string[] {
    const keys = this.#statements.keysOfLease.all(id).map(({ key }) => String(key));
    const isComplete = new Set(keys).size === (this.#leaseKeys.get(id) ?? 0);
    if (!isComplete || keys.some((key) => this.latest(key)?.lease !== id))
      throw corruptError(`the keys of lease ${id} do not match their index`);
    return keys;
  }

  /** Records that the database has a new latest row for a key. `after` is undefined if its tombstone was compacted. */
  replace(key: string, before: SizedHead | undefined, after: SizedHead | undefined): void {
    const at = this.#locate(key);
    const block = this.#blocks[at]!;
    if (before !== undefined) {
      block.fingerprints.splice(block.fingerprints.indexOf(fingerprintOf(before)), 1);
      this.#tally(before, -1);
    }
    if (after !== undefined) this.#add(block, after);
    if (block.fingerprints.length > maxBlockKeys) this.#split(at);
    else if (block.fingerprints.length === 0 && at > 0) this.#blocks.splice(at, 1);
  }

  /** Verifies the block of `key`. Returns the first key of the next block, or undefined after the last block. */
  verifyBlock(key: string): string | undefined {
    const at = this.#locate(key);
    this.#verified(at);
    return this.#blocks[at + 1]?.start;
  }

  #add(block: Block, head: SizedHead): void {
    block.fingerprints.push(fingerprintOf(head));
    block.revision = Math.max(block.revision, head.revision);
    this.#tally(head, 1);
  }

  #tally(head: SizedHead, sign: 1 | -1): void {
    const kind = head.version > 0 ? "existing" : "deleted";
    this.#digests[kind] = (this.#digests[kind] + sign * headChecksum(head)) >>> 0;
    if (head.version > 0) addUsage(this.#usage, head.key, head.valueBytes, sign);
    if (head.lease === "0") return;
    const keys = (this.#leaseKeys.get(head.lease) ?? 0) + sign;
    if (keys === 0) this.#leaseKeys.delete(head.lease);
    else this.#leaseKeys.set(head.lease, keys);
  }

  #split(at: number): void {
    const block = this.#blocks[at]!;
    const lower = this.#verified(at);
    const upper = lower.splice(lower.length >> 1);
    block.fingerprints = lower.map(fingerprintOf);
    this.#blocks.splice(at + 1, 0, {
      ...block,
      start: upper[0]!.key,
      fingerprints: upper.map(fingerprintOf),
    });
  }

  /** Returns the rows of a block, or throws unless they are exactly those that it has fingerprints for. */
  #verified(at: number): RowHead[] {
    const { start, fingerprints } = this.#blocks[at]!;
    const heads = [...this.#scan(start, this.#endOf(at))];
    const unknown = heads.find((head) => !fingerprints.includes(fingerprintOf(head)));
    if (unknown !== undefined) throw indexError(unknown.key);
    if (heads.length !== fingerprints.length)
      throw corruptError(`keys are missing at or after ${JSON.stringify(heads[0]?.key ?? start)}`);
    return heads;
  }

  *#scan(start: string, end: string): Generator<SizedHead> {
    let last: string | undefined;
    for (const head of this.#statements.latestHeads.iterate({ start, end }) as Iterable<SizedHead>) {
      const { key, id, revision, create_revision: created, version, lease } = head;
      const isInOrder = typeof key === "string" && (last === undefined || key > last);
      // A corrupt record header turns 0 into NULL or an empty string, which have the same fingerprint.
      const isTyped = [id, revision, created, version].every(Number.isInteger) && typeof lease === "string";
      if (!isInOrder || !isTyped) throw indexError(key);
      last = key;
      yield head;
    }
  }

  *#covering(start: string, end: string): Generator<number> {
    for (let at = this.#locate(start); start < end && (this.#blocks[at]?.start ?? end) < end; at++) yield at;
  }

  #endOf(at: number): string {
    return this.#blocks[at + 1]?.start ?? endOfKeys;
  }

  #locate(key: string): number {
    let [found, after] = [0, this.#blocks.length];
    while (after - found > 1) {
      const middle = (found + after) >> 1;
      if (this.#blocks[middle]!.start <= key) found = middle;
      else after = middle;
    }
    return found;
  }
}

function fingerprintOf(head: RowHead): number {
  return keyHash(head.key) * keyHashUnit + (head.version > 0 ? existsBit : 0) + headChecksum(head);
}

function keyHash(key: string): number {
  return crc32(key) & 0xf_ffff;
}

/** Also covers the columns that a scan uses without verifying the row's checksum, for which it would need the value. */
function headChecksum({ checksum, revision, create_revision: created, version, lease }: RowHead): number {
  const numbers =
    Math.imul(revision, 0x9e37_79b1) + Math.imul(created, 0x85eb_ca6b) + Math.imul(version, 0xc2b2_ae35);
  return (Number(checksum) + numbers + (lease === "0" ? 0 : crc32(String(lease)))) >>> 0;
}

function indexError(key: string): Error {
  return corruptError(`the index entry of key ${JSON.stringify(key)} does not lead to its latest row`);
}
