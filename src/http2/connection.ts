/**
 * The server's end of an HTTP/2 connection (RFC 9113): no push and no priorities. It does no IO: bytes come by
 * `receive`, and leave by the link. Node's own HTTP/2 costs five times the processor time per call (ARCHITECTURE.md).
 */
import type { Http2ErrorKind } from "./error.ts";
import { errorCodes, Http2Error } from "./error.ts";
import * as frames from "./frames.ts";
import { flags, frame, frameTypes, numbersFrame } from "./frames.ts";
import { HeaderBlock } from "./header-block.ts";
import { HeaderDecoder } from "./header-decoder.ts";
import type { Headers } from "./header-decoder.ts";
import { encodeHeader } from "./header-encoder.ts";
import { Http2Stream } from "./stream.ts";
import type { StreamOwner, StreamReader } from "./stream.ts";

export interface Link {
  /** Takes the bytes over, which belong together. */
  send(bytes: readonly Buffer[]): void;
  /** What was sent and has not left yet. When it was much, `resume` must be called once it has left. */
  unsentBytes(): number;
  /** Calls back when what happens now is done, so that much leaves together. */
  soon(flush: () => void): void;
  /** Calls back when all that has come meanwhile is done as well. */
  later(flush: () => void): void;
  /** Of a clock that only goes forward. */
  nowMs(): number;
  /** After what was sent. */
  close(): void;
}

/** Called for each request. Undefined: nobody wants its data. */
export type Accept = (stream: Http2Stream, headers: Headers) => StreamReader | undefined;

const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
export interface ConnectionLimits {
  maxStreams: number;
  /** How much a client may send of a request before any of it is used up. */
  streamWindowBytes: number;
  /** Of all headers of one request, unpacked; more is answered with 431. Default: 64 KiB. */
  maxHeadersBytes?: number;
  /** Is told how much each holds in headers now, and may break off any of them. */
  headerMemory?: { hold(holder: { breakOff(): void }, sizeBytes: number): void };
}

const connectionWindowBytes = 64 << 20;
/**
 * Requests that a client gives up are work for nothing. So many it may give up at once, and so many a second for long
 * (Node's own HTTP/2 has the same): who opens and resets without end is left (CVE-2023-44487).
 */
const resetsAtOnce = 1000;
const resetsPerSecond = 33;
/** No more data is given to the link while it has this much. */
const fullLinkBytes = 1 << 20;
/** So much need not wait for company. */
const muchBytes = 64 << 10;
/** Whoever asks and asks and does not read the answers is left. */
const abandonedLinkBytes = 64 << 20;
/** The client's memory of headers isn't used; who has made it smaller wants to be told so first (RFC 7541, 4.2). */
const noTable = Buffer.from([0x20]);
const noData = Buffer.alloc(0);

export class Http2Connection implements StreamOwner {
  readonly #link: Link;
  readonly #accept: Accept;
  readonly #limits: ConnectionLimits;
  readonly #maxHeadersBytes: number;
  readonly #blockHolder = { breakOff: () => this.#fail("calm", "too many large headers at once") };
  readonly #reader = new frames.FrameReader();
  readonly #headers = new HeaderDecoder();
  readonly #streams = new Map<number, Http2Stream>();
  /** Those whose data or trailers could not leave at once, in turn. */
  readonly #waiting = new Set<Http2Stream>();
  #prefaceAt = 0;
  #lastId = 0;
  #sendWindowBytes = frames.firstWindowBytes;
  #streamWindowBytes = frames.firstWindowBytes;
  #peerFrameBytes = frames.frameBytes;
  #receivedBytes = 0;
  #block: HeaderBlock | undefined;
  #out: Buffer[] = [];
  #outBytes = 0;
  #sentFrames = 0;
  #leavesSoon = false;
  #saidNoTable = false;
  #resetsLeft = resetsAtOnce;
  #resetsCountedMs = 0;
  #leaving = false;
  #closed = false;

