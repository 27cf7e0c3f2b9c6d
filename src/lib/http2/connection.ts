/**
 * The server side of an HTTP/2 connection (RFC 9113), without push or priorities. It does no I/O: input is passed to
 * `receive`, and output goes to a `Transport`. Node's HTTP/2 server needs five times the CPU per call (../README.md).
 */
import type { HeadHolder } from "#lib/base/request-heads.ts";
import type { Http2ErrorKind } from "./error.ts";
import { errorCodes, Http2Error } from "./error.ts";
import { FloodGuard } from "./flood-guard.ts";
import { checkControlFrame, checkDependency, readSettings } from "./frame-checks.ts";
import * as frames from "./frames.ts";
import { flags, frame, frameTypes, numbersFrame, stripPadding } from "./frames.ts";
import { HeaderBlock } from "./header-block.ts";
import { HeaderDecoder } from "./header-decoder.ts";
import type { Headers } from "./header-decoder.ts";
import { encodeHeader } from "./header-encoder.ts";
import {
  connectionHeaderProblem,
  declaredBodyBytes,
  hasRequestPseudoHeaders,
  lengthMismatch,
} from "./request-checks.ts";
import { Http2Stream } from "./stream.ts";
import type { StreamOwner, StreamReader } from "./stream.ts";

export interface Transport {
  /** Writes the buffers as one batch, and takes ownership of them. */
  send(bytes: readonly Buffer[]): void;
  /** The size of the write buffer. The owner must call `resume` when a large backlog has drained. */
  unsentBytes(): number;
  /** Calls `flush` after the current task, so that its output is batched. */
  flushSoon(flush: () => void): void;
  /** Calls `flush` after other pending input has been processed too. */
  flushLater(flush: () => void): void;
  /** Reads a monotonic clock. */
  nowMs(): number;
  /** Closes the transport after buffered output has been written. Only a graceful close waits for a slow client. */
  close(isGraceful: boolean): void;
}

/** Called for each request. Returns undefined to discard the request body. */
export type StreamHandler = (stream: Http2Stream, headers: Headers) => StreamReader | undefined;

const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
export interface ConnectionLimits {
  maxStreams: number;
  /** The number of request body bytes that a client may send before the handler consumes any. */
  streamWindowBytes: number;
  /** The maximum decoded size of a request's headers. Larger requests receive 431. Default: 64 KiB. */
  maxHeadersBytes?: number;
  /** A shared budget that is notified of each holder's header size, and may abort any holder. */
  headerMemory?: { hold(holder: HeadHolder, sizeBytes: number): void };
  /** Builds a short 400 response, which precedes the reset of a request whose headers contradict its framing. */
  badRequest?: (problem: string) => { headers: Buffer; body: Buffer };
}

const connectionWindowBytes = 64 << 20;
/** No DATA frames are written while the transport has buffered this much. */
const highWaterBytes = 1 << 20;
/** Output above this size is flushed without waiting for more to batch. */
const flushThresholdBytes = 64 << 10;
/** A client that keeps sending requests without reading the responses is disconnected at this backlog. */
const maxBacklogBytes = 16 << 20;
/**
 * Sets the dynamic table size to 0. The encoder does not use the table, but a client that has lowered its limit expects
 * a size update first (RFC 7541, 4.2).
 */
const zeroTableSize = Buffer.from([0x20]);
const noData = Buffer.alloc(0);

