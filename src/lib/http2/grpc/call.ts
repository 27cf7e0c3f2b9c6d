/**
 * Serves one gRPC call on an HTTP/2 stream, from the request headers to the response trailers, and enforces the
 * client's deadline (grpc.io, "gRPC over HTTP2").
 */
import { encodeHeader } from "../header-encoder.ts";
import type { Headers } from "../header-decoder.ts";
import type { Http2Stream, StreamReader } from "../stream.ts";
import type { FramedMessage } from "./message-reader.ts";
import { MessageReader } from "./message-reader.ts";
import type { Status } from "./status.ts";
import { CallError, okTrailers, trailersOf } from "./status.ts";

/**
 * A unary method. The request shares memory with the connection's input, and the call takes ownership of the response.
 * A large response can be produced in parts, as the client reads it. The first part is its `messagePrefix`.
 */
export type Unary = (request: Buffer) => Promise<FramedMessage | AsyncIterable<Buffer>>;

/** A bidirectional streaming method. */
export type Streaming = (call: StreamingCall) => MessageHandler;

export interface StreamingCall {
  /** Returns request metadata by its lower-case name. */
  header(name: string): string | undefined;
  /** Takes ownership of the message. */
  send(message: FramedMessage): void;
  /** Returns the number of bytes that are still queued for the client. */
  unsentBytes(): number;
  /** Resolves when the queue has drained or the call has ended. */
  sent(): Promise<void>;
  /** Ends the call with status OK, after all queued messages. */
  end(): void;
  /** Ends the call with the status that `toStatus` returns for the error. */
  fail(error: unknown): void;
}

export interface MessageHandler {
  /** The next message is delivered after the promise resolves. A rejection fails the call. */
  onMessage(message: Buffer): Promise<void>;
  /** Called when the client has finished sending. */
  onEnd(): void;
  /** Called once when the call ends for any reason. */
  onClose?(): void;
}

export type Method = { unary: Unary } | { streaming: Streaming };

export interface CallSettings {
  maxMessageBytes: number;
  toStatus: (error: unknown) => Status;
}

const responseHeaders = Buffer.concat([
  // ":status: 200" from HPACK's static table.
  Buffer.from([0x88]),
  encodeHeader("content-type", "application/grpc"),
]);
const acceptEncoding = encodeHeader("grpc-accept-encoding", "gzip");
const unitsMs = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 } as const;
/** Longer deadlines are ignored: timers do not support them, and no call lasts that long. */
const maxDeadlineMs = 2 ** 31 - 1;

export function serveCall(
  stream: Http2Stream,
  headers: Headers,
  method: Method,
  settings: CallSettings,
): StreamReader {
  return new ServerCall(stream, headers, method, settings);
}

/** Rejects a call with a trailers-only response. */
export function rejectCall(stream: Http2Stream, status: Status): void {
  stream.respond(Buffer.concat([responseHeaders, trailersOf(status)]), true);
}

class ServerCall implements StreamReader {
  readonly #stream: Http2Stream;
  readonly #settings: CallSettings;
  readonly #reader: MessageReader;
  readonly #unary: Unary | undefined;
  readonly #handler: MessageHandler | undefined;
  readonly #deadline: NodeJS.Timeout | undefined;
  #request: Buffer | undefined;
  #hasSentHeaders = false;
  #isDelivering = false;
  #requestEnded = false;
  #isClosed = false;