  constructor(link: Link, accept: Accept, limits: ConnectionLimits) {
    this.#link = link;
    this.#accept = accept;
    this.#limits = limits;
    this.#maxHeadersBytes = limits.maxHeadersBytes ?? 64 << 10;
    const { maxStreams: streams, windowBytes, headersBytes } = frames.settings;
    const settings = frames.settingsFrame([
      [streams, limits.maxStreams],
      [windowBytes, limits.streamWindowBytes],
      [headersBytes, this.#maxHeadersBytes],
    ]);
    this.#push(settings);
    this.#push(numbersFrame(frameTypes.windowUpdate, 0, connectionWindowBytes - frames.firstWindowBytes));
  }

  /** Whatever it is, this throws nothing: a peer that breaks the protocol is told so and left. */
  receive(chunk: Buffer): void {
    if (this.#closed) return;
    try {
      const rest = this.#afterPreface(chunk);
      if (rest.length > 0)
        this.#reader.read(rest, (type, flag, id, body) => {
          if (!this.#closed) this.#take(type, flag, id, body);
        });
    } catch (error) {
      if (!(error instanceof Http2Error)) throw error;
      this.#fail(error.kind, error.message);
    }
  }

  /** The link has room again. */
  resume(): void {
    this.#pump();
  }

  /** Takes no more requests; closes the connection when those under way are answered. */
  shutDown(): void {
    if (this.#closed || this.#leaving) return;
    this.#leaving = true;
    this.#leave("none", "");
    this.#endWhenIdle();
  }

  /** The link is gone. */
  lost(): void {
    this.#closed = true;
    this.#keepBlock(undefined);
    const streams = [...this.#streams.values()];
    this.#streams.clear();
    this.#waiting.clear();
    for (const stream of streams) this.#drop(stream);
  }

  sendHeaders(stream: Http2Stream, block: Buffer, isLast: boolean): void {
    if (stream.answerEnded) return;
    const whole = this.#saidNoTable ? block : Buffer.concat([noTable, block]);
    this.#saidNoTable = true;
    this.#push(frames.headerFrames(stream.id, whole, isLast));
    if (isLast) this.#answered(stream);
  }

  sendSoon(stream: Http2Stream): void {
    if (!this.#waiting.has(stream) && !this.#sendSome(stream)) this.#waiting.add(stream);
  }

  giveWindow(stream: Http2Stream, sizeBytes: number): void {
    stream.heldBytes -= sizeBytes;
    if (!stream.answerEnded) this.#push(numbersFrame(frameTypes.windowUpdate, stream.id, sizeBytes));
  }

  breakOff(stream: Http2Stream): void {
    this.#reset(stream, "internal");
  }

  #afterPreface(chunk: Buffer): Buffer {
    if (this.#prefaceAt === preface.length) return chunk;
    const wanted = preface.subarray(this.#prefaceAt, this.#prefaceAt + chunk.length);
    if (!chunk.subarray(0, wanted.length).equals(wanted))
      throw new Http2Error("protocol", "this is not HTTP/2");
    this.#prefaceAt += wanted.length;
    return chunk.subarray(wanted.length);
  }

  #take(type: number, flag: number, id: number, body: Buffer): void {
    if (this.#block !== undefined && (type !== frameTypes.continuation || id !== this.#block.streamId))
      throw new Http2Error("protocol", "headers were not continued");
    switch (type) {
      case frameTypes.data:
        return this.#onData(flag, id, body);
      case frameTypes.headers:
        this.#block = new HeaderBlock(id, (flag & flags.endStream) !== 0);
        return this.#onHeaderPart(flag, unpadded(flag, body));
      case frameTypes.continuation:
        return this.#onHeaderPart(flag, body);
      case frameTypes.resetStream:
        return this.#onReset(id, body);
      case frameTypes.settings:
        return this.#onSettings(flag, id, body);
      case frameTypes.ping:
        if (body.length !== 8) throw new Http2Error("frameSize", "a ping of another size than 8");
        if ((flag & flags.acknowledged) === 0)
          this.#push(frame(frameTypes.ping, flags.acknowledged, 0, body));
        return undefined;
      case frameTypes.windowUpdate:
        return this.#onWindow(id, body);
      case frameTypes.pushPromise:
        throw new Http2Error("protocol", "a client can't push");
      // What a client says when it leaves, its priorities, and what is not known.
      default:
        return undefined;
    }
  }

  #onData(flag: number, id: number, body: Buffer): void {
    this.#receivedBytes += body.length;
    if (this.#receivedBytes >= connectionWindowBytes / 2) {
      this.#push(numbersFrame(frameTypes.windowUpdate, 0, this.#receivedBytes));
      this.#receivedBytes = 0;
    }
    const stream = this.#streams.get(id);
    if (stream === undefined || stream.requestEnded) {
      this.#checkKnown(id);
      return;
    }
    const data = unpadded(flag & ~flags.priority, body);
    stream.heldBytes += body.length;
    if (stream.heldBytes > this.#limits.streamWindowBytes) {
      this.#reset(stream, "flowControl");
      return;
    }
    if (data.length < body.length) stream.use(body.length - data.length);
    if (data.length > 0) stream.reader?.onData(data);
    if ((flag & flags.endStream) !== 0) this.#requestEnded(stream);
  }

  #onHeaderPart(flag: number, part: Buffer): void {
    const block = this.#block;
    if (block === undefined) throw new Http2Error("protocol", "there are no headers to continue");
    block.add(part, this.#maxHeadersBytes);
    const isWhole = (flag & flags.endHeaders) !== 0;
    this.#keepBlock(isWhole ? undefined : block);
    if (!isWhole) return;
    const headers = this.#headers.decode(block.whole(), this.#maxHeadersBytes);
    this.#onHeaders(block.streamId, block.endsStream, headers);
  }

  #keepBlock(block: HeaderBlock | undefined): void {
    this.#block = block;
    this.#limits.headerMemory?.hold(this.#blockHolder, block?.sizeBytes ?? 0);
  }

  #onHeaders(id: number, isLast: boolean, headers: Headers): void {
    const known = this.#streams.get(id);
    if (known !== undefined || id <= this.#lastId) {
      this.#checkKnown(id);
      if (known !== undefined && isLast) this.#requestEnded(known);
      return;
    }
    if (id % 2 === 0) throw new Http2Error("protocol", `a client can't have the stream ${id}`);
    this.#lastId = id;
    const stream = new Http2Stream(id, this, this.#streamWindowBytes);
    if (this.#leaving || this.#streams.size >= this.#limits.maxStreams) {
      this.#push(numbersFrame(frameTypes.resetStream, id, errorCodes.refused));
      return;
    }
    this.#streams.set(id, stream);
    const { sizeBytes } = this.#headers;
    if (sizeBytes > this.#maxHeadersBytes) stream.respond(encodeHeader(":status", "431"), true);
    else this.#limits.headerMemory?.hold(stream, sizeBytes);
    if (stream.answerEnded) return;
    stream.reader = this.#accept(stream, headers);
    if (isLast) this.#requestEnded(stream);
  }

  #onReset(id: number, body: Buffer): void {
    if (body.length !== 4) throw new Http2Error("frameSize", "a reset of another size than 4");
    this.#checkKnown(id);
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#countReset();
    this.#forget(stream);
  }

  #countReset(): void {
    const now = this.#link.nowMs();
    const regained = ((now - this.#resetsCountedMs) / 1000) * resetsPerSecond;
    this.#resetsCountedMs = now;
    this.#resetsLeft = Math.min(resetsAtOnce, this.#resetsLeft + regained) - 1;
    if (this.#resetsLeft < 0) throw new Http2Error("calm", "too many requests were given up");
  }

  #onSettings(flag: number, id: number, body: Buffer): void {
    if (id !== 0) throw new Http2Error("protocol", "settings of a stream");
    const acknowledges = (flag & flags.acknowledged) !== 0;
    if (body.length % 6 !== 0 || (acknowledges && body.length > 0))
      throw new Http2Error("frameSize", "settings of no proper size");
    if (acknowledges) return;
    for (let at = 0; at < body.length; at += 6) {
      const setting = body.readUInt16BE(at);
      const value = body.readUInt32BE(at + 2);
      if (setting === frames.settings.windowBytes) this.#onWindowSetting(value);
      if (setting === frames.settings.frameBytes) {
        if (value < frames.frameBytes || value >= 1 << 24)
          throw new Http2Error("protocol", `frames of at most ${value} bytes`);
        this.#peerFrameBytes = Math.min(value, 64 << 10);
      }
    }
    this.#push(frame(frameTypes.settings, flags.acknowledged, 0, noData));
    this.#pump();
  }

  #onWindowSetting(sizeBytes: number): void {
    if (sizeBytes > frames.maxWindowBytes) throw new Http2Error("flowControl", "a window is too large");
    for (const stream of this.#streams.values())
      stream.sendWindowBytes += sizeBytes - this.#streamWindowBytes;
    this.#streamWindowBytes = sizeBytes;
  }

  #onWindow(id: number, body: Buffer): void {
    if (body.length !== 4) throw new Http2Error("frameSize", "a window of another size than 4");
    const more = body.readUInt32BE(0) & frames.maxWindowBytes;
    if (id === 0) {
      this.#sendWindowBytes += more;
      if (more === 0) throw new Http2Error("protocol", "a window grows by nothing");
      if (this.#sendWindowBytes > frames.maxWindowBytes)
        throw new Http2Error("flowControl", "the window is too large");
      this.#pump();
      return;
    }
    this.#checkKnown(id);
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    stream.sendWindowBytes += more;
    if (more === 0) this.#reset(stream, "protocol");
    else if (stream.sendWindowBytes > frames.maxWindowBytes) this.#reset(stream, "flowControl");
    else if (this.#waiting.has(stream)) this.#pump();
  }

  /** It is open, or was. */
  #checkKnown(id: number): void {
    if (id === 0 || id > this.#lastId) throw new Http2Error("protocol", `there is no stream ${id}`);
  }

  #requestEnded(stream: Http2Stream): void {
    if (stream.requestEnded) return;
    stream.requestEnded = true;
    if (stream.answerEnded) this.#forget(stream);
    else stream.reader?.onEnd();
  }

  #answered(stream: Http2Stream): void {
    stream.answerEnded = true;
    // The client need not say the rest (RFC 9113, 8.1).
    if (!stream.requestEnded) this.#push(numbersFrame(frameTypes.resetStream, stream.id, errorCodes.none));
    this.#forget(stream);
  }

  #reset(stream: Http2Stream, kind: Http2ErrorKind): void {
    this.#push(numbersFrame(frameTypes.resetStream, stream.id, errorCodes[kind]));
    this.#forget(stream);
  }

  #forget(stream: Http2Stream): void {
    this.#streams.delete(stream.id);
    this.#waiting.delete(stream);
    this.#drop(stream);
    this.#endWhenIdle();
  }

  /** Its reader is told, unless it has said everything itself. */
  #drop(stream: Http2Stream): void {
    const wasAnswered = stream.answerEnded;
    stream.answerEnded = true;
    stream.requestEnded = true;
    this.#limits.headerMemory?.hold(stream, 0);
    stream.dropData();
    stream.tellSent();
    if (!wasAnswered) stream.reader?.onGone();
    // Tables that `#streams` has outgrown hold the stream until a full collection: not the whole request with it.
    stream.reader = undefined;
  }

