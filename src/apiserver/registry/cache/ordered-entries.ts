/**
 * Cache entries sorted by key. They are stored in runs of bounded length, so a change moves at most a few hundred
 * entries regardless of the total. Returned arrays are immutable snapshots.
 */
import type { ListedEntry } from "./evictable-entry.ts";

const runLimit = 512;

export class OrderedEntries {
  /** No run is empty. */
  #runs: ListedEntry[][] = [];
  /** Caches the result of `all` until the next change. */
  #snapshot: readonly ListedEntry[] | undefined;
  /** Caches the last range until the next change, because many clients list the same namespace concurrently. */
  #range: { start: string; end: string; found: readonly ListedEntry[] } | undefined;

  all(): readonly ListedEntry[] {
    this.#snapshot ??= this.#runs.flat();
    return this.#snapshot;
  }

  /** Returns the entries with start <= key < end. */
  between(start: string, end: string): readonly ListedEntry[] {
    const cached = this.#range;
    if (cached?.start === start && cached.end === end) return cached.found;
    const first = this.#runOf(start);
    const last = this.#runOf(end);
    const parts = this.#runs.slice(first, last + 1);
    // Trim the end first, so that the start position stays valid if both are in the same run.
    if (parts.length > 0)
      parts.push((parts.pop() as ListedEntry[]).slice(0, positionIn(this.#runs[last] ?? [], end)));
    if (parts.length > 0)
      parts[0] = (parts[0] as ListedEntry[]).slice(positionIn(this.#runs[first] ?? [], start));
    const found = parts.flat();
    this.#range = { start, end, found };
    return found;
  }

  /** Inserts an entry, or replaces the entry with the same key. */
  put(entry: ListedEntry): void {
    this.#invalidate();
    const runIndex = this.#runOf(entry.key);
    const run = this.#runs[runIndex];
    if (run === undefined) {
      this.#runs.push([entry]);
      return;
    }
    const position = positionIn(run, entry.key);
    if (run[position]?.key === entry.key) {
      run[position] = entry;
      return;
    }
    run.splice(position, 0, entry);
    if (run.length > runLimit) this.#runs.splice(runIndex + 1, 0, run.splice(runLimit / 2));
  }

  delete(key: string): void {
    const runIndex = this.#runOf(key);
    const run = this.#runs[runIndex] ?? [];
    const position = positionIn(run, key);
    if (run[position]?.key !== key) return;
    this.#invalidate();
    if (run.length === 1) this.#runs.splice(runIndex, 1);
    else run.splice(position, 1);
  }

  /** Replaces all entries. Keys must be unique. */
  replace(entries: Iterable<ListedEntry>): void {
    const sorted = [...entries].sort((left, right) => (left.key < right.key ? -1 : 1));
    this.#runs = [];
    for (let from = 0; from < sorted.length; from += runLimit / 2)
      this.#runs.push(sorted.slice(from, from + runLimit / 2));
    this.#invalidate();
  }

  #invalidate(): void {
    this.#snapshot = undefined;
    this.#range = undefined;
  }

  /** Returns the index of the run that contains or would contain the key, or 0 if there are no runs. */
  #runOf(key: string): number {
    let low = 0;
    let high = this.#runs.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#runs[middle]?.[0]?.key ?? "") <= key) low = middle + 1;
      else high = middle;
    }
    return Math.max(low - 1, 0);
  }
}

/** Index of the first entry whose key is not below `key`. */
function positionIn(run: readonly ListedEntry[], key: string): number {
  let low = 0;
  let high = run.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((run[middle]?.key ?? "") < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
