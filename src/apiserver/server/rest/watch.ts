/**
 * Implements WATCH. It sends the initial events, if requested, and then every change from the cache. Each event is
 * encoded once for all watchers with the same format. If the cache's feed fails, the watch is closed instead of
 * stalling.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Watch, WatchEvent } from "#lib/backend/backend.ts";
import { hasReason, StatusError } from "#lib/base/errors.ts";
import type { HttpResponse } from "#lib/base/http.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import { zeroOf } from "#kube/kinds/go/zero-values.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { ByteStream } from "./byte-stream.ts";
import { Entry } from "#apiserver/registry/cache/entry.ts";
import { areLoaded } from "#apiserver/registry/cache/entry-reader.ts";
import { batchesOf } from "#apiserver/registry/cache/evictable-entry.ts";
import type { ListedEntry } from "#apiserver/registry/cache/evictable-entry.ts";
import { entryLoader } from "#apiserver/registry/versions.ts";
import { eventOf } from "#apiserver/registry/cache/resource-cache.ts";
import type { CacheEvent } from "#apiserver/registry/cache/resource-cache.ts";
import type { Resource, StoredResource } from "#apiserver/registry/registry.ts";
import { badRequest, expiredError, internalError } from "#lib/base/status.ts";
import { transformObject } from "#apiserver/codec/encode.ts";
import { entryBytes, entryObject } from "#apiserver/registry/served-entry.ts";
import { encodeProtobufEvent } from "#apiserver/codec/protobuf-object.ts";
import type { Representation } from "#apiserver/codec/negotiate.ts";
import {
  matchesSelection,
  needsValues,
  parseResourceVersion,
  readListOptions,
  selectedName,
} from "./list-options.ts";
import type { ListOptions } from "./list-options.ts";
import { ConversionQueue } from "./conversion-queue.ts";
import { storedOf } from "#apiserver/registry/stored.ts";

type EventType = "ADDED" | "MODIFIED" | "DELETED";

const bookmarkIntervalMs = 60_000;
/** A selector may have to parse every entry, so initial events yield to the event loop after this time. */
const timeSliceMs = 5;
const defaultTimeoutMinSeconds = 1800;

export async function watchObjects(
  core: ApiCore,
  request: ResourceRequest,
  representation: Representation,
): Promise<HttpResponse> {
  const options = readListOptions(request.resource, request.query, true);
  const isSingleObject = request.info.parts.length > 1;
  if (isSingleObject && options.fields.length > 0 && selectedName(options) !== request.info.name)
    throw badRequest("fieldSelector metadata.name doesn't match requested name");
  const selection = isSingleObject
    ? {
        ...options,
        fields: [
          ...options.fields,
          { field: "metadata.name", operator: "=" as const, value: request.info.name },
        ],
      }
    : options;
  const session = new WatchSession(core, request, representation, selection);
  await session.start();
  return {
    status: 200,
    headers: {
      "content-type":
        representation.format === "protobuf"
          ? "application/vnd.kubernetes.protobuf;stream=watch"
          : "application/json",
    },
    body: session.stream,
  };
}

class WatchSession {
  readonly stream = new ByteStream();
  readonly #core: ApiCore;
  readonly #request: ResourceRequest;
  readonly #resource: Resource;
  readonly #representation: Representation;
  readonly #options: ListOptions;
  readonly #cleanups: (() => void)[] = [];
  /** Events at or below this revision have been sent, are queued for conversion, or were not requested. */
  #deliveredRevision = 0;
  /**
   * A revision that may have more events, because one transaction can change several quotas. Its events are sent
   * together.
   */
  #openRevision = 0;
  /** While set, live events are skipped, because the client must first receive older ones. */
  #isBehind = true;
  #sentHeaders = false;
  #stopReplay: (() => void) | undefined;
  #ended = false;
  /** Set if objects need a conversion webhook. It keeps pending events in order. */
  readonly #conversions: ConversionQueue | undefined;

  constructor(core: ApiCore, request: ResourceRequest, representation: Representation, options: ListOptions) {
    this.#core = core;
    this.#request = request;
    this.#resource = request.resource;
    this.#representation = representation;
    this.#options = options;
    const { converted } = request.resource;
    if (converted !== undefined)
      this.#conversions = new ConversionQueue(converted, (error) => this.#fail(error));
  }

