/**
 * A connection between two datastore members. It carries length-prefixed frames, starting with a hello (the
 * handshake). Keepalives are sent every second, so a dead peer is detected within seconds.
 */

import type { TLSSocket } from "node:tls";
import type { FormatRange } from "#datastore/store/format.ts";
import { commonFormat, describeFormats, supportedFormats } from "#datastore/store/format.ts";
import { everySecond } from "../every-second.ts";
import type { Hello } from "./peer-messages.ts";
import { readHello } from "./peer-messages.ts";

export interface ConnectionEvents {
  onHello(hello: Hello): void;
  onFrame(frame: Uint8Array): void;
  onClose(reason: string): void;
}

/** The version of the hello itself, which every release must be able to read. */
export const protocolVersion = 1 as const;
const maxFrameBytes = 32 << 20;
/** No keepalive is needed if a frame was sent this recently. */
const keepaliveIdleMs = 600;
const keepaliveTimeoutMs = 4000;
const maxQueuedBytes = 32 << 20;

export class PeerConnection {
  readonly #socket: TLSSocket;
  readonly #events: ConnectionEvents;
  #chunks: Buffer[] = [];
  #buffered = 0;
  #hasHello = false;
  #lastReadMs = performance.now();
  #corked = false;
  #closed = false;
  #lastWriteMs = -Infinity;
  readonly #stopKeepalive: () => void;
  readonly #formats: FormatRange;

  /** The connection is closed if the peer supports none of `formats`. */
  constructor(socket: TLSSocket, events: ConnectionEvents, formats = supportedFormats) {
    this.#formats = formats;
    this.#socket = socket;
    this.#events = events;
    socket.setNoDelay(true);
    socket.on("data", (chunk: Buffer) => this.#onData(chunk));
    socket.on("error", (error) => this.close(error.message));
    socket.on("close", () => this.close("closed by the peer"));
    this.#stopKeepalive = everySecond(() => this.#keepalive());
  }

  sendHello(hello: Hello): void {
    this.#write(Buffer.from(JSON.stringify(hello)));
  }

  /** Returns false if the connection is closed or its send buffer is full. */
  send(frame: Uint8Array): boolean {
    if (this.#closed || this.#socket.writableLength > maxQueuedBytes) return false;
    this.#write(frame);
    return true;
  }

  close(reason: string): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#stopKeepalive();
    this.#socket.destroy();
    this.#events.onClose(reason);
  }

  #write(frame: Uint8Array): void {
    // Coalesce the frames of one event loop task into as few TLS records as possible.
    if (!this.#corked) {
      this.#corked = true;
      this.#lastWriteMs = performance.now();
      this.#socket.cork();
      process.nextTick(() => {
        this.#corked = false;
        this.#socket.uncork();
      });
    }
    const header = Buffer.allocUnsafe(4);
    header.writeUInt32LE(frame.length, 0);
    this.#socket.write(header);
    if (frame.length > 0) this.#socket.write(frame);
  }

  #keepalive(): void {
    const nowMs = performance.now();
    if (nowMs - this.#lastReadMs > keepaliveTimeoutMs) this.close("keepalive timed out");
    else if (nowMs - this.#lastWriteMs > keepaliveIdleMs && this.#socket.writableLength === 0)
      this.#write(new Uint8Array(0));
  }

  #onData(chunk: Buffer): void {
    this.#lastReadMs = performance.now();
    this.#chunks.push(chunk);
    this.#buffered += chunk.length;
    while (this.#buffered >= 4 && !this.#socket.destroyed) {
      const frameBytes = this.#peekLength();
      if (frameBytes > maxFrameBytes) {
        this.close(`frame of ${frameBytes} bytes exceeds the size limit`);
        return;
      }
      if (this.#buffered < 4 + frameBytes) return;
      const frame = this.#take(4 + frameBytes).subarray(4);
      if (frame.length > 0) this.#onFrame(frame);
    }
  }

  #onFrame(frame: Buffer): void {
    if (this.#hasHello) {
      this.#events.onFrame(new Uint8Array(frame.buffer, frame.byteOffset, frame.length));
      return;
    }
    try {
      const hello = readHello(frame);
      if (hello.version !== protocolVersion) {
        this.close(
          `the peer uses replica protocol version ${hello.version}, but this node uses ${protocolVersion}`,
        );
        return;
      }
      const { formats } = hello;
      if (commonFormat(formats, this.#formats) === undefined) {
        this.close(
          `the peer supports datastore formats ${describeFormats(formats)}, but this node supports ${describeFormats(this.#formats)}: ` +
            "upgrade one release at a time",
        );
        return;
      }
      this.#hasHello = true;
      this.#events.onHello({ ...hello, version: protocolVersion });
    } catch (error) {
      this.close(`handshake failed: ${String(error)}`);
    }
  }

  #peekLength(): number {
    const first = this.#chunks[0] as Buffer;
    if (first.length >= 4) return first.readUInt32LE(0);
    this.#chunks = [Buffer.concat(this.#chunks)];
    return (this.#chunks[0] as Buffer).readUInt32LE(0);
  }

  #take(count: number): Buffer {
    let first = this.#chunks[0] as Buffer;
    if (first.length < count) {
      first = Buffer.concat(this.#chunks);
      this.#chunks = [first];
    }
    this.#buffered -= count;
    if (first.length === count) this.#chunks.shift();
    else this.#chunks[0] = first.subarray(count);
    return first.subarray(0, count);
  }
}
