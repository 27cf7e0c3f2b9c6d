/**
 * Follows all changes under Trivet's key prefix in an external etcd with a single watch (the feed), which resumes after
 * a disconnect. Recent events are buffered, so most watches of this node are served from memory; `client-history.ts`
 * reads older ones. If the watch cannot resume, the backend fails all of its own watches with an error.
 */
import type { WatchEvent, WatchRequest } from "#lib/backend/backend.ts";
import { inKeyRange, prefixEnd } from "#lib/backend/key-range.ts";
import type { WatchHistory } from "#lib/backend/watch-hub.ts";
import { backoffMs } from "#lib/base/backoff.ts";
import type { EtcdConnection } from "./client-connection.ts";
import type { KeySpace, WireEvent } from "./client-messages.ts";
import { fromByteString, toByteString } from "./byte-strings.ts";

export interface WireWatchResponse {
  created: boolean;
  canceled: boolean;
  compact_revision: string;
  cancel_reason: string;
  fragment: boolean;
  events: WireEvent[];
}

export interface FeedEvents {
  /** Reports the changes up to and including `revision`, without those of metadata keys. */
  onChanges(events: WatchEvent[], revision: number): void;
  /** Reports that a metadata key was written or, if `value` is undefined, deleted. */
  onMeta(name: string, value: { text: string; createRevision: number } | undefined): void;
  /** Reports a gap: events that the feed missed were compacted. The feed stops until `start` is called again. */
  onLost(reason: string): void;
  /** Reports that the watch has been disconnected for `disconnectTimeoutMs`. */
  onDisconnectTimeout(): void;
}

const maxBufferedEvents = 20_000;
const maxBufferedBytes = 32 << 20;
const disconnectTimeoutMs = 10_000;

export class Feed implements WatchHistory {
  readonly #connection: EtcdConnection;
  readonly #keys: KeySpace;
  readonly #listener: FeedEvents;
  #stream: AbortController | undefined;
  #buffer: WatchEvent[] = [];
  #bufferedBytes = 0;
  #oldest = 1;
  #revision = 0;
  #fragments: WireEvent[] = [];
  #disconnectedSinceMs: number | undefined;
  #retries = 0;
  #timer: NodeJS.Timeout | undefined;
  #closed = false;
  /** The highest compaction revision known to this node. */
  compactRevision = 0;

  constructor(connection: EtcdConnection, keys: KeySpace, events: FeedEvents) {
    this.#connection = connection;
    this.#keys = keys;
    this.#listener = events;
  }

  /** All events up to this revision have been published. */
  get revision(): number {
    return this.#revision;
  }

  /** All events from this revision on are in the buffer. */
  get oldest(): number {
    return this.#oldest;
  }

  start(revision: number): void {
    this.#revision = revision;
    this.#oldest = revision + 1;
    this.#buffer = [];
    this.#bufferedBytes = 0;
    this.#open();
  }

  /** Reopens a stalled watch on the next endpoint. */
  restart(): void {
    this.#connection.failOver();
    this.#open();
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#timer);
    this.#stream?.abort();
  }

