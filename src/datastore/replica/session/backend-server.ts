/**
 * The server side of a backend session, which serves another thread or node. It executes the client's requests on a
 * `Backend` (Trivet's key-value storage interface). While the client is not reading, watches pause and later resume from
 * the same revision (`lib/backend/served-watch.ts`), and large reads are postponed.
 */

import type { Backend, RangeRequest, WatchEvent, WatchRequest } from "#lib/backend/backend.ts";
import { runLeaseCall } from "#lib/backend/leases.ts";
import { sizeOfRange } from "#lib/backend/pages.ts";
import { ServedWatch } from "#lib/backend/served-watch.ts";
import { toError } from "#lib/base/errors.ts";
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import {
  readRangeRequest,
  readTransaction,
  readWatchRequest,
  writeRangeResult,
  writeTransactionResult,
  writeWatchEvent,
} from "#datastore/store/backend-records.ts";
import { ByteReader, ByteWriter } from "#datastore/store/bytes.ts";
import type { SessionLink } from "./backend-session.ts";
import { Outbox, toClient, toServer } from "./backend-session.ts";
import { writeError } from "../peers/frames.ts";
import { SendWindow } from "./send-window.ts";
import { readLeaseCall } from "../peers/peer-messages.ts";

/** A shared buffer, whose content is valid only within one call. */
const bodyScratch = new ByteWriter(4096);
/** Larger than a page, and much smaller than the limit of a frame between members. */
const pieceBytes = 4 << 20;
const smallResultBytes = 4 << 10;

export class BackendServer {
  readonly #backend: Backend;
  readonly #outbox: Outbox;
  readonly #window: SendWindow;
  readonly #watches = new Map<number, ServedWatch>();
  #stopLeadership: (() => void) | undefined;
  #received = 0;
  /** Set for one part after "obeysQuota". */
  #obeysQuota = false;
  #closed = false;
  #understandsPieces = false;
  /** The reads whose results did not fit in the window, oldest first. */
  readonly #postponed: { id: number; request: RangeRequest }[] = [];
  #isRepeatingRead = false;
  /** The content of the last "events" message. */
  #lastEvents: { events: readonly WatchEvent[]; revision: number } | undefined;

