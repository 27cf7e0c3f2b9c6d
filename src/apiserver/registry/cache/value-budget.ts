/**
 * Limits the memory of the evictable values of all watch caches. Large values have a share of their own, so that a few
 * of them cannot displace thousands of ordinary objects. The oldest values are evicted first, but a value that was
 * requested since the last eviction gets a second chance.
 */
import type { Entry } from "./entry.ts";
import type { EvictableEntry } from "./evictable-entry.ts";

const defaultBudgetBytes = 48 << 20;
const largeValueBytes = 64 << 10;
/** The memory of an `Entry` and its buffer, besides the bytes. */
const overheadBytes = 400;

interface Share {
  readonly limitBytes: number;
  usedBytes: number;
  /** Oldest first. Invariant: exactly these entries have their value in memory. */
  readonly entries: Set<EvictableEntry>;
}

export class ValueBudget {
  readonly #small: Share;
  readonly #large: Share;

  constructor(limitBytes = defaultBudgetBytes) {
    this.#small = { limitBytes: (limitBytes * 2) / 3, usedBytes: 0, entries: new Set() };
    this.#large = { limitBytes: limitBytes / 3, usedBytes: 0, entries: new Set() };
  }

  get usedBytes(): number {
    return this.#small.usedBytes + this.#large.usedBytes;
  }

  hasSpaceFor(listed: EvictableEntry): boolean {
    const { usedBytes, limitBytes } = this.#shareOf(listed);
    return usedBytes + costOf(listed) <= limitBytes;
  }

  /** Keeps the value in memory, and evicts others if necessary. */
  hold(listed: EvictableEntry, entry: Entry): void {
    const share = this.#shareOf(listed);
    if (share.entries.has(listed)) return;
    listed.restore(entry);
    share.entries.add(listed);
    share.usedBytes += costOf(listed);
    if (share.usedBytes <= share.limitBytes) return;
    // A new iterator must skip the deleted members of a Set, so one pass evicts many values.
    for (const oldest of share.entries) {
      if (share.usedBytes <= share.limitBytes * 0.98) return;
      if (!oldest.wasRequested) this.release(oldest);
      else {
        oldest.wasRequested = false;
        share.entries.delete(oldest);
        share.entries.add(oldest);
      }
    }
  }

  release(listed: EvictableEntry): void {
    const share = this.#shareOf(listed);
    if (share.entries.delete(listed)) share.usedBytes -= costOf(listed);
    listed.evict();
  }

  #shareOf({ sizeBytes }: EvictableEntry): Share {
    return sizeBytes < largeValueBytes ? this.#small : this.#large;
  }
}

function costOf({ sizeBytes }: EvictableEntry): number {
  return sizeBytes + overheadBytes;
}
