/**
 * The protocol of a backend session, which gives remote access to a `Backend` (Trivet's key-value storage interface).
 * See `backend-client.ts` and `backend-server.ts`. Sessions connect the threads of a node, and a datastore member
 * without data (a spare) to a member that has it.
 *
 * The parts written in one event loop iteration are sent as one numbered message. If a message is lost or the other
 * side stops responding, all pending calls and watches fail. The client acknowledges received bytes, so that the server
 * does not buffer events for a slow client (`send-window.ts`).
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
] as const;
export const toClient = ["result", "error", "events", "end", "leadership", "pong", "same"] as const;

export const acknowledgedBytes = 64 << 10;

/** Messages up to this size are copied out of a reused buffer. A larger message takes over the buffer. */
const maxCopiedBytes = 256 << 10;

/** Collects parts and sends them as one numbered message. */
export class Outbox {
  readonly #link: SessionLink;
  readonly #onDropped: () => void;
  #out = new ByteWriter(1024);
  #isEmpty = true;
  #sequence = 0;

  constructor(link: SessionLink, onDropped: () => void) {
    this.#link = link;
    this.#onDropped = onDropped;
  }

  /** The size of the unsent message. */
  get pendingBytes(): number {
    return this.#isEmpty ? 0 : this.#out.length;
  }

  /** Returns the writer for the next part, and schedules the message to be sent. */
  open(): ByteWriter {
    if (this.#isEmpty) {
      this.#isEmpty = false;
      this.#out.restart().integer(++this.#sequence);
      this.#link.later(() => this.#flush());
    }
    return this.#out;
  }

  #flush(): void {
    const out = this.#out;
    this.#isEmpty = true;
    const isLarge = out.length > maxCopiedBytes;
    if (isLarge) this.#out = new ByteWriter(1024);
    if (!this.#link.send(isLarge ? out.finish() : out.copy())) this.#onDropped();
  }
}

export function connectionLostError(): StatusError {
  return new StatusError("ServiceUnavailable", "the connection to the datastore was lost");
}