  constructor(backend: Backend, link: SessionLink, windowBytes?: number) {
    this.#backend = backend;
    this.#window = new SendWindow(windowBytes);
    this.#outbox = new Outbox(
      {
        send: (message) => {
          this.#window.onSent(message.length);
          return link.send(message);
        },
        later: (flush) => link.later(flush),
      },
      () => this.close(),
      () => !this.#closed && !this.#window.isFullForResponses(0),
    );
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Processes a message from the client. If it is malformed, closes the session and throws MalformedError. */
  receive(message: Uint8Array): void {
    if (this.#closed) return;
    const reader = new ByteReader(message);
    if (reader.integer() !== ++this.#received) {
      this.close();
      return;
    }
    try {
      while (!reader.done) this.#handlePart(reader);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#stopLeadership?.();
    for (const watch of this.#watches.values()) watch.cancel();
    this.#watches.clear();
  }

  #handlePart(reader: ByteReader): void {
    const type = toServer[reader.byte()];
    const backend = this.#backend;
    const obeysQuota = this.#obeysQuota;
    this.#obeysQuota = type === "obeysQuota";
    switch (type) {
      case "range": {
        const id = reader.integer();
        void this.#read(id, readRangeRequest(reader));
        return;
      }
      case "transact": {
        const id = reader.integer();
        const transaction = readTransaction(reader);
        if (obeysQuota) transaction.obeysQuota = true;
        void this.#respond(id, backend.transact(transaction), writeTransactionResult);
        return;
      }
      case "readRevision":
        void this.#respond(
          reader.integer(),
          backend.readRevision(),
          (out, revision) => void out.integer(revision),
        );
        return;
      case "compact": {
        const id = reader.integer();
        void this.#respond(id, backend.compact(reader.integer()), () => undefined);
        return;
      }
      case "status":
        void this.#respond(
          reader.integer(),
          backend.status(),
          (out, status) => void out.text(JSON.stringify(status)),
        );
        return;
      case "lease": {
        const id = reader.integer();
        const call = readLeaseCall(reader.text());
        void this.#respond(
          id,
          runLeaseCall(backend.leases, call),
          (out, result) => void out.text(JSON.stringify(result)),
        );
        return;
      }
      case "watch":
        this.#watch(reader.integer(), readWatchRequest(reader));
        return;
      case "cancel":
        this.#watches.get(reader.integer())?.cancel();
        return;
      case "leadership":
        this.#stopLeadership ??= backend.onLeadership(({ leading, term }) => {
          if (!this.#closed)
            this.#outbox.open().byte(toClient.indexOf("leadership")).boolean(leading).integer(term);
        });
        return;
      case "acknowledges":
      case "understandsSame":
      case "obeysQuota":
        return;
      case "understandsPieces":
        this.#understandsPieces = true;
        return;
      case "acknowledged":
        this.#window.onAcknowledged();
        this.#outbox.sendQueued();
        void this.#repeatPostponedReads();
        if (this.#window.canResume) for (const watch of this.#watches.values()) watch.resume();
        return;
      default:
        this.#outbox.open().byte(toClient.indexOf("pong"));
    }
  }

  get #isCongested(): boolean {
    return this.#window.isFullForResponses(this.#outbox.pendingBytes);
  }

  /** A read can be repeated, so a large result is dropped rather than buffered. */
  async #read(id: number, request: RangeRequest, mayPostpone = true): Promise<void> {
    try {
      const result = await this.#backend.range(request);
      if (mayPostpone && this.#isCongested && sizeOfRange(result) > smallResultBytes)
        this.#postponed.push({ id, request });
      else this.#send("result", id, (out) => writeRangeResult(out, result));
    } catch (error) {
      this.#send("error", id, (out) => writeError(out, toError(error)));
    }
  }

  async #repeatPostponedReads(): Promise<void> {
    if (this.#isRepeatingRead) return;
    this.#isRepeatingRead = true;
    while (this.#postponed.length > 0 && !this.#isCongested && !this.#closed) {
      const { id, request } = this.#postponed.shift()!;
      await this.#read(id, request, false);
    }
    this.#isRepeatingRead = false;
  }

  #watch(id: number, request: WatchRequest): void {
    const watch = new ServedWatch(this.#backend, request, {
      isFull: (events, revision) =>
        !this.#isSame(events, revision) && this.#window.isFull(this.#outbox.pendingBytes),
      onEvents: (events, revision) => this.#sendEvents(id, events, revision),
      onEnd: (error) => {
        this.#watches.delete(id);
        if (error !== undefined) this.#send("end", id, (out) => writeError(out, error));
      },
    });
    this.#watches.set(id, watch);
    watch.resume();
  }

  /** Watches that get the same events are called consecutively with the same array, so the events are sent once. */
  #sendEvents(id: number, events: readonly WatchEvent[], revision: number): void {
    if (this.#isSame(events, revision)) {
      this.#outbox.open().byte(toClient.indexOf("same")).integer(id);
      return;
    }
    this.#lastEvents = { events, revision };
    this.#send("events", id, (out) => {
      out.list(events, (event) => writeWatchEvent(out, event)).integer(revision);
    });
  }

  #isSame(events: readonly WatchEvent[], revision: number): boolean {
    const last = this.#lastEvents;
    return last?.events === events && last.revision === revision;
  }

  async #respond<T>(id: number, work: Promise<T>, write: (out: ByteWriter, value: T) => void): Promise<void> {
    try {
      const value = await work;
      this.#send("result", id, (out) => write(out, value));
    } catch (error) {
      this.#send("error", id, (out) => writeError(out, toError(error)));
    }
  }

  #send(type: (typeof toClient)[number], id: number, write: (out: ByteWriter) => void): void {
    if (this.#closed) return;
    write(bodyScratch.restart());
    let body = bodyScratch.view();
    collectAfterLargeValue(body.length);
    for (; this.#understandsPieces && body.length > pieceBytes; body = body.subarray(pieceBytes))
      this.#outbox.open().byte(toClient.indexOf("piece")).bytes(body.subarray(0, pieceBytes));
    this.#outbox.open().byte(toClient.indexOf(type)).integer(id).bytes(body);
  }
}