  constructor(stream: Http2Stream, headers: Headers, method: Method, settings: CallSettings) {
    this.#stream = stream;
    this.#settings = settings;
    this.#reader = new MessageReader(settings.maxMessageBytes, headers.get("grpc-encoding"));
    const timeout = headers.get("grpc-timeout");
    if (timeout !== undefined) this.#deadline = this.#startDeadline(timeout);
    if ("unary" in method) this.#unary = method.unary;
    else if (!this.#isClosed) this.#handler = method.streaming(this.#asCall(headers));
  }

  onData(chunk: Buffer): void {
    if (this.#isClosed) return;
    this.#reader.add(chunk);
    if (this.#handler === undefined) this.#readRequest();
    else void this.#deliverMessages(this.#handler);
  }

  onEnd(): void {
    this.#requestEnded = true;
    if (this.#isClosed) return;
    if (this.#handler !== undefined) void this.#deliverMessages(this.#handler);
    else if (this.#request === undefined || this.#reader.hasBufferedBytes)
      this.#fail(new CallError("internal", "grpc: the request message is missing or truncated"));
    else
      (this.#unary as Unary)(this.#request).then(
        (response) => {
          if (Buffer.isBuffer(response)) {
            this.#send(response);
            this.#finish(okTrailers);
          } else void this.#sendInParts(response);
        },
        (error: unknown) => this.#fail(error),
      );
  }

  onAbort(): void {
    this.#close();
  }

  #readRequest(): void {
    try {
      const read = this.#reader.next();
      if (read === undefined) return;
      if (this.#request !== undefined)
        throw new CallError("internal", "grpc: received more than one message for a unary method");
      this.#request = read.message;
      if (this.#reader.hasBufferedBytes) this.#readRequest();
    } catch (error) {
      this.#fail(error);
    }
  }

  async #deliverMessages(handler: MessageHandler): Promise<void> {
    if (this.#isDelivering) return;
    this.#isDelivering = true;
    try {
      for (let read = this.#reader.next(); read !== undefined; read = this.#reader.next()) {
        await handler.onMessage(read.message);
        if (this.#isClosed) return;
        this.#stream.consume(read.sizeBytes);
      }
      if (!this.#requestEnded) return;
      if (this.#reader.hasBufferedBytes)
        throw new CallError("internal", "grpc: the last message is truncated");
      handler.onEnd();
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#isDelivering = false;
    }
  }

  #asCall(headers: Headers): StreamingCall {
    return {
      header: (name) => headers.get(name),
      send: (message) => this.#send(message),
      unsentBytes: () => this.#stream.queuedBytes,
      sent: () => this.#stream.sent(),
      end: () => this.#finish(okTrailers),
      fail: (error) => this.#fail(error),
    };
  }

  async #sendInParts(parts: AsyncIterable<Buffer>): Promise<void> {
    try {
      for await (const part of parts) {
        this.#send(part);
        await this.#stream.sent();
        if (this.#isClosed) return;
      }
      this.#finish(okTrailers);
    } catch (error) {
      this.#fail(error);
    }
  }

  #send(message: Buffer): void {
    if (this.#isClosed) return;
    this.#sendHeaders();
    this.#stream.send(message);
  }

  #sendHeaders(): void {
    if (this.#hasSentHeaders) return;
    this.#hasSentHeaders = true;
    this.#stream.respond(responseHeaders);
  }

  #fail(error: unknown): void {
    const status = error instanceof CallError ? error.status : this.#settings.toStatus(error);
    this.#finish(trailersOf(status));
  }

  #finish(trailers: Buffer): void {
    if (this.#isClosed) return;
    this.#close();
    if (this.#hasSentHeaders) this.#stream.finish(trailers);
    else this.#stream.respond(Buffer.concat([responseHeaders, acceptEncoding, trailers]), true);
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    clearTimeout(this.#deadline);
    this.#handler?.onClose?.();
  }

  /** `timeout` is the grpc-timeout header: up to eight digits and a unit. */
  #startDeadline(timeout: string): NodeJS.Timeout | undefined {
    const [, digits, unit] = /^(\d{1,8})([HMSmun])$/.exec(timeout) ?? [];
    if (digits === undefined) {
      this.#fail(new CallError("internal", `malformed grpc-timeout: ${timeout}`));
      return undefined;
    }
    const timeoutMs = Math.ceil(Number(digits) * unitsMs[unit as keyof typeof unitsMs]);
    if (timeoutMs > maxDeadlineMs) return undefined;
    const onDeadline = () => this.#fail(new CallError("deadlineExceeded", "context deadline exceeded"));
    return setTimeout(onDeadline, timeoutMs).unref();
  }
}
