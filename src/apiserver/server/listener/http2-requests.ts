/** Serves requests over HTTP/2, which nearly all Kubernetes clients use. */
import { RequestLifetime } from "#lib/base/credential.ts";
import type { HttpRequest, HttpResponse } from "#lib/base/http.ts";
import type { Headers } from "#lib/http2/header-decoder.ts";
import { encodeHeaders } from "#lib/http2/header-encoder.ts";
import type { Http2Stream, StreamReader } from "#lib/http2/stream.ts";
import type { Peer } from "#apiserver/auth/authenticate.ts";
import { ByteStream } from "../rest/byte-stream.ts";
import { badRequest } from "#lib/base/status.ts";
import {
  clientDisconnected,
  handleWithBody,
  noBody,
  pipeBody,
  statusResponse,
  splitTarget,
} from "./exchange.ts";
import type { ResponseSink, RequestHandlers } from "./exchange.ts";
import type { BodyOutcome, IncomingBody, RequestBodies } from "./request-bodies.ts";

/** A streamed response pauses while more than this is queued for sending. */
const highWaterMarkBytes = 64 * 1024;

export class Http2Exchange implements StreamReader {
  readonly #stream: Http2Stream;
  readonly #request: Http2Request;
  readonly #peer: Peer;
  readonly #handlers: RequestHandlers;
  readonly #body: IncomingBody | undefined;
  #source: ByteStream | undefined;

  constructor(
    stream: Http2Stream,
    headers: Headers,
    peer: Peer,
    handlers: RequestHandlers,
    bodies: RequestBodies,
  ) {
    this.#stream = stream;
    this.#peer = peer;
    this.#handlers = handlers;
    this.#request = new Http2Request(headers, new RequestLifetime(() => stream.abort()));
    this.#body = stream.requestEnded ? undefined : bodies.begin((outcome) => this.#dispatch(outcome));
  }

  onData(chunk: Buffer): void {
    this.#body?.add(chunk);
    this.#stream.consume(chunk.length);
  }

  onEnd(): void {
    if (this.#body === undefined) this.#dispatch(noBody);
    else this.#body.end();
  }

  onAbort(): void {
    Http2Request.abort(this.#request);
    this.#body?.abandon();
    this.#source?.abandon();
  }

  onClose(): void {
    this.#request.lifetime.end();
  }

  #dispatch(body: BodyOutcome): void {
    handleWithBody(this.#request, this.#peer, body, this.#handlers).then(
      (response) => this.#respond(response),
      () => this.#stream.abort(),
    );
  }

  #respond(response: HttpResponse): void {
    const { body } = response;
    const stream = this.#stream;
    if (stream.isClosedForWriting) {
      if (body instanceof ByteStream) body.abandon();
      return;
    }
    stream.respond(encodeHeaders(fieldsOf(response)));
    if (this.#request.method === "HEAD") stream.finish();
    else if (body instanceof Uint8Array) stream.end(asBuffer(body));
    else if (body instanceof ByteStream) this.#attach(body);
    else void pipeBody(body, sinkOf(stream));
  }

  #attach(source: ByteStream): void {
    const stream = this.#stream;
    this.#source = source;
    source.attach({
      write: (chunk) => stream.send(asBuffer(chunk)),
      end: () => stream.finish(),
      bufferedBytes: () => stream.queuedBytes,
      onceDrained: (callback) => stream.onceSent(callback),
    });
  }
}

/**
 * A request with a lazily created `signal`. Few requests use it, and an AbortController costs more than the rest of the
 * request object.
 */
class Http2Request implements HttpRequest {
  /**
   * `signal` is an own property, so that spread copies of the request have it. All requests share one getter: V8
   * allocates an object literal's getter in the old generation, where it would retain the whole request until a full
   * garbage collection.
   */
  static readonly #signal: PropertyDescriptor = {
    enumerable: true,
    get(this: Http2Request): AbortSignal {
      this.#abort ??= new AbortController();
      if (this.#isAborted) this.#abort.abort(clientDisconnected);
      return this.#abort.signal;
    },
  };

  static abort(request: Http2Request): void {
    request.#isAborted = true;
    request.#abort?.abort(clientDisconnected);
  }

  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly headers: Record<string, string>;
  readonly lifetime: RequestLifetime;
  body: Uint8Array = noBody;
  declare readonly signal: AbortSignal;
  #abort: AbortController | undefined;
  #isAborted = false;

  constructor(headers: Headers, lifetime: RequestLifetime) {
    this.method = headers.get(":method") ?? "GET";
    ({ path: this.path, query: this.query } = splitTarget(headers.get(":path") ?? "/"));
    this.headers = plainHeaders(headers);
    this.lifetime = lifetime;
    Object.defineProperty(this, "signal", Http2Request.#signal);
  }
}

/** The encoded Status for a request that the connection rejects as malformed. */
export function encodeBadRequest(problem: string): { headers: Buffer; body: Buffer } {
  const response = statusResponse(badRequest(problem));
  return { headers: encodeHeaders(fieldsOf(response)), body: response.body };
}

function plainHeaders(headers: Headers): Record<string, string> {
  const plain: Record<string, string> = {};
  for (const [name, value] of headers) if (!name.startsWith(":")) plain[name] = value;
  return plain;
}

function fieldsOf({ status, headers, body }: HttpResponse): [string, string][] {
  const fields: [string, string][] = [[":status", String(status)]];
  for (const [name, value] of Object.entries(headers)) {
    if (typeof value === "string") fields.push([name, value]);
    else for (const each of value) fields.push([name, each]);
  }
  if (body instanceof Uint8Array) fields.push(["content-length", String(body.byteLength)]);
  fields.push(["date", httpDate()]);
  return fields;
}

let cachedDate = { second: 0, text: "" };

/** Returns the value of the Date header, cached per second. */
function httpDate(): string {
  const nowMs = Date.now();
  const second = Math.floor(nowMs / 1000);
  if (cachedDate.second !== second) cachedDate = { second, text: new Date(nowMs).toUTCString() };
  return cachedDate.text;
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function sinkOf(stream: Http2Stream): ResponseSink {
  return {
    get isClosed() {
      return stream.isClosedForWriting;
    },
    write(chunk) {
      stream.send(asBuffer(chunk));
      return stream.queuedBytes > highWaterMarkBytes ? stream.sent() : undefined;
    },
    end: () => stream.finish(),
    abort: () => stream.abort(),
  };
}