export class Http2Connection implements StreamOwner {
  readonly #transport: Transport;
  readonly #accept: StreamHandler;
  readonly #limits: ConnectionLimits;
  readonly #guard: FloodGuard;
  readonly #maxHeadersBytes: number;
  readonly #blockHolder: HeadHolder = {
    abort: () => this.#fail("calm", "too many concurrent requests with large headers"),
  };
  readonly #reader = new frames.FrameReader();
  readonly #decoder = new HeaderDecoder();
  readonly #streams = new Map<number, Http2Stream>();
  /** Streams whose data or trailers are blocked, in round-robin order. */
  readonly #blocked = new Set<Http2Stream>();
  #prefaceOffset = 0;
  /** When the current chunk arrived. Its requests share one reading of the clock. */
  #receivedMs = 0;
  #hasSettings = false;
  #lastId = 0;
  /** The highest stream that the server has reset. Frames for closed streams up to it may still be in flight. */
  #lastResetId = 0;
  /** The last stream named by the first GOAWAY, which a later GOAWAY must not exceed. */
  #goAwayId: number | undefined;
  #sendWindowBytes = frames.initialWindowBytes;
  #streamWindowBytes = frames.initialWindowBytes;
  #peerFrameBytes = frames.frameBytes;
  #receivedBytes = 0;
  #block: HeaderBlock | undefined;
  #out: Buffer[] = [];
  #outBytes = 0;
  #sentFrames = 0;
  #isFlushScheduled = false;
  #sentTableSize = false;
  /** The size of the transport's buffer after the last write. */
  #backlogBytes = 0;
  #wasActive = true;
  #isShuttingDown = false;
  #closed = false;

  constructor(transport: Transport, accept: StreamHandler, limits: ConnectionLimits) {
    this.#transport = transport;
    this.#accept = accept;
    this.#limits = limits;
    this.#guard = new FloodGuard(transport, limits.maxStreams);
    this.#maxHeadersBytes = limits.maxHeadersBytes ?? 64 << 10;
    const { maxStreams: streams, windowBytes, headersBytes } = frames.settings;
    const settings = frames.settingsFrame([
      [streams, limits.maxStreams],
      [windowBytes, limits.streamWindowBytes],
      [headersBytes, this.#maxHeadersBytes],
    ]);
    this.#push(settings);
    this.#push(numbersFrame(frameTypes.windowUpdate, 0, connectionWindowBytes - frames.initialWindowBytes));
  }

  /** Never throws for invalid input. A protocol violation sends GOAWAY and closes the connection. */
  receive(chunk: Buffer): void {
    if (this.#closed) return;
    this.#receivedMs = this.#transport.nowMs();
    try {
      const rest = this.#consumePreface(chunk);
      if (rest.length > 0)
        this.#reader.read(rest, (type, flag, id, body) => {
          if (!this.#closed) this.#onFrame(type, flag, id, body);
        });
    } catch (error) {
      if (!(error instanceof Http2Error)) throw error;
      this.#fail(error.kind, error.message);
    }
  }

  /** Call when the transport's buffer has drained. */
  resume(): void {
    this.#pump();
  }

  /** Stops accepting requests, and closes the connection once the requests in flight have finished. */
  shutDown(): void {
    if (this.#closed || this.#isShuttingDown) return;
    this.#isShuttingDown = true;
    this.#sendGoAway("none", "");
    this.#endWhenIdle();
  }

  get openStreams(): number {
    return this.#streams.size;
  }

  /** Shuts down if no request has been open since the previous call. Pings do not count. */
  shutDownIfIdle(): void {
    if (!this.#wasActive && this.#streams.size === 0) this.shutDown();
    this.#wasActive = false;
  }

  /** Call when the transport has closed. */
  onTransportClosed(): void {
    this.#closed = true;
    this.#setPendingBlock(undefined);
    const streams = [...this.#streams.values()];
    this.#streams.clear();
    this.#blocked.clear();
    for (const stream of streams) this.#releaseStream(stream);
  }

  sendHeaders(stream: Http2Stream, block: Buffer, isLast: boolean): void {
    if (stream.responseEnded) return;
    if (!stream.hasResponded) this.#guard.onResponse();
    stream.hasResponded = true;
    this.#pushHeaders(stream.id, block, isLast);
    if (isLast) this.#onResponseEnded(stream);
  }

  sendSoon(stream: Http2Stream): void {
    if (!this.#blocked.has(stream) && !this.#sendSome(stream)) this.#blocked.add(stream);
  }

  sendWindowUpdate(stream: Http2Stream, sizeBytes: number): void {
    stream.heldBytes -= sizeBytes;
    if (!stream.responseEnded) this.#push(numbersFrame(frameTypes.windowUpdate, stream.id, sizeBytes));
  }

  abort(stream: Http2Stream): void {
    this.#push(this.#resetFrame(stream.id, "internal"));
    this.#removeStream(stream);
  }

  #consumePreface(chunk: Buffer): Buffer {
    if (this.#prefaceOffset === preface.length) return chunk;
    const expected = preface.subarray(this.#prefaceOffset, this.#prefaceOffset + chunk.length);
    if (!chunk.subarray(0, expected.length).equals(expected))
      throw new Http2Error("protocol", "invalid connection preface");
    this.#prefaceOffset += expected.length;
    return chunk.subarray(expected.length);
  }

  #onFrame(type: number, flag: number, id: number, body: Buffer): void {
    if (this.#block !== undefined && (type !== frameTypes.continuation || id !== this.#block.streamId))
      throw new Http2Error("protocol", "expected a CONTINUATION frame");
    if (!this.#hasSettings && (type !== frameTypes.settings || (flag & flags.acknowledged) !== 0))
      throw new Http2Error("protocol", "the first frame must be SETTINGS");
    if (type === frameTypes.data) this.#onData(flag, id, body);
    else if (type === frameTypes.headers) this.#onHeadersFrame(flag, id, body);
    else if (type === frameTypes.continuation) this.#onHeaderPart(flag, body);
    else this.#onControl(type, flag, id, body);
  }

  /** GOAWAY, PRIORITY and unknown frames are only validated and counted. */
  #onControl(type: number, flag: number, id: number, body: Buffer): void {
    checkControlFrame(type, flag, id, body);
    const isAck = (flag & flags.acknowledged) !== 0;
    if (type === frameTypes.settings) this.#guard.onSettings();
    else this.#guard.onOverhead();
    if (type === frameTypes.windowUpdate) this.#onWindowUpdate(id, body);
    else if (type === frameTypes.resetStream) this.#onReset(id);
    else if (type === frameTypes.settings && !isAck) this.#onSettings(body);
    else if (type === frameTypes.ping && !isAck) this.#reply(frame(type, flags.acknowledged, 0, body));
  }

  #onData(flag: number, id: number, body: Buffer): void {
    this.#receivedBytes += body.length;
    if (this.#receivedBytes >= connectionWindowBytes / 2) {
      this.#push(numbersFrame(frameTypes.windowUpdate, 0, this.#receivedBytes));
      this.#receivedBytes = 0;
    }
    const data = stripPadding(flag & ~flags.priority, body);
    const isLast = (flag & flags.endStream) !== 0;
    if (data.length === 0) this.#guard.onOverhead();
    const stream = this.#streams.get(id);
    if (stream === undefined) {
      this.#checkNotIdle(id);
      if (id > this.#lastResetId) this.#resetUnopened(id, "streamClosed");
      return;
    }
    stream.heldBytes += body.length;
    if (stream.expectedBytes !== undefined) stream.expectedBytes -= data.length;
    if (stream.requestEnded) this.#streamError(stream, "streamClosed");
    else if (stream.heldBytes > this.#limits.streamWindowBytes) this.#streamError(stream, "flowControl");
    else if (hasWrongLength(stream, isLast)) this.#badRequest(stream, lengthMismatch);
    else {
      if (data.length < body.length) stream.consume(body.length - data.length);
      if (data.length > 0) stream.reader?.onData(data);
      if (isLast) this.#onRequestEnded(stream);
    }
  }

  #onHeadersFrame(flag: number, id: number, body: Buffer): void {
    if (id % 2 === 0) throw new Http2Error("protocol", `a client must not open stream ${id}`);
    const part = stripPadding(flag, body);
    if ((flag & flags.priority) !== 0) checkDependency(id, body, (flag & flags.padded) === 0 ? 0 : 1);
    const isLast = (flag & flags.endStream) !== 0;
    if ((flag & flags.endHeaders) !== 0) this.#onHeaders(id, isLast, part);
    else {
      this.#block = new HeaderBlock(id, isLast);
      this.#onHeaderPart(flag, part);
    }
  }

  #onHeaderPart(flag: number, part: Buffer): void {
    const block = this.#block;
    if (block === undefined) throw new Http2Error("protocol", "unexpected CONTINUATION frame");
    block.add(part, this.#maxHeadersBytes);
    const isLastFragment = (flag & flags.endHeaders) !== 0;
    this.#setPendingBlock(isLastFragment ? undefined : block);
    if (isLastFragment) this.#onHeaders(block.streamId, block.endsStream, block.concat());
    else this.#guard.onHeaderFragment(part.length);
  }

  #setPendingBlock(block: HeaderBlock | undefined): void {
    this.#block = block;
    this.#limits.headerMemory?.hold(this.#blockHolder, block?.sizeBytes ?? 0);
  }

  #onHeaders(id: number, isLast: boolean, block: Buffer): void {
    const headers = this.#decoder.decode(block, this.#maxHeadersBytes);
    this.#guard.onHeadersDecoded(block.length, this.#decoder.sizeBytes);
    if (id <= this.#lastId) return this.#onTrailers(id, isLast);
    this.#lastId = id;
    if (this.#isShuttingDown || this.#streams.size >= this.#limits.maxStreams)
      return this.#resetUnopened(id, "refused");
    const stream = new Http2Stream(id, this, this.#streamWindowBytes, this.#receivedMs);
    stream.requestEnded = isLast;
    stream.expectedBytes = declaredBodyBytes(headers);
    this.#streams.set(id, stream);
    this.#admit(stream, headers);
    if (stream.responseEnded) return undefined;
    this.#guard.onRequest();
    stream.reader = this.#accept(stream, headers);
    if (isLast && !stream.responseEnded) stream.reader?.onEnd();
    return undefined;
  }

  /** Ends the stream if its headers are too large or malformed. */
  #admit(stream: Http2Stream, headers: Headers): void {
    const { sizeBytes, isMalformed, pseudoCount } = this.#decoder;
    const problem = connectionHeaderProblem(headers);
    if (sizeBytes > this.#maxHeadersBytes) stream.respond(encodeHeader(":status", "431"), true);
    else if (isMalformed || !hasRequestPseudoHeaders(headers, pseudoCount))
      this.#streamError(stream, "protocol");
    else if (problem !== undefined) this.#badRequest(stream, problem);
    else if (hasWrongLength(stream, stream.requestEnded)) this.#badRequest(stream, lengthMismatch);
    else this.#limits.headerMemory?.hold(stream, sizeBytes);
  }

  /** Trailers end a request. Their fields are discarded. */
  #onTrailers(id: number, isLast: boolean): void {
    const stream = this.#streams.get(id);
    const { isMalformed, pseudoCount } = this.#decoder;
    if (stream === undefined) {
      if (id > this.#lastResetId) throw new Http2Error("protocol", `HEADERS frame on closed stream ${id}`);
      this.#guard.onOverhead();
    } else if (stream.requestEnded) this.#streamError(stream, "streamClosed");
    else if (!isLast || isMalformed || pseudoCount > 0) this.#streamError(stream, "protocol");
    else if (hasWrongLength(stream, true)) this.#badRequest(stream, lengthMismatch);
    else this.#onRequestEnded(stream);
  }

  #onReset(id: number): void {
    this.#checkNotIdle(id);
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#guard.onCancel(stream);
    this.#removeStream(stream);
  }

  #onSettings(body: Buffer): void {
    this.#hasSettings = true;
    const { windowBytes, frameBytes } = readSettings(body);
    if (windowBytes !== undefined) this.#onWindowSetting(windowBytes);
    if (frameBytes !== undefined) this.#peerFrameBytes = Math.min(frameBytes, 64 << 10);
    this.#reply(frame(frameTypes.settings, flags.acknowledged, 0, noData));
    this.#pump();
  }

  #onWindowSetting(sizeBytes: number): void {
    for (const stream of this.#streams.values()) {
      stream.sendWindowBytes += sizeBytes - this.#streamWindowBytes;
      if (stream.sendWindowBytes > frames.maxWindowBytes)
        throw new Http2Error("flowControl", `the window of stream ${stream.id} is too large`);
    }
    this.#streamWindowBytes = sizeBytes;
  }

  #onWindowUpdate(id: number, body: Buffer): void {
    const increment = body.readUInt32BE(0) & frames.maxWindowBytes;
    if (id === 0) {
      this.#sendWindowBytes += increment;
      if (increment === 0) throw new Http2Error("protocol", "WINDOW_UPDATE has an increment of 0");
      if (this.#sendWindowBytes > frames.maxWindowBytes)
        throw new Http2Error("flowControl", "the connection window is too large");
      this.#pump();
      return;
    }
    this.#checkNotIdle(id);
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    stream.sendWindowBytes += increment;
    if (increment === 0) this.#streamError(stream, "protocol");
    else if (stream.sendWindowBytes > frames.maxWindowBytes) this.#streamError(stream, "flowControl");
    else if (this.#blocked.has(stream)) this.#pump();
  }

  /** Throws if the stream has never been opened. */
  #checkNotIdle(id: number): void {
    if (id % 2 === 0 || id > this.#lastId)
      throw new Http2Error("protocol", `stream ${id} has not been opened`);
  }

  #onRequestEnded(stream: Http2Stream): void {
    if (stream.requestEnded) return;
    stream.requestEnded = true;
    if (stream.responseEnded) this.#removeStream(stream);
    else stream.reader?.onEnd();
  }

  #onResponseEnded(stream: Http2Stream): void {
    stream.responseEnded = true;
    // The client need not send the rest of the request (RFC 9113, 8.1).
    if (!stream.requestEnded) this.#push(this.#resetFrame(stream.id, "none"));
    this.#removeStream(stream);
  }

  /** A response may precede the reset of a malformed request (RFC 9113, 8.1.1). It never waits for a window. */
  #badRequest(stream: Http2Stream, problem: string): void {
    const response = stream.hasResponded ? undefined : this.#limits.badRequest?.(problem);
    const windowBytes = Math.min(this.#sendWindowBytes, stream.sendWindowBytes);
    if (response !== undefined && response.body.length <= windowBytes) {
      this.#pushHeaders(stream.id, response.headers, false);
      this.#push(frame(frameTypes.data, flags.endStream, stream.id, response.body));
      this.#sendWindowBytes -= response.body.length;
    }
    this.#streamError(stream, "protocol");
  }

  /** Every reset of an open stream that the client's frames cause goes through here, so that it is counted. */
  #streamError(stream: Http2Stream, kind: Http2ErrorKind): void {
    this.#guard.onWastedRequest();
    this.#reply(this.#resetFrame(stream.id, kind));
    this.#removeStream(stream);
  }

  /** Resets a stream that is not open. */
  #resetUnopened(id: number, kind: Http2ErrorKind): void {
    this.#guard.onOverhead();
    this.#reply(this.#resetFrame(id, kind));
  }

  #resetFrame(id: number, kind: Http2ErrorKind): Buffer {
    this.#lastResetId = Math.max(this.#lastResetId, id);
    return numbersFrame(frameTypes.resetStream, id, errorCodes[kind]);
  }

  #removeStream(stream: Http2Stream): void {
    this.#wasActive = true;
    this.#streams.delete(stream.id);
    this.#blocked.delete(stream);
    this.#releaseStream(stream);
    this.#endWhenIdle();
  }

  /** Releases the stream's resources, and notifies its reader if the response was not complete. */
  #releaseStream(stream: Http2Stream): void {
    const wasAnswered = stream.responseEnded;
    stream.responseEnded = true;
    stream.requestEnded = true;
    this.#limits.headerMemory?.hold(stream, 0);
    stream.dropData();
    stream.notifySent();
    if (!wasAnswered) stream.reader?.onAbort();
    stream.reader?.onClose?.();
    // Outgrown hash tables of `#streams` retain the stream until a full GC. Do not let them retain the request too.
    stream.reader = undefined;
  }

  /** Sends one frame per blocked stream, round-robin, until no stream can make progress. */
  #pump(): void {
    for (let before = -1; before < this.#sentFrames && this.#blocked.size > 0;) {
      before = this.#sentFrames;
      for (const stream of this.#blocked) if (this.#sendSome(stream, 1)) this.#blocked.delete(stream);
    }
  }

  /** Sends up to `maxFrames` DATA frames. Returns true if the stream has nothing more to send for now. */
  #sendSome(stream: Http2Stream, maxFrames = Infinity): boolean {
    for (let count = 0; stream.queuedBytes > 0; count++) {
      const isFull = this.#outBytes + this.#transport.unsentBytes() >= highWaterBytes;
      const availableBytes = Math.min(this.#peerFrameBytes, this.#sendWindowBytes, stream.sendWindowBytes);
      if (count >= maxFrames || isFull || availableBytes <= 0) return false;
      this.#sendData(stream, availableBytes);
      // The callbacks may queue more data, which this loop then sends too.
      if (stream.queuedBytes === 0) stream.notifySent();
    }
    if (!stream.isFinished || stream.responseEnded) return true;
    if (stream.trailers !== undefined) this.sendHeaders(stream, stream.trailers, true);
    else {
      // The last DATA frame was sent before the response finished, so it did not carry END_STREAM.
      this.#push(frame(frameTypes.data, flags.endStream, stream.id, noData));
      this.#onResponseEnded(stream);
    }
    return true;
  }

  #sendData(stream: Http2Stream, availableBytes: number): void {
    const data = stream.take(availableBytes);
    const isLast = stream.isFinished && stream.trailers === undefined && stream.queuedBytes === 0;
    const head = Buffer.allocUnsafe(frames.frameHeaderBytes);
    frames.writeFrameHeader(head, 0, data.length, frameTypes.data, isLast ? flags.endStream : 0, stream.id);
    // A full frame is no event. Delaying it would limit a client with the default window to 64 KiB for each batch.
    const isUrgent = stream.isFinished || data.length === availableBytes;
    this.#push(head, isUrgent);
    this.#push(data, isUrgent);
    this.#sentFrames++;
    this.#guard.onDataSent(data.length, availableBytes);
    stream.sendWindowBytes -= data.length;
    this.#sendWindowBytes -= data.length;
    if (isLast) this.#onResponseEnded(stream);
  }

  #pushHeaders(id: number, block: Buffer, isLast: boolean): void {
    const fullBlock = this.#sentTableSize ? block : Buffer.concat([zeroTableSize, block]);
    this.#sentTableSize = true;
    this.#push(frames.headerFrames(id, fullBlock, isLast));
  }

  /** Queues a control frame that a received frame requires. Flow control does not bound these. */
  #reply(bytes: Buffer): void {
    if (this.#transport.unsentBytes() > 0) this.#guard.onUnreadReply();
    this.#push(bytes);
  }

  /** Queues output. Urgent output is flushed after the current task. Streamed events may be delayed for batching. */
  #push(bytes: Buffer, isUrgent = true): void {
    if (this.#closed) return;
    if ((isUrgent || this.#outBytes > flushThresholdBytes) && !this.#isFlushScheduled) {
      this.#isFlushScheduled = true;
      this.#transport.flushSoon(() => this.#flush());
    } else if (this.#out.length === 0) this.#transport.flushLater(() => this.#flush());
    this.#out.push(bytes);
    this.#outBytes += bytes.length;
  }

  #flush(): void {
    if (this.#out.length === 0) return;
    const out = this.#out;
    this.#out = [];
    this.#outBytes = 0;
    this.#isFlushScheduled = false;
    if (this.#transport.unsentBytes() < this.#backlogBytes) this.#guard.onOutputRead();
    this.#transport.send(out);
    this.#backlogBytes = this.#transport.unsentBytes();
    if (this.#backlogBytes > maxBacklogBytes) this.#end();
  }

  /** Sends GOAWAY. Requests after the last accepted stream are not processed. */
  #sendGoAway(kind: Http2ErrorKind, debugText: string): void {
    this.#goAwayId ??= this.#lastId;
    const start = numbersFrame(frameTypes.goAway, 0, this.#goAwayId, errorCodes[kind]);
    const text = Buffer.from(debugText);
    this.#push(
      frame(frameTypes.goAway, 0, 0, Buffer.concat([start.subarray(frames.frameHeaderBytes), text])),
    );
  }

  #fail(kind: Http2ErrorKind, debugText: string): void {
    this.#sendGoAway(kind, debugText);
    this.#end();
  }

  #endWhenIdle(): void {
    if (this.#isShuttingDown && this.#streams.size === 0) this.#end(true);
  }

  #end(isGraceful = false): void {
    if (this.#closed) return;
    this.#flush();
    this.#closed = true;
    this.#transport.close(isGraceful);
    this.onTransportClosed();
  }
}

function hasWrongLength({ expectedBytes }: Http2Stream, isComplete: boolean): boolean {
  return expectedBytes !== undefined && (isComplete ? expectedBytes !== 0 : expectedBytes < 0);
}