  /** A frame of each that waits, again and again, until nothing can leave. */
  #pump(): void {
    for (let before = -1; before < this.#sentFrames && this.#waiting.size > 0;) {
      before = this.#sentFrames;
      for (const stream of this.#waiting) if (this.#sendSome(stream, 1)) this.#waiting.delete(stream);
    }
  }

  /** At most so many frames of data. True when nothing is left to be sent at present. */
  #sendSome(stream: Http2Stream, maxFrames = Infinity): boolean {
    for (let count = 0; stream.queuedBytes > 0; count++) {
      const isFull = this.#outBytes + this.#link.unsentBytes() >= fullLinkBytes;
      const room = Math.min(this.#peerFrameBytes, this.#sendWindowBytes, stream.sendWindowBytes);
      if (count >= maxFrames || isFull || room <= 0) return false;
      this.#sendData(stream, room);
      // Who waited for this may have more, which then belongs to this turn as well.
      if (stream.queuedBytes === 0) stream.tellSent();
    }
    if (!stream.isFinished || stream.answerEnded) return true;
    if (stream.trailers !== undefined) this.sendHeaders(stream, stream.trailers, true);
    else {
      // The data that has left could not know yet that it was the last.
      this.#push(frame(frameTypes.data, flags.endStream, stream.id, noData));
      this.#answered(stream);
    }
    return true;
  }

