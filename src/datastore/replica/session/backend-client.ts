/**
 * The client side of a backend session. It proxies a `Backend` (Trivet's key-value storage interface) that runs in
 * another thread or on another node.
 */

import type {
  Backend,
  BackendStatus,
  Leadership,
  RangeRequest,
  RangeResult,
  Transaction,
  TransactionResult,
  Watch,
  WatchEvent,
  WatchRequest,
  WatchSink,
} from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Leases } from "#lib/backend/leases.ts";
import { remoteLeases } from "#lib/backend/leases.ts";
import { PendingMap } from "#lib/base/pending-map.ts";
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import {
  readRangeResult,
  readTransactionResult,
  readWatchEvent,
  writeRangeRequest,
  writeTransaction,
  writeWatchRequest,
} from "#datastore/store/backend-records.ts";
import type { ByteWriter } from "#datastore/store/bytes.ts";
import { ByteReader } from "#datastore/store/bytes.ts";
import type { SessionLink } from "./backend-session.ts";
import { acknowledgedBytes, connectionLostError, Outbox, toClient, toServer } from "./backend-session.ts";
import { overloadError, timeoutError } from "../errors.ts";
import { readError } from "../peers/frames.ts";
import { decodePeerJson } from "../peers/peer-messages.ts";

interface Call {
  deadlineMs: number;
  isWrite: boolean;
  putBytes: number;
  resolve(reader: ByteReader): void;
  reject(error: Error): void;
}

const maxCalls = 16384;
/** Less than the send queue of a connection between members, which would end the session if it overflowed. */
const maxPendingPutBytes = 24 << 20;

