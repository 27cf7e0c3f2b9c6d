/** Reads a range of any size in pages that are bounded in bytes. */
import type { Backend, KeyValue, RangeRequest, RangeResult } from "./backend.ts";

/** A page ends after the key with which it reaches this size. */
export const pageBytes = 1 << 20;
/** Also bounds the pages of a member that ignores `paged`. */
const pageKeys = 1000;

/**
 * Yields at least one page. Without `request.revision`, each page shows the latest state at the time that it is read.
 */
export async function* readPages(
  backend: Pick<Backend, "range">,
  request: Omit<RangeRequest, "limit" | "paged" | "countOnly"> & { end: string },
): AsyncGenerator<RangeResult> {
  for (let { key } = request; ;) {
    const page = await backend.range({ ...request, key, limit: pageKeys, paged: true });
    const last = page.kvs.at(-1);
    yield page;
    if (!page.more || last === undefined) return;
    key = `${last.key}\0`;
  }
}

/** `paged` has no effect on a single key or a count. */
export function isPaged({ paged, end, countOnly }: RangeRequest): boolean {
  return paged === true && end !== undefined && countOnly !== true;
}

/** Returns the result of a paged request, given the keys of its range in order. It consumes no more than it needs. */
export function takePage(range: Iterable<KeyValue>, limit: number): Omit<RangeResult, "revision"> {
  const kvs: KeyValue[] = [];
  let bytes = 0;
  for (const kv of range) {
    kvs.push(kv);
    bytes += kv.key.length + kv.value.length;
    if (kvs.length >= limit || bytes >= pageBytes) return { kvs, count: kvs.length, more: true };
  }
  return { kvs, count: kvs.length, more: false };
}

/** Returns the size of a result's keys and values. */
export function sizeOfRange({ kvs }: Pick<RangeResult, "kvs">): number {
  let bytes = 0;
  for (const { key, value } of kvs) bytes += key.length + value.length;
  return bytes;
}
