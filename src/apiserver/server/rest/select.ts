/** Applies selectors and a limit to a cache snapshot. Identical lists of the same snapshot share one result. */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Clock } from "#lib/base/ports.ts";
import { batchesOf, endOfBatch } from "#apiserver/registry/cache/evictable-entry.ts";
import type { ListedEntry } from "#apiserver/registry/cache/evictable-entry.ts";
import type { LoadEntries } from "#apiserver/registry/versions.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import { matchesSelection, needsValues } from "./list-options.ts";
import type { ListOptions } from "./list-options.ts";

export interface SelectedPage {
  selected: readonly ListedEntry[];
  /** True if entries remain after the page. With a selector, it is possible that none of them matches. */
  hasMore: boolean;
}

interface CachedResult {
  resource: Resource;
  key: string;
  selected: Promise<SelectedPage>;
}

/** The most recent result for each snapshot. */
const lastResults = new WeakMap<readonly ListedEntry[], CachedResult>();

export function takeFirst(all: readonly ListedEntry[], limit: number): SelectedPage {
  const hasMore = limit > 0 && all.length > limit;
  return { selected: hasMore ? all.slice(0, limit) : all, hasMore };
}

/** Ends the page after the entry with which it reaches `limitBytes`. */
export function takeBytes(page: SelectedPage, limitBytes: number): SelectedPage {
  const end = endOfBatch(page.selected, 0, limitBytes);
  return end < page.selected.length ? { selected: page.selected.slice(0, end), hasMore: true } : page;
}

/** `all` must be an immutable snapshot, and `options` must have been parsed from `query`. */
export function takeMatching(
  clock: Clock,
  resource: Resource,
  query: URLSearchParams,
  options: ListOptions,
  all: readonly ListedEntry[],
  load: LoadEntries,
): Promise<SelectedPage> {
  const key = JSON.stringify([query.get("labelSelector"), query.get("fieldSelector"), options.limit]);
  const cached = lastResults.get(all);
  if (cached?.resource === resource && cached.key === key) return cached.selected;
  const selected = select(clock, options, all, needsValues(resource, options) ? load : undefined);
  selected.catch(() => lastResults.delete(all));
  lastResults.set(all, { resource, key, selected });
  return selected;
}

/** A selector may have to parse every entry, so matching yields to the event loop after this time. */
const timeSliceMs = 5;
const entriesPerClockCheck = 100;

async function select(
  clock: Clock,
  options: ListOptions,
  all: readonly ListedEntry[],
  load: LoadEntries | undefined,
): Promise<SelectedPage> {
  const selected: ListedEntry[] = [];
  let sliceEndMs = clock.monotonicMs() + timeSliceMs;
  let scanned = 0;
  for (const batch of load === undefined ? [all] : batchesOf(all)) {
    for (const entry of load === undefined ? batch : await load(batch)) {
      if (scanned++ % entriesPerClockCheck === 0 && clock.monotonicMs() > sliceEndMs) {
        await nextTurn();
        sliceEndMs = clock.monotonicMs() + timeSliceMs;
      }
      if (!matchesSelection(options, entry)) continue;
      // The loaded values of a long list must not accumulate.
      selected.push(all[scanned - 1]!);
      // Like upstream, do not check whether any remaining entry matches.
      if (selected.length === options.limit) return { selected, hasMore: scanned < all.length };
    }
  }
  return { selected, hasMore: false };
}
