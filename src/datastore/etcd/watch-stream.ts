/**
 * Implements etcd's Watch service on a `Backend` (Trivet's key-value storage interface). Each gRPC stream carries many
 * watches, which are identified by ID.
 */
import type { Backend, WatchEvent } from "#lib/backend/backend.ts";
import { ServedWatch } from "#lib/backend/served-watch.ts";
import { hasReason, StatusError } from "#lib/base/errors.ts";
import type { ResponseHeader } from "./responses.ts";
import { writeHeader } from "./responses.ts";
import type { MessageHandler, StreamingCall } from "#lib/http2/grpc/call.ts";
import { WireReader } from "#lib/protobuf/reader.ts";
import { LeaderWatch } from "./leader-watch.ts";
import type { ResponseWriter, Service } from "./rpc.ts";
import { encodeMessage } from "./rpc.ts";
import type { StatusCache } from "./status-cache.ts";
import type { EventFormat } from "./watch-encoding.ts";
import { WatchEncoder } from "./watch-encoding.ts";
import type { WatchCreateRequest } from "./watch-requests.ts";
import { readWatchRequest } from "./watch-requests.ts";

interface Watcher {
  watch: ServedWatch;
  /** All events up to this revision have been sent. */
  syncedRevision: number;
  progressNotify: boolean;
  /** True if no event was sent in the current progress interval. */
  idle: boolean;
}

/** A WatchResponse without its header. */
interface WatchResponse {
  id: string;
  created?: boolean;
  canceled?: boolean;
  compactRevision?: number;
  cancelReason?: string;
  fragment?: boolean;
  /** The events, already encoded. */
  events?: Uint8Array;
}

/** The watches of a stream pause while this much is unread, and then resume from the history. */
const windowBytes = 4 << 20;
/** The stream fails if a client keeps sending requests, and leaves more than this unread. */
const maxUnsentBytes = 64 << 20;
/** The watch ID of a response that applies to no watch or to all watches. */
const noWatch = "-1";

export function watchService(backend: Backend, status: StatusCache, progressIntervalMs: number): Service {
  const encoder = new WatchEncoder();
  const leaderWatch = new LeaderWatch(backend);
  return {
    Watch: {
      streaming: (call) =>
        new ServerWatchStream(backend, status, encoder, call, progressIntervalMs, leaderWatch.guard(call)),
    },
  };
}

class ServerWatchStream implements MessageHandler {
  readonly #backend: Backend;
  readonly #status: StatusCache;
  readonly #encoder: WatchEncoder;
  readonly #call: StreamingCall;
  readonly #timer: NodeJS.Timeout;
  readonly #unguard: () => void;
  readonly #watches = new Map<string, Watcher>();
  /** The revisions of pending progress requests. Each is reported once every watch has reached it. */
  #pendingProgress: number[] = [];
  #nextId = 0;
  #ended = false;
  /** Keeps responses in order, although each one first awaits its header. */
  #sendQueue: Promise<void> = Promise.resolve();
  /** The size of the events in `#sendQueue`. */
  #queuedBytes = 0;
  #isWaitingToResume = false;

  constructor(
    backend: Backend,
    status: StatusCache,
    encoder: WatchEncoder,
    call: StreamingCall,
    progressIntervalMs: number,
    unguard: () => void,
  ) {
    this.#backend = backend;
    this.#status = status;
    this.#encoder = encoder;
    this.#call = call;
    this.#unguard = unguard;
    this.#timer = setInterval(() => this.#notifyProgress(), progressIntervalMs);
  }

  async onMessage(message: Buffer): Promise<void> {
    const request = readWatchRequest(new WireReader(message));
    if (request.type === "create") await this.#create(request.options);
    else if (request.type === "cancel") this.#cancel(request.id);
    else await this.#requestProgress();
  }

  onEnd(): void {
    this.#close();
    void this.#sendQueue.then(() => this.#call.end());
  }

  onClose(): void {
    this.#close();
  }