  events(request: WatchRequest, fromRevision: number, limit: number) {
    const events: WatchEvent[] = [];
    for (const event of this.#buffer) {
      const modRevision = event.kv.modRevision;
      if (modRevision < fromRevision || !inKeyRange(event.kv.key, request.key, request.end)) continue;
      const last = events.at(-1)?.kv.modRevision;
      if (events.length >= limit && last !== undefined && last !== modRevision) return { events, upTo: last };
      events.push(event);
    }
    return { events, upTo: this.#revision };
  }

  #open(): void {
    if (this.#closed) return;
    clearTimeout(this.#timer);
    this.#stream?.abort();
    this.#stream = new AbortController();
    this.#fragments = [];
    const { signal } = this.#stream;
    const onResponse = (response: WireWatchResponse): void => this.#onResponse(response);
    const onClosed = (): void => {
      if (!signal.aborted) this.#onDisconnected();
    };
    this.#connection
      .stream("Watch", "Watch", watchRequest(this.#keys, this.#revision + 1), { onResponse, signal })
      .then(onClosed, onClosed);
  }

  #onResponse(response: WireWatchResponse): void {
    if (response.created) {
      this.#disconnectedSinceMs = undefined;
      this.#retries = 0;
    }
    if (response.canceled) {
      this.#stream?.abort();
      this.#stream = undefined;
      if (response.compact_revision !== "0") this.#listener.onLost("the missed events have been compacted");
      else this.#onDisconnected();
      return;
    }
    const wire = takeWholeRevisions(this.#fragments, response);
    if (wire.length > 0) this.#publish(wire);
  }

  #publish(wire: WireEvent[]): void {
    const changes: WatchEvent[] = [];
    for (const each of wire) {
      if (this.#keys.key(each.kv.key) === undefined) this.#publishMeta(each);
      else changes.push(this.#keys.event(each));
    }
    const revision = Number(wire.at(-1)?.kv.mod_revision);
    this.#addToBuffer(changes);
    this.#revision = revision;
    this.#listener.onChanges(changes, revision);
  }

  #publishMeta({ type, kv }: WireEvent): void {
    const name = toByteString(kv.key).slice(this.#keys.metaKey("").length);
    const createRevision = Number(kv.create_revision);
    this.#listener.onMeta(
      name,
      type === "PUT" ? { text: kv.value.toString("utf8"), createRevision } : undefined,
    );
  }

  #addToBuffer(changes: WatchEvent[]): void {
    for (const event of changes) {
      this.#buffer.push(event);
      this.#bufferedBytes += estimateBytes(event);
    }
    let drop = 0;
    for (const event of this.#buffer) {
      const fits = this.#buffer.length - drop <= maxBufferedEvents && this.#bufferedBytes <= maxBufferedBytes;
      // A revision is always evicted with all of its events.
      if (fits && event.kv.modRevision >= this.#oldest) break;
      this.#bufferedBytes -= estimateBytes(event);
      this.#oldest = event.kv.modRevision + 1;
      drop++;
    }
    this.#buffer.splice(0, drop);
  }

  #onDisconnected(): void {
    this.#stream = undefined;
    if (this.#closed) return;
    const now = performance.now();
    if (this.#disconnectedSinceMs === undefined) this.#disconnectedSinceMs = now;
    else if (now - this.#disconnectedSinceMs > disconnectTimeoutMs) {
      this.#disconnectedSinceMs = now;
      this.#listener.onDisconnectTimeout();
    }
    this.#connection.failOver();
    this.#timer = setTimeout(() => this.#open(), backoffMs({ initialMs: 50, maxMs: 1000 }, this.#retries++));
  }
}

/**
 * Adds the response's events to `pending`, and removes and returns those whose revision is complete. etcd splits up to
 * 1,000 revisions into fragments, which would be too large together.
 */
export function takeWholeRevisions(
  pending: WireEvent[],
  { events, fragment }: WireWatchResponse,
): WireEvent[] {
  pending.push(...events);
  const last = pending.at(-1)?.kv.mod_revision;
  return pending.splice(
    0,
    fragment ? pending.findIndex(({ kv }) => kv.mod_revision === last) : pending.length,
  );
}

/** Builds the request to watch all keys under the prefix. */
export function watchRequest(keys: KeySpace, fromRevision: number): object {
  return {
    create_request: {
      key: fromByteString(keys.prefix),
      range_end: fromByteString(prefixEnd(keys.prefix)),
      start_revision: fromRevision,
      prev_kv: true,
      fragment: true,
    },
  };
}

function estimateBytes({ kv, previous }: WatchEvent): number {
  return kv.key.length + kv.value.length + (previous?.value.length ?? 0) + 200;
}