  async start(): Promise<void> {
    const { hub } = this.#core;
    const options = this.#options;
    const cache = storedOf(this.#resource).cache;
    const startRevision = parseResourceVersion(options.resourceVersion, "cache");
    const sendsInitialEvents = options.sendInitialEvents ?? startRevision === 0;
    if (options.resourceVersion === "") await hub.waitForNewest();
    else if (sendsInitialEvents && startRevision > 0) await hub.waitFor(startRevision);
    cache.checkReadable(this.#request.resource.groupResource, this.#request.namespace, selectedName(options));
    this.#startTimers();
    this.#cleanups.push(
      cache.watch({ onEvent: (event) => this.#onLiveEvent(event), onBroken: () => this.#end() }),
    );
    if (sendsInitialEvents) {
      this.#deliveredRevision = hub.revision;
      this.#sendInitialEvents(cache.scan(this.#request.namespace)).catch((error: unknown) =>
        this.#fail(error),
      );
    } else {
      this.#deliveredRevision = startRevision > 0 ? startRevision : hub.revision;
      this.#catchUp();
    }
  }

  /** Handles a live event. A watch that is behind skips it, and replays it from history when it catches up. */
  #onLiveEvent(event: CacheEvent): void {
    if (this.#isBehind && event.revision !== this.#openRevision) return;
    this.#onEvent(event);
    if (!this.#isBehind && this.stream.isFull) this.#waitForReader(() => this.#catchUp());
  }

  /** Pauses until the client has drained the stream, so that events do not accumulate for a slow client. */
  #waitForReader(resume: () => void): void {
    this.#isBehind = true;
    this.stream.onceDrained(() => {
      if (!this.#ended) resume();
    });
  }

  /** Sends ADDED events for the entries, then catches up with later changes. It holds one batch of values at a time. */
  async #sendInitialEvents(all: readonly ListedEntry[]): Promise<void> {
    const { clock, hub } = this.#core;
    const load = entryLoader(hub.reader, this.#resource, this.#deliveredRevision);
    const loadsFirst = needsValues(this.#resource, this.#options);
    const matches = (entry: ListedEntry): boolean => matchesSelection(this.#options, entry);
    let sliceEndMs = clock.monotonicMs() + timeSliceMs;
    for (const batch of batchesOf(all)) {
      const selected = loadsFirst ? (await load(batch)).filter(matches) : batch.filter(matches);
      for (const entry of areLoaded(selected) ? selected : await load(selected)) {
        if (this.#ended) return;
        this.#send("ADDED", entry, undefined);
        if (this.stream.isFull)
          await new Promise<void>((resume) => {
            this.#waitForReader(resume);
          });
      }
      if (clock.monotonicMs() > sliceEndMs) {
        await nextTurn();
        sliceEndMs = clock.monotonicMs() + timeSliceMs;
      }
      if (this.#ended) return;
    }
    if (this.#options.sendInitialEvents === true && this.#options.allowWatchBookmarks)
      this.#sendBookmark(true);
    this.#catchUp();
  }

  /** Replays the events after the last delivered revision, then switches to live events. */
  #catchUp(): void {
    if (this.#ended) return;
    const history = storedOf(this.#resource).cache.since(this.#deliveredRevision);
    if (history === undefined) {
      this.#isBehind = true;
      this.#replayFromStore();
      return;
    }
    for (const [position, change] of history.entries()) {
      this.#onEvent(eventOf(change));
      if (this.stream.isFull && history[position + 1]?.revision !== change.revision) {
        this.#waitForReader(() => this.#catchUp());
        return;
      }
    }
    this.#isBehind = false;
  }

  /** Replays events that the cache no longer has from a backend watch, until the cache's history covers the rest. */
  #replayFromStore(): void {
    const stored = storedOf(this.#resource);
    const cache = stored.cache;
    const feed: { watch?: Watch } = {};
    let isDone = false;
    const stop = (): void => {
      isDone = true;
      feed.watch?.cancel();
    };
    feed.watch = this.#core.backend.watch(
      {
        key: stored.keyPrefix,
        end: `${stored.keyPrefix.slice(0, -1)}0`,
        fromRevision: this.#deliveredRevision + 1,
      },
      {
        onEvents: (events, revision) => {
          if (isDone) return;
          if (!events.every(canReplay)) {
            stop();
            return this.#fail(this.#tooOldError());
          }
          for (const event of events) this.#onEvent(toCacheEvent(stored, event));
          this.#deliveredRevision = Math.max(this.#deliveredRevision, revision);
          this.#openRevision = 0;
          const isFull = this.stream.isFull;
          if (!isFull && cache.since(this.#deliveredRevision) === undefined) return;
          stop();
          if (isFull) this.#waitForReader(() => this.#catchUp());
          else this.#catchUp();
        },
        onEnd: (error) => {
          if (isDone) return;
          isDone = true;
          if (error === undefined) return;
          this.#fail(hasReason(error, "Expired") ? this.#tooOldError() : error);
        },
      },
    );
    if (isDone || this.#ended) stop();
    this.#stopReplay = stop;
  }

  #tooOldError(): StatusError {
    return expiredError(`too old resource version: ${this.#deliveredRevision} (${this.#core.hub.revision})`);
  }

  #startTimers(): void {
    const { clock, random } = this.#core;
    const seconds =
      this.#options.timeoutSeconds || defaultTimeoutMinSeconds + random.integer(defaultTimeoutMinSeconds);
    const timeout = clock.setTimer(seconds * 1000, () => {
      if (this.#options.allowWatchBookmarks && !this.#isBehind) this.#sendBookmark(false);
      this.#end();
    });
    this.#cleanups.push(() => timeout.cancel());
    this.stream.onAbandon(() => this.#end());
    const onAbort = (): void => this.#end();
    this.#request.http.signal.addEventListener("abort", onAbort, { once: true });
    this.#cleanups.push(() => this.#request.http.signal.removeEventListener("abort", onAbort));
    if (this.#options.allowWatchBookmarks) this.#scheduleBookmark();
  }

  #scheduleBookmark(): void {
    const timer = this.#core.clock.setTimer(bookmarkIntervalMs, () => {
      if (this.#ended) return;
      if (!this.#isBehind) this.#sendBookmark(false);
      this.#cleanups.splice(this.#cleanups.indexOf(cancel), 1);
      this.#scheduleBookmark();
    });
    const cancel = (): void => timer.cancel();
    this.#cleanups.push(cancel);
  }

  #onEvent(event: CacheEvent): void {
    if (event.revision <= this.#deliveredRevision && event.revision !== this.#openRevision) return;
    this.#openRevision = event.revision;
    this.#deliveredRevision = event.revision;
    const namespace = this.#request.namespace;
    if (namespace !== "" && event.entry.namespace !== namespace) return;
    if (this.#conversions === undefined) this.#deliver(event);
    else this.#deliverConverted(this.#conversions, event);
  }

  /** Converts an event to the watched version and delivers it. All watches of that version still share its frames. */
  #deliverConverted(conversions: ConversionQueue, event: CacheEvent): void {
    const { previous, frames, type, revision } = event;
    // A DELETED event carries the previous state, whose conversion is probably cached.
    const states = type === "DELETED" ? [] : [event.entry];
    if (previous !== undefined) states.push(previous);
    conversions.push(states, (served) => {
      const before = previous === undefined ? undefined : served.at(-1);
      const entry = type === "DELETED" ? before?.atRevision(revision) : served[0];
      if (entry !== undefined) this.#deliver({ type, entry, previous: before, revision, frames });
    });
  }

  #deliver(event: CacheEvent): void {
    const options = this.#options;
    const isMatch = event.type !== "DELETED" && matchesSelection(options, event.entry);
    const wasMatch = event.previous !== undefined && matchesSelection(options, event.previous);
    if (isMatch) this.#send(wasMatch ? "MODIFIED" : "ADDED", event.entry, event);
    else if (wasMatch && event.type === "DELETED") this.#send("DELETED", event.entry, event);
    else if (wasMatch && event.previous !== undefined) {
      this.#send("DELETED", event.previous.atRevision(event.revision), undefined);
    }
  }

  #send(type: EventType, entry: Entry, event: CacheEvent | undefined): void {
    this.#core.meter.recordWatchEvent(this.#resource);
    this.#write(this.#frame(type, entry, event));
  }

  #frame(type: EventType, entry: Entry, event: CacheEvent | undefined): Buffer {
    const isTable = this.#representation.as?.kind === "Table";
    if (event?.frames === undefined || isTable) return this.#encode(type, entry);
    const as = this.#representation.as;
    const key = `${type} ${this.#resource.groupVersion} ${this.#representation.format} ${as?.kind ?? ""} ${as?.version ?? ""}`;
    const cached = event.frames.get(key);
    if (cached !== undefined) return cached;
    const frame = this.#encode(type, entry);
    event.frames.set(key, frame);
    return frame;
  }

  #encode(type: EventType, entry: Entry): Buffer {
    if (this.#representation.as === undefined && this.#representation.format === "json") {
      return entryBytes(this.#resource, entry, `{"type":"${type}","object":`, "}\n");
    }
    return this.#encodeTransformed(type, entryObject(this.#resource, entry));
  }

  /** Encodes an event, as a Table or as metadata if requested. Only the first Table includes column definitions. */
  #encodeTransformed(type: string, object: KubeObject): Buffer {
    const context = { query: this.#request.query, nowMs: this.#core.clock.nowMs() };
    const headers = !this.#sentHeaders;
    this.#sentHeaders = true;
    return this.#encodeEvent(
      type,
      transformObject(this.#resource, object, this.#representation, context, { headers }),
    );
  }

  #encodeEvent(type: string, object: unknown): Buffer {
    return this.#representation.format === "protobuf"
      ? encodeProtobufEvent(type, object as Record<string, unknown>)
      : Buffer.from(`${JSON.stringify({ type, object })}\n`);
  }

  /** Delivers immediately, or after the pending events if a conversion webhook is in use. */
  #deliverInOrder(entries: readonly Entry[], deliver: (entries: readonly Entry[]) => void): void {
    if (this.#conversions === undefined) deliver(entries);
    else this.#conversions.push(entries, deliver);
  }

  /** Sends a BOOKMARK with the revision up to which the client has received all events. */
  #sendBookmark(endsInitialEvents: boolean): void {
    const revision = Math.max(
      this.#deliveredRevision,
      endsInitialEvents ? this.#deliveredRevision : this.#core.hub.revision,
    );
    const { kind, groupVersion } = this.#resource;
    const zero = findSchema(kind.schemaName) === undefined ? {} : zeroOf(kind.schemaName);
    const metadata = {
      resourceVersion: String(revision),
      ...(endsInitialEvents ? { annotations: { "k8s.io/initial-events-end": "true" } } : {}),
    };
    const object = { kind: kind.kind, apiVersion: groupVersion, ...zero, metadata };
    this.#deliverInOrder([], () => this.#write(this.#encodeTransformed("BOOKMARK", object)));
  }

  #fail(error: unknown): void {
    const status = error instanceof StatusError ? error : internalError(error);
    this.#write(this.#encodeEvent("ERROR", status.toStatus()));
    this.#end();
  }

  #write(frame: Buffer): void {
    if (!this.#ended) this.stream.write(frame);
  }

  #end(): void {
    if (this.#ended) return;
    this.#ended = true;
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
    this.#stopReplay?.();
    this.stream.end();
  }
}

/** False if a value cannot be decrypted, or the previous value is compacted. The client must then list again. */
function canReplay({ kv, previous }: WatchEvent): boolean {
  return (kv.failure ?? previous?.failure) === undefined && (previous !== undefined || kv.version === 1);
}

function toCacheEvent({ codec, keyPrefix }: StoredResource, event: WatchEvent): CacheEvent {
  const previous = event.previous && Entry.fromKeyValue(codec, keyPrefix, event.previous);
  const revision = event.kv.modRevision;
  if (event.type === "delete") return eventOf({ type: "DELETED", entry: previous!, previous, revision });
  const entry = Entry.fromKeyValue(codec, keyPrefix, event.kv);
  return eventOf({ type: previous === undefined ? "ADDED" : "MODIFIED", entry, previous, revision });
}