  async #create(options: WatchCreateRequest): Promise<void> {
    const revision = await this.#backend.readRevision();
    if (this.#ended) return;
    const { key, end } = options;
    const reason = this.#validate(options.id, key, end);
    if (reason !== undefined) {
      this.#send(revision, { id: noWatch, created: true, canceled: true, cancelReason: reason });
      return;
    }
    const id = options.id === "0" ? this.#freeId() : options.id;
    const from = options.startRevision > 0 ? options.startRevision : revision + 1;
    this.#send(revision, { id, created: true });
    const request = { key, ...(end === undefined ? {} : { end }), fromRevision: from };
    const watcher: Watcher = {
      watch: new ServedWatch(this.#backend, request, {
        isFull: (events) => events.length > 0 && this.#mustPause(),
        onEvents: (events, syncedRevision) =>
          this.#onEvents(id, watcher, options.format, events, syncedRevision),
        onEnd: (error) => this.#onEnd(id, watcher, error),
      }),
      syncedRevision: from - 1,
      progressNotify: options.progressNotify,
      idle: true,
    };
    this.#watches.set(id, watcher);
    watcher.watch.resume();
  }

  /** If this returns true, the watches resume once the client has read everything. */
  #mustPause(): boolean {
    if (this.#queuedBytes + this.#call.unsentBytes() < windowBytes) return false;
    if (!this.#isWaitingToResume) void this.#resumeWhenSent();
    return true;
  }

  async #resumeWhenSent(): Promise<void> {
    this.#isWaitingToResume = true;
    await this.#sendQueue;
    await this.#call.sent();
    this.#isWaitingToResume = false;
    for (const { watch } of this.#watches.values()) watch.resume();
  }

  #validate(id: string, key: string, end: string | undefined): string | undefined {
    if (end !== undefined && end !== "\0" && key >= end) return "mvcc: watcher range is empty";
    if (id !== "0" && this.#watches.has(id)) return "mvcc: duplicate watch ID provided on the WatchStream";
    return undefined;
  }

  #freeId(): string {
    while (this.#watches.has(String(this.#nextId))) this.#nextId++;
    return String(this.#nextId++);
  }

  #cancel(id: string): void {
    const watcher = this.#watches.get(id);
    if (watcher === undefined) return;
    this.#watches.delete(id);
    watcher.watch.cancel();
    this.#send(watcher.syncedRevision, { id, canceled: true });
    this.#sendPendingProgress();
  }

  #onEvents(
    id: string,
    watcher: Watcher,
    format: EventFormat,
    events: readonly WatchEvent[],
    syncedRevision: number,
  ): void {
    watcher.syncedRevision = Math.max(watcher.syncedRevision, syncedRevision);
    const fragments = this.#encoder.encode(events, format);
    for (const [index, encoded] of fragments.entries()) {
      watcher.idle = false;
      this.#send(syncedRevision, { id, fragment: index < fragments.length - 1, events: encoded });
    }
    this.#sendPendingProgress();
  }

  #onEnd(id: string, watcher: Watcher, error: Error | undefined): void {
    if (error === undefined || this.#watches.get(id) !== watcher) return;
    this.#watches.delete(id);
    if (hasReason(error, "Expired")) void this.#endCompacted(id, error);
    // Any other error fails the whole stream. Clients then resume after the last revision that they received.
    else this.#fail(error);
  }

  async #endCompacted(id: string, error: Error): Promise<void> {
    try {
      const { compactRevision, revision } = await this.#backend.status();
      this.#send(revision, {
        id,
        canceled: true,
        compactRevision,
        cancelReason: error.message,
      });
    } catch (failure) {
      this.#fail(failure);
    }
  }

  /** Queues a progress response, which is sent once every watch on this stream has reached the current revision. */
  async #requestProgress(): Promise<void> {
    this.#pendingProgress.push(await this.#backend.readRevision());
    this.#sendPendingProgress();
  }

  #sendPendingProgress(): void {
    if (this.#pendingProgress.length === 0) return;
    const syncedRevision = Math.min(...[...this.#watches.values()].map((each) => each.syncedRevision));
    const due = this.#pendingProgress.filter((revision) => revision <= syncedRevision);
    this.#pendingProgress = this.#pendingProgress.filter((revision) => revision > syncedRevision);
    for (const revision of due) this.#send(revision, { id: noWatch });
  }

  #notifyProgress(): void {
    for (const [id, watcher] of this.#watches) {
      if (watcher.progressNotify && watcher.idle && watcher.syncedRevision > 0)
        this.#send(watcher.syncedRevision, { id });
      watcher.idle = true;
    }
  }

  #send(revision: number, response: WatchResponse): void {
    if (this.#call.unsentBytes() > maxUnsentBytes) {
      this.#fail(new StatusError("ServiceUnavailable", "trivet: the client reads watch events too slowly"));
      return;
    }
    const eventBytes = response.events?.length ?? 0;
    this.#queuedBytes += eventBytes;
    this.#sendQueue = this.#sendQueue
      .then(async () => {
        const header = await this.#status.header(revision);
        this.#queuedBytes -= eventBytes;
        this.#call.send(encodeMessage(watchResponseWriter(header, response)));
      })
      .catch((error: unknown) => this.#fail(error));
  }

  #fail(error: unknown): void {
    if (this.#ended) return;
    this.#close();
    this.#call.fail(error);
  }

  #close(): void {
    this.#ended = true;
    clearInterval(this.#timer);
    this.#unguard();
    for (const { watch } of this.#watches.values()) watch.cancel();
    this.#watches.clear();
  }
}

function watchResponseWriter(header: ResponseHeader, response: WatchResponse): ResponseWriter {
  const { id, created = false, canceled = false, compactRevision = 0, cancelReason = "" } = response;
  return (out) => {
    writeHeader(out, header).decimal(2, id).flag(3, created).flag(4, canceled);
    out
      .number(5, compactRevision)
      .text(6, cancelReason)
      .flag(7, response.fragment === true);
    if (response.events !== undefined) out.raw(response.events);
  };
}