  #sendData(stream: Http2Stream, room: number): void {
    const data = stream.take(room);
    const isLast = stream.isFinished && stream.trailers === undefined && stream.queuedBytes === 0;
    const head = Buffer.allocUnsafe(frames.headBytes);
    frames.writeHead(head, 0, data.length, frameTypes.data, isLast ? flags.endStream : 0, stream.id);
    this.#push(head, stream.isFinished);
    this.#push(data, stream.isFinished);
    this.#sentFrames++;
    stream.sendWindowBytes -= data.length;
    this.#sendWindowBytes -= data.length;
    if (isLast) this.#answered(stream);
  }

  /** Somebody waits for an answer; events may wait for those that come right after them. */
  #push(bytes: Buffer, isAwaited = true): void {
    if (this.#closed) return;
    if ((isAwaited || this.#outBytes > muchBytes) && !this.#leavesSoon) {
      this.#leavesSoon = true;
      this.#link.soon(() => this.#flush());
    } else if (this.#out.length === 0) this.#link.later(() => this.#flush());
    this.#out.push(bytes);
    this.#outBytes += bytes.length;
  }

  #flush(): void {
    if (this.#out.length === 0) return;
    const out = this.#out;
    this.#out = [];
    this.#outBytes = 0;
    this.#leavesSoon = false;
    this.#link.send(out);
    if (this.#link.unsentBytes() > abandonedLinkBytes) this.#end();
  }

  /** GOAWAY: what comes after the last request is not looked at. */
  #leave(kind: Http2ErrorKind, why: string): void {
    const start = numbersFrame(frameTypes.goAway, 0, this.#lastId, errorCodes[kind]);
    const text = Buffer.from(why);
    this.#push(frame(frameTypes.goAway, 0, 0, Buffer.concat([start.subarray(frames.headBytes), text])));
  }

  #fail(kind: Http2ErrorKind, why: string): void {
    this.#leave(kind, why);
    this.#end();
  }

  #endWhenIdle(): void {
    if (this.#leaving && this.#streams.size === 0) this.#end();
  }

  #end(): void {
    if (this.#closed) return;
    this.#flush();
    this.#closed = true;
    this.#link.close();
    this.lost();
  }
}

const { unpadded } = frames;
