/**
 * The protocol of a backend session, which gives remote access to a `Backend` (Trivet's key-value storage interface).
 * See `backend-client.ts` and `backend-server.ts`. Sessions connect the threads of a node, and a datastore member
 * without data (a spare) to a member that has it.
 *
 * The parts written in one event loop iteration are sent as numbered messages of about 1 MiB at most. If a message is lost
 * or the other side stops responding, all pending calls and watches fail. The client acknowledges received bytes, so that
 * the server does not buffer events or reads for a slow client (`send-window.ts`).
 */

import { StatusError } from "#lib/base/errors.ts";
import { ByteWriter } from "#datastore/store/bytes.ts";

/** The transport to the other side. `send` returns false if the message was dropped. */
export interface SessionLink {
  send(message: Uint8Array<ArrayBuffer>): boolean;
  /** Calls back at the end of the current event loop iteration. */
  later(flush: () => void): void;
}

/**
 * The part types from client to server. New types must be appended and have no payload, because a server treats
 * unknown types as "ping".
 * - "acknowledged": the client has processed another `acknowledgedBytes`.
 * - "acknowledges" and "understandsSame": a server of capability 5 needs them to use flow control and "same", which
 *   repeats the last "events" for another watch.
 * - "understandsPieces": the server may send the start of a large body as "piece" parts, so that it fits in frames.
 * - "obeysQuota": sets that field of the next "transact". It is not part of a transaction in the Raft log.
 */
export const toServer = [
  "range",
  "transact",
  "readRevision",
  "compact",
  "status",
  "watch",
  "cancel",
  "leadership",
  "ping",
  "lease",
  "acknowledges",
  "acknowledged",
  "understandsSame",
  "understandsPieces",
  "obeysQuota",
] as const;
export const toClient = ["result", "error", "events", "end", "leadership", "pong", "same", "piece"] as const;

export const acknowledgedBytes = 64 << 10;

/** Messages up to this size are copied out of a reused buffer. A larger message takes over the buffer. */
const maxCopiedBytes = 256 << 10;

/** A message ends after the part with which it reaches this size. */
const maxMessageBytes = 1 << 20;

/** Collects parts and sends them as numbered messages. */
export class Outbox {
  readonly #link: SessionLink;
  readonly #onDropped: () => void;
  readonly #mayContinue: () => boolean;
  #out = new ByteWriter(1024);
  #isEmpty = true;
  #sequence = 0;
  /** The complete messages that have not been sent, oldest first. */
  readonly #queue: Uint8Array<ArrayBuffer>[] = [];
  #queuedBytes = 0;

  /** Messages wait while `mayContinue` returns false. The owner must then call `sendQueued` when that may have changed. */
  constructor(link: SessionLink, onDropped: () => void, mayContinue = (): boolean => true) {
    this.#link = link;
    this.#onDropped = onDropped;
    this.#mayContinue = mayContinue;
  }

  /** The size of the unsent messages. */
  get pendingBytes(): number {
    return this.#queuedBytes + (this.#isEmpty ? 0 : this.#out.length);
  }

  /** Returns the writer for the next part, and schedules the message to be sent. */
  open(): ByteWriter {
    if (this.#out.length >= maxMessageBytes) this.#endMessage();
    if (this.#isEmpty) {
      this.#isEmpty = false;
      this.#out.restart().integer(++this.#sequence);
      this.#link.later(() => {
        this.#endMessage();
        this.sendQueued();
      });
    }
    return this.#out;
  }

  sendQueued(): void {
    while (this.#queue.length > 0 && this.#mayContinue()) {
      const message = this.#queue.shift()!;
      this.#queuedBytes -= message.length;
      if (!this.#link.send(message)) this.#onDropped();
    }
  }

  #endMessage(): void {
    if (this.#isEmpty) return;
    const out = this.#out;
    this.#isEmpty = true;
    const isLarge = out.length > maxCopiedBytes;
    if (isLarge) this.#out = new ByteWriter(1024);
    this.#queue.push(isLarge ? out.finish() : out.copy());
    this.#queuedBytes += out.length;
  }
}

export function connectionLostError(): StatusError {
  return new StatusError("ServiceUnavailable", "the connection to the datastore was lost");
}
