/** A fake client for a connection without a socket or a real clock, and builders for the frames that it sends. */
import assert from "node:assert/strict";
import { Http2Connection } from "./connection.ts";
import type { ConnectionLimits } from "./connection.ts";
import { errorCodes } from "./error.ts";
import {
  flags,
  frame,
  FrameReader,
  frameTypes,
  headerFrames,
  numbersFrame,
  settingsFrame,
} from "./frames.ts";
import type { Headers } from "./header-decoder.ts";
import { encodeHeaders } from "./header-encoder.ts";
import type { Http2Stream } from "./stream.ts";

export interface Frame {
  type: number;
  flag: number;
  stream: number;
  body: Buffer;
}

export const clientMagic = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
export const none = Buffer.alloc(0);
export const request = requestBlock();
export const ping = frame(frameTypes.ping, 0, 0, Buffer.from("12345678"));

/** Records the frames that the server sends and the requests that it accepts. */
export class Client {
  readonly frames: Frame[] = [];
  readonly requests: {
    stream: Http2Stream;
    headers: Headers;
    data: Buffer[];
    end?: "complete" | "aborted";
  }[] = [];
  isClosed = false;
  /** The simulated size of the socket's write buffer. */
  unsentBytes = 0;
  /** If false, all output adds to `unsentBytes`. */
  isReading = true;
  nowMs = 0;
  readonly connection: Http2Connection;
  readonly #reader = new FrameReader();
  readonly #pendingFlushes: (() => void)[] = [];
  /** If false, the output that may wait for a batch is never flushed on its own. */
  flushesBatches = true;

  constructor(limits: Partial<ConnectionLimits> = {}) {
    this.connection = new Http2Connection(
      {
        send: (parts) => {
          if (!this.isReading) for (const part of parts) this.unsentBytes += part.length;
          this.#reader.read(Buffer.concat(parts), (type, flag, stream, body) =>
            this.frames.push({ type, flag, stream, body }),
          );
        },
        unsentBytes: () => this.unsentBytes,
        flushSoon: (flush) => this.#pendingFlushes.push(flush),
        flushLater: (flush) => this.flushesBatches && this.#pendingFlushes.push(flush),
        close: () => (this.isClosed = true),
        nowMs: () => this.nowMs,
      },
      (stream, headers) => {
        const seen: (typeof this.requests)[number] = { stream, headers, data: [] };
        this.requests.push(seen);
        return {
          onData(chunk) {
            assert.equal(seen.end, undefined);
            seen.data.push(chunk);
          },
          onEnd() {
            assert.equal(seen.end, undefined);
            seen.end = "complete";
          },
          onAbort() {
            assert.notEqual(seen.end, "aborted");
            seen.end = "aborted";
          },
        };
      },
      { maxStreams: 100, streamWindowBytes: 1 << 20, ...limits },
    );
  }

  /** Sends the bytes, and returns the frames that the server sends in response. */
  send(...bytes: Buffer[]): Frame[] {
    for (const each of bytes) this.connection.receive(each);
    return this.flush();
  }

  flush(): Frame[] {
    for (const flush of this.#pendingFlushes.splice(0)) flush();
    return this.frames.splice(0);
  }

  open(id: number, flag: number = flags.endStream): Http2Stream {
    this.send(frame(frameTypes.headers, flags.endHeaders | flag, id, request));
    return this.requests.at(-1)?.stream as Http2Stream;
  }
}

export function connectedClient(limits: Partial<ConnectionLimits> = {}): Client {
  const client = new Client(limits);
  client.send(clientMagic, settingsFrame([]));
  return client;
}

export function assertGoAway(client: Client, frames: Frame[], kind: keyof typeof errorCodes): void {
  const last = frames.at(-1);
  assert.equal(last?.type, frameTypes.goAway, kind);
  assert.equal(last.body.readUInt32BE(4), errorCodes[kind], last.body.toString("latin1", 8));
  assert.ok(client.isClosed);
}

export function requestBlock(fields: [string, string][] = [], path = "/x"): Buffer {
  return encodeHeaders([[":method", "POST"], [":scheme", "https"], [":path", path], ...fields]);
}

/** Builds the headers of a request that has a body. */
export function begin(id: number, block = request): Buffer {
  return headerFrames(id, block, false);
}

/** Builds headers with END_STREAM. */
export function complete(id: number, block = request): Buffer {
  return headerFrames(id, block, true);
}

export function dataFrame(id: number, text: string, flag = 0): Buffer {
  return frame(frameTypes.data, flag, id, Buffer.from(text));
}

export function cancel(id: number): Buffer {
  return numbersFrame(frameTypes.resetStream, id, errorCodes.cancel);
}

export function windowUpdate(id: number, sizeBytes: number): Buffer {
  return numbersFrame(frameTypes.windowUpdate, id, sizeBytes);
}

/** Encodes a field that enters the dynamic table, where the newest entry has index 62. Any characters are allowed. */
export function indexedField(name: string, value: string): Buffer {
  const literal = (text: string) => {
    const bytes = Buffer.from(text);
    const rest = bytes.length - 127;
    assert.ok(rest < 1 << 14);
    return [...(rest < 0 ? [bytes.length] : [127, 0x80 | (rest & 0x7f), rest >> 7]), ...bytes];
  };
  return Buffer.from([0x40, ...literal(name), ...literal(value)]);
}