export class BackendClient implements Backend {
  readonly #outbox: Outbox;
  readonly #nowMs: () => number;
  readonly #timeoutMs: number;
  readonly #calls = new PendingMap<Call>();
  readonly #watches = new Map<number, WatchSink>();
  readonly #leadershipCallbacks = new Set<(leadership: Leadership) => void>();
  #leadership: Leadership | undefined;
  #leadershipSubscribed = false;
  #lastId = 0;
  #received = 0;
  /** The sum of `putBytes` in `#calls`, until the session fails. */
  #pendingPutBytes = 0;
  /** The start of the next body. */
  readonly #pieces: Uint8Array[] = [];
  /** The last events received for any watch. A "same" message refers to them. */
  #lastEvents: { events: readonly WatchEvent[]; revision: number } = { events: [], revision: 0 };
  /** The received bytes that have not been acknowledged yet. */
  #receivedBytes = 0;
  #lastReceivedMs: number;
  #failure: Error | undefined;
  readonly leases: Leases = remoteLeases((call) =>
    this.#call(
      "lease",
      (out) => void out.text(JSON.stringify(call)),
      (reader) => decodePeerJson(reader.text(), "lease response"),
    ),
  );

  /** `nowMs` must be monotonic. `timeoutMs` is a fallback for calls that the server fails to time out. */
  constructor(link: SessionLink, nowMs: () => number, timeoutMs = 12_000) {
    this.#outbox = new Outbox(link, () => this.fail(connectionLostError()));
    this.#nowMs = nowMs;
    this.#timeoutMs = timeoutMs;
    this.#lastReceivedMs = nowMs();
    this.#outbox.open().byte(toServer.indexOf("acknowledges"));
    this.#outbox.open().byte(toServer.indexOf("understandsSame"));
    this.#outbox.open().byte(toServer.indexOf("understandsPieces"));
  }

  /** The error that ended the session, or undefined while it is open. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  range(request: RangeRequest): Promise<RangeResult> {
    return this.#call("range", (out) => writeRangeRequest(out, request), readRangeResult);
  }

  transact(transaction: Transaction): Promise<TransactionResult> {
    return this.#call(
      "transact",
      (out) => writeTransaction(out, transaction),
      readTransactionResult,
      putBytesOf(transaction),
      transaction.obeysQuota,
    );
  }

  readRevision(): Promise<number> {
    return this.#call(
      "readRevision",
      () => undefined,
      (reader) => reader.integer(),
    );
  }

  compact(revision: number): Promise<void> {
    return this.#call(
      "compact",
      (out) => void out.integer(revision),
      () => undefined,
    );
  }

  status(): Promise<BackendStatus> {
    return this.#call(
      "status",
      () => undefined,
      (reader) => decodePeerJson(reader.text(), "status") as BackendStatus,
    );
  }

  watch(request: WatchRequest, sink: WatchSink): Watch {
    if (this.#failure !== undefined) throw this.#failure;
    const id = ++this.#lastId;
    this.#watches.set(id, sink);
    const out = this.#outbox.open().byte(toServer.indexOf("watch")).integer(id);
    writeWatchRequest(out, request);
    return { cancel: () => this.#cancel(id) };
  }

  /** Reports `leading: false` until the server has sent the actual leadership. */
  onLeadership(callback: (leadership: Leadership) => void): () => void {
    this.#leadershipCallbacks.add(callback);
    if (!this.#leadershipSubscribed && this.#failure === undefined) {
      this.#leadershipSubscribed = true;
      this.#outbox.open().byte(toServer.indexOf("leadership"));
    }
    callback(this.#leadership ?? { leading: false, term: 0 });
    return () => this.#leadershipCallbacks.delete(callback);
  }

  async close(): Promise<void> {
    this.fail(new StatusError("ServiceUnavailable", "the datastore has been closed"));
  }

  /** Processes a message from the server. If it is malformed, closes the session and throws MalformedError. */
  receive(message: Uint8Array): void {
    if (this.#failure !== undefined) return;
    this.#lastReceivedMs = this.#nowMs();
    const reader = new ByteReader(message);
    if (reader.integer() !== ++this.#received) {
      this.fail(connectionLostError());
      return;
    }
    try {
      while (!reader.done && this.#failure === undefined) this.#handlePart(reader);
    } catch (error) {
      this.fail(connectionLostError());
      throw error;
    }
    collectAfterLargeValue(message.length);
    this.#receivedBytes += message.length;
    for (; this.#receivedBytes >= acknowledgedBytes; this.#receivedBytes -= acknowledgedBytes)
      this.#outbox.open().byte(toServer.indexOf("acknowledged"));
  }

  /** Pings the server and enforces the timeouts. Must be called periodically. */
  tick(idleTimeoutMs: number): void {
    if (this.#failure !== undefined) return;
    const now = this.#nowMs();
    if (now - this.#lastReceivedMs > idleTimeoutMs) {
      this.fail(connectionLostError());
      return;
    }
    this.#outbox.open().byte(toServer.indexOf("ping"));
    for (const [id, call] of this.#calls.entries())
      if (now >= call.deadlineMs) this.#takeCall(id)?.reject(timeoutError());
  }

  /** Closes the session and fails all pending calls and watches. */
  fail(error: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    const calls = this.#calls.takeAll();
    const watches = [...this.#watches.values()];
    this.#watches.clear();
    // A write that was sent may have been executed, so its outcome is unknown.
    for (const call of calls) call.reject(call.isWrite ? timeoutError() : error);
    for (const sink of watches) sink.onEnd(error);
    this.#notifyLeadership({ leading: false, term: this.#leadership?.term ?? 0 });
  }

  #call<T>(
    method: (typeof toServer)[number],
    write: (out: ByteWriter) => void,
    read: (reader: ByteReader) => T,
    putBytes = 0,
    obeysQuota = false,
  ): Promise<T> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#calls.size >= maxCalls || this.#pendingPutBytes + putBytes > maxPendingPutBytes)
      return Promise.reject(overloadError());
    this.#pendingPutBytes += putBytes;
    const id = ++this.#lastId;
    if (obeysQuota) this.#outbox.open().byte(toServer.indexOf("obeysQuota"));
    write(this.#outbox.open().byte(toServer.indexOf(method)).integer(id));
    return new Promise((resolve, reject) => {
      this.#calls.add(id, {
        deadlineMs: this.#nowMs() + this.#timeoutMs,
        isWrite: method === "transact" || method === "compact" || method === "lease",
        putBytes,
        resolve: (reader) => resolve(read(reader)),
        reject,
      });
    });
  }

  #takeCall(id: number): Call | undefined {
    const call = this.#calls.take(id);
    this.#pendingPutBytes -= call?.putBytes ?? 0;
    return call;
  }

  #cancel(id: number): void {
    const sink = this.#watches.get(id);
    if (sink === undefined) return;
    this.#watches.delete(id);
    this.#outbox.open().byte(toServer.indexOf("cancel")).integer(id);
    sink.onEnd(undefined);
  }

  #handlePart(reader: ByteReader): void {
    const type = toClient[reader.byte()];
    if (type === "pong") return;
    if (type === "leadership") {
      this.#notifyLeadership({ leading: reader.boolean(), term: reader.integer() });
      return;
    }
    if (type === "piece") {
      this.#pieces.push(reader.bytes());
      return;
    }
    const id = reader.integer();
    if (type === "same") {
      this.#watches.get(id)?.onEvents(this.#lastEvents.events, this.#lastEvents.revision);
      return;
    }
    // Consume the body even if its call or watch is gone, because the next part follows it.
    const end = reader.bytes();
    const body = new ByteReader(
      this.#pieces.length === 0 ? end : Buffer.concat([...this.#pieces.splice(0), end]),
    );
    if (type === "events") {
      this.#lastEvents = { events: body.list(() => readWatchEvent(body)), revision: body.integer() };
      this.#watches.get(id)?.onEvents(this.#lastEvents.events, this.#lastEvents.revision);
    } else if (type === "end") {
      const error = readError(body);
      const sink = this.#watches.get(id);
      this.#watches.delete(id);
      sink?.onEnd(error);
    } else {
      const call = this.#takeCall(id);
      if (type === "result") call?.resolve(body);
      else call?.reject(readError(body));
    }
  }

  #notifyLeadership(leadership: Leadership): void {
    this.#leadership = leadership;
    for (const callback of this.#leadershipCallbacks) callback(leadership);
  }
}

function putBytesOf({ success, failure }: Transaction): number {
  let bytes = 0;
  for (const operation of success.concat(failure)) {
    if (operation.type === "put") bytes += operation.value.length;
    else if (operation.type === "txn") bytes += putBytesOf(operation.txn);
  }
  return bytes;
}
