/**
 * Builds a JSON list body from the stored bytes of its objects. A short list is a single buffer. A long list is
 * produced in chunks as the client reads it, so it neither blocks the event loop nor accumulates for a slow client.
 * Chunks start small and grow, so a client that reads nothing costs little memory.
 */
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import { entryBytes, entryObject } from "#apiserver/registry/served-entry.ts";

/** Larger lists are streamed. */
const maxBufferedBytes = 128 * 1024;
const firstChunkBytes = 64 * 1024;
const maxChunkBytes = 512 * 1024;
const comma = Buffer.from(",");
const endOfList = Buffer.from("]}\n");

/** A list body that is produced while it is sent. It can be read only once. */
export class StreamedList implements AsyncIterable<Uint8Array> {
  readonly #chunks: AsyncIterable<Uint8Array>;
  #onSent: ((sizeBytes: number) => void) | undefined;

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#chunks = chunks;
  }

  /** Registers a callback that runs after the last chunk has been read. */
  onSent(callback: (sizeBytes: number) => void): void {
    this.#onSent = callback;
  }

  async *[Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    let sizeBytes = 0;
    for await (const chunk of this.#chunks) {
      sizeBytes += chunk.length;
      yield chunk;
    }
    this.#onSent?.(sizeBytes);
  }
}

/** `head` is the text of the list up to its first item. */
export function listBody(head: string, resource: Resource, entries: readonly Entry[]): Buffer | StreamedList {
  if (shouldStream(entries)) return new StreamedList(storedChunks(head, sharedChunks(resource, entries)));
  const { parts } = collectItems(resource, entries, 0, Infinity);
  return Buffer.concat([Buffer.from(head), ...parts, endOfList]);
}

async function* storedChunks(head: string, items: ItemChunks): AsyncGenerator<Uint8Array> {
  yield Buffer.from(head);
  for (let number = 0; ; number++) {
    const chunk = items.at(number);
    if (chunk === undefined) break;
    yield chunk;
  }
  yield endOfList;
}

export function shouldStream(entries: readonly Entry[]): boolean {
  let sizeBytes = 0;
  return entries.some((entry) => (sizeBytes += entry.item.length) > maxBufferedBytes);
}

/** Keyed by cache snapshot, so that clients that request the same list concurrently share its chunks. */
const chunks = new WeakMap<readonly Entry[], ItemChunks>();

function sharedChunks(resource: Resource, entries: readonly Entry[]): ItemChunks {
  const cached = chunks.get(entries);
  if (cached?.resource === resource) return cached;
  const created = new ItemChunks(resource, entries);
  chunks.set(entries, created);
  return created;
}

/**
 * The comma-separated items of a list, in chunks. A chunk is weakly held, so it is kept only while it is being sent.
 */
class ItemChunks {
  readonly resource: Resource;
  readonly #entries: readonly Entry[];
  /** The index of the first entry of each chunk that has been reached so far. */
  readonly #starts = [0];
  readonly #cached: WeakRef<Buffer>[] = [];

  constructor(resource: Resource, entries: readonly Entry[]) {
    this.resource = resource;
    this.#entries = entries;
  }

  /** Returns undefined after the last chunk. Chunks must be requested in order. */
  at(number: number): Buffer | undefined {
    const start = this.#starts[number] ?? this.#entries.length;
    if (start === this.#entries.length) return undefined;
    const cached = this.#cached[number]?.deref();
    if (cached !== undefined) return cached;
    const limitBytes = Math.min(firstChunkBytes * 4 ** number, maxChunkBytes);
    const { parts, end } = collectItems(this.resource, this.#entries, start, limitBytes);
    const chunk = Buffer.concat(parts);
    this.#starts[number + 1] = end;
    this.#cached[number] = new WeakRef(chunk);
    return chunk;
  }
}

/** Collects items from `start` until they reach `limitBytes`. `end` is the index of the next item. */
function collectItems(
  resource: Resource,
  entries: readonly Entry[],
  start: number,
  limitBytes: number,
): { parts: Buffer[]; end: number } {
  const parts: Buffer[] = [];
  let sizeBytes = 0;
  let index = start;
  for (; index < entries.length && sizeBytes < limitBytes; index++) {
    const item = itemOf(resource, entries[index] as Entry);
    collectAfterLargeValue(item.length);
    if (index > 0) parts.push(comma);
    parts.push(item);
    sizeBytes += item.length;
  }
  return { parts, end: index };
}

/** Items of built-in kinds are written without kind and apiVersion. */
function itemOf(resource: Resource, entry: Entry): Buffer {
  if (resource.custom) return entryBytes(resource, entry);
  if (resource.conversion === undefined) return entry.item;
  const { kind: _kind, apiVersion: _apiVersion, ...rest } = entryObject(resource, entry);
  return Buffer.from(JSON.stringify(rest));
}
