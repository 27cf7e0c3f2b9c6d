/** Iterates over all stored objects, one page at a time. */
import type { Backend, KeyValue } from "#lib/backend/backend.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import { objectsPrefix } from "./transformer.ts";

/** One request rewrites a page, so this bounds its time. */
const pageKeys = 100;

/** `next` is the first key of the next page, if there is one. */
export async function storedPage(stored: Backend, from: string): Promise<{ kvs: KeyValue[]; next?: string }> {
  const { kvs, more } = await stored.range({
    key: from,
    end: prefixEnd(objectsPrefix),
    limit: pageKeys,
    paged: true,
  });
  return more ? { kvs, next: `${kvs.at(-1)!.key}\0` } : { kvs };
}

export async function* storedObjects(stored: Backend): AsyncGenerator<KeyValue> {
  for (let from: string | undefined = objectsPrefix; from !== undefined;) {
    const { kvs, next } = await storedPage(stored, from);
    yield* kvs;
    from = next;
  }
}
