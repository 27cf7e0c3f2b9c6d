/**
 * Builds a JSON list body from the stored bytes of its objects. A short list is a single buffer. A long list is
 * produced in chunks as the client reads it, so it neither blocks the event loop nor accumulates for a slow client.
 * Chunks start small and grow, so a client that reads nothing costs little memory.
 */
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import {
  batchBytes,
  endOfBatch,
  exceedsBytes,
  residentOf,
} from "#apiserver/registry/cache/evictable-entry.ts";
import type { ListedEntry } from "#apiserver/registry/cache/evictable-entry.ts";
import type { LoadEntries } from "#apiserver/registry/versions.ts";
import type { ListPage } from "./handler-result.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import { entryBytes, entryObject } from "#apiserver/registry/served-entry.ts";

/** Larger lists are streamed. */
const maxBufferedBytes = 128 * 1024;
const firstChunkBytes = 64 * 1024;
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
export function listBody(
  head: string,
  resource: Resource,
  { entries, load }: Pick<ListPage, "entries" | "load">,
): Buffer | StreamedList {
  if (shouldStream(entries))
    return new StreamedList(storedChunks(head, sharedChunks(resource, entries), load));
  return Buffer.concat([Buffer.from(head), ...itemParts(resource, entries.map(residentOf), true), endOfList]);
}

async function* storedChunks(head: string, items: ItemChunks, load: LoadEntries): AsyncGenerator<Uint8Array> {
  yield Buffer.from(head);
  for (let number = 0; ; number++) {
    const chunk = await items.at(number, load);
    if (chunk === undefined) break;
    yield chunk;
  }
  yield endOfList;
}

export function shouldStream(entries: readonly ListedEntry[]): boolean {
  return exceedsBytes(entries, maxBufferedBytes);
}

/** Keyed by cache snapshot, so that clients that request the same list concurrently share its chunks. */
const chunks = new WeakMap<readonly ListedEntry[], ItemChunks>();

function sharedChunks(resource: Resource, entries: readonly ListedEntry[]): ItemChunks {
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
  readonly #entries: readonly ListedEntry[];
  /** The index of the first entry of each chunk that has been reached so far. */
  readonly #starts = [0];
  readonly #cached: WeakRef<Buffer>[] = [];

  constructor(resource: Resource, entries: readonly ListedEntry[]) {
    this.resource = resource;
    this.#entries = entries;
  }

  /** Returns undefined after the last chunk. Chunks must be requested in order. */
  async at(number: number, load: LoadEntries): Promise<Buffer | undefined> {
    const start = this.#starts[number] ?? this.#entries.length;
    if (start === this.#entries.length) return undefined;
    const cached = this.#cached[number]?.deref();
    if (cached !== undefined) return cached;
    const end = endOfBatch(this.#entries, start, Math.min(firstChunkBytes * 4 ** number, batchBytes));
    this.#starts[number + 1] = end;
    const values = await load(this.#entries.slice(start, end));
    const chunk =
      this.#cached[number]?.deref() ?? Buffer.concat(itemParts(this.resource, values, start === 0));
    this.#cached[number] = new WeakRef(chunk);
    return chunk;
  }
}

function itemParts(resource: Resource, entries: readonly Entry[], startsList: boolean): Buffer[] {
  const parts: Buffer[] = [];
  for (const entry of entries) {
    const item = itemOf(resource, entry);
    collectAfterLargeValue(item.length);
    if (parts.length > 0 || !startsList) parts.push(comma);
    parts.push(item);
  }
  return parts;
}

/** Items of built-in kinds are written without kind and apiVersion. */
function itemOf(resource: Resource, entry: Entry): Buffer {
  if (resource.custom) return entryBytes(resource, entry);
  if (resource.conversion === undefined) return entry.item;
  const { kind: _kind, apiVersion: _apiVersion, ...rest } = entryObject(resource, entry);
  return Buffer.from(JSON.stringify(rest));
}
