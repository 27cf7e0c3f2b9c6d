/** A member's disk for tests and the simulator. Whatever is written counts as durable. */

import { assert } from "#lib/base/assert.ts";
import type { Entry, HardState, StoredLog, Write } from "../types.ts";

export class MemoryLog implements StoredLog {
  hardState: HardState = { term: 0, vote: 0, commit: 0 };
  /** The position that `#entries` follows. */
  #base: { index: number; term: number };
  /** The array is never modified, so copies share it. */
  #entries: readonly Entry[] = [];

  constructor(base = { index: 0, term: 0 }) {
    this.#base = base;
  }

  get firstIndex(): number {
    return this.#base.index + 1;
  }

  get lastIndex(): number {
    return this.#base.index + this.#entries.length;
  }

  term(index: number): number {
    const position = index === this.#base.index ? this.#base : this.#entries[index - this.firstIndex];
    assert(position !== undefined, "the index must be within the stored log");
    return position.term;
  }

  entries(low: number, high: number, maxBytes: number): Entry[] {
    assert(low >= this.firstIndex && high <= this.lastIndex + 1, "the range must be within the stored log");
    let bytes = 0;
    return this.#entries
      .slice(low - this.firstIndex, high - this.firstIndex)
      .filter(({ index, data }) => (bytes += data.length) <= maxBytes || index === low);
  }

  /** Whether the entry is in the log, or is covered by the state that precedes the log. */
  holds(index: number, term: number): boolean {
    return index < this.firstIndex || (index <= this.lastIndex && this.term(index) === term);
  }

  write({ snapshot, entries, hardState }: Write): void {
    this.hardState = hardState;
    if (snapshot !== undefined) [this.#base, this.#entries] = [snapshot.metadata, []];
    if (entries[0] === undefined) return;
    const keptCount = entries[0].index - this.firstIndex;
    assert(keptCount >= 0 && keptCount <= this.#entries.length, "the log must not have gaps");
    this.#entries = [...this.#entries.slice(0, keptCount), ...entries];
  }

  /** Drops all entries up to `index`. */
  compact(index: number): void {
    this.#base = { index, term: this.term(index) };
    this.#entries = this.#entries.filter((entry) => entry.index > index);
  }

  /** Returns an independent copy, for rolling back later. */
  copy(): MemoryLog {
    const copy = new MemoryLog(this.#base);
    copy.hardState = this.hardState;
    copy.#entries = this.#entries;
    return copy;
  }
}
