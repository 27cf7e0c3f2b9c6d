/** Serves HTTP/1.1, which clients such as Python and curl use, and which upgrades (exec, port-forward) require. */
import type { IncomingHttpHeaders, IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { RequestLifetime } from "#lib/base/credential.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { declaresBody, Http1HeadTracker, maxHeadBytes } from "#lib/base/request-heads.ts";
import type { HeadMemoryBudget } from "#lib/base/request-heads.ts";
import type { Peer } from "#apiserver/auth/authenticate.ts";
import { ByteStream } from "../rest/byte-stream.ts";
import { badRequest, bodyTooSlow, methodNotAllowedOnPath } from "#lib/base/status.ts";
import { createHttpServer } from "#lib/http/builtin.ts";
import {
  clientDisconnected,
  handleWithBody,
  noBody,
  pipeBody,
  statusResponse,
  splitTarget,
} from "./exchange.ts";
import type { ResponseSink, RequestHandlers } from "./exchange.ts";
import { respondAndClose } from "./raw-response.ts";
import { peerOf } from "./peer.ts";
import type { RequestBodies } from "./request-bodies.ts";

export interface Http1Handlers extends RequestHandlers {
  /** Handles an upgrade request. The handler takes ownership of the socket. */
  upgrade(request: HttpRequest, peer: Peer, socket: Socket, head: Buffer): void;
}

/** Upstream's timeout for reading request headers, in milliseconds. */
const headersTimeout = 32_000;
const hopHeaders = new Set(["connection", "keep-alive", "transfer-encoding", "upgrade"]);

/** The returned server does not listen. The caller passes it sockets by emitting "connection" events. */
export function http1Server(
  handlers: Http1Handlers,
  bodies: RequestBodies,
  memory: HeadMemoryBudget,
): Server {
  const server = createHttpServer({
    keepAliveTimeout: 120_000,
    requestTimeout: 0,
    headersTimeout,
    connectionsCheckingInterval: 5_000,
    maxHeaderSize: maxHeadBytes,
    shouldUpgradeCallback: ({ headers }) => !declaresBody(headers),
  });
  // Limit headers by total size only. Node would silently drop the headers beyond a maximum count.
  server.maxHeadersCount = 0;
  const heads = new WeakMap<Socket, Http1HeadTracker>();
  server.on("connection", (socket: Socket) => heads.set(socket, new Http1HeadTracker(socket, memory)));
  server.on("request", (request, response) => {
    heads.get(request.socket)?.onRequest(request, response);
    const problem = framingError(request.headers);
    if (problem === undefined) serve(request, response, handlers, bodies);
    else
      respond(
        response.setHeader("connection", "close"),
        request.method ?? "",
        statusResponse(badRequest(problem)),
      );
  });
  // Node starts to enforce `headersTimeout` only after this event.
  server.emit("listening");
  server.on("clientError", handleClientError);
  server.on("upgrade", (request: IncomingMessage, socket: Socket, head: Buffer) => {
    heads.get(socket)?.onUpgrade();
    socket.on("error", () => socket.destroy());
    handlers.upgrade(toRequest(request, socket), peerOf(socket as TLSSocket), socket, head);
  });
  return server;
}

/**
 * Detects framing that Node's parser accepts but that another server might interpret differently (request smuggling).
 */
function framingError(headers: IncomingHttpHeaders): string | undefined {
  if ((headers["transfer-encoding"] ?? "chunked").toLowerCase() !== "chunked")
    return "unsupported transfer encoding";
  if (headers.upgrade !== undefined && declaresBody(headers)) return "an upgrade request cannot have a body";
  return undefined;
}

/** After a parse error, Node calls this again for each further chunk. */
function handleClientError({ code }: NodeJS.ErrnoException, socket: Socket): void {
  if (socket.writable) void respondAndClose(socket, statusResponse(parseErrorStatus(code)));
  else if (code?.startsWith("HPE_") !== true) socket.destroy();
}

function parseErrorStatus(code: string | undefined): StatusError {
  if (code === "HPE_INVALID_METHOD") return methodNotAllowedOnPath();
  if (code === "ERR_HTTP_REQUEST_TIMEOUT") return bodyTooSlow();
  if (code === "HPE_HEADER_OVERFLOW")
    return new StatusError("", "Request Header Fields Too Large", { code: 431 });
  return badRequest("malformed request");
}

function serve(
  message: IncomingMessage,
  response: ServerResponse,
  handlers: RequestHandlers,
  bodies: RequestBodies,
): void {
  const request = toRequest(message, response);
  const body = bodies.begin((outcome) => {
    if (!message.complete) {
      response.setHeader("connection", "close");
      response.once("finish", () => message.socket.destroySoon());
    }
    handleWithBody(request, peerOf(message.socket as TLSSocket), outcome, handlers)
      .then((result) => respond(response, request.method, result))
      .catch(() => response.destroy());
  });
  message.on("data", (chunk: Buffer) => body.add(chunk));
  message.on("end", () => body.end());
  message.on("close", () => body.abandon());
}

/** The request lasts until `output` closes. */
function toRequest(message: IncomingMessage, output: ServerResponse | Socket): HttpRequest {
  const abort = new AbortController();
  const lifetime = new RequestLifetime(() => output.destroy());
  output.on("close", () => {
    lifetime.end();
    abort.abort(clientDisconnected);
  });
  return {
    method: message.method ?? "GET",
    ...splitTarget(message.url ?? "/"),
    headers: plainHeaders(message.headers),
    body: noBody,
    signal: abort.signal,
    lifetime,
  };
}

function plainHeaders(headers: IncomingHttpHeaders): Record<string, string> {
  const plain: Record<string, string> = {};
  for (const [name, value] of Object.entries(headers))
    if (value !== undefined) plain[name] = Array.isArray(value) ? value.join(", ") : value;
  return plain;
}

function respond(response: ServerResponse, method: string, result: HttpResponse): void {
  const { body } = result;
  const headers = Object.fromEntries(
    Object.entries(result.headers).filter(([name]) => !hopHeaders.has(name)),
  );
  if (body instanceof Uint8Array) {
    response.writeHead(result.status, { ...headers, "content-length": body.byteLength });
    if (method === "HEAD") response.end();
    else response.end(body);
    return;
  }
  response.writeHead(result.status, headers);
  response.flushHeaders();
  if (body instanceof ByteStream) {
    response.on("close", () => body.abandon());
    body.attach({
      write: (chunk) => void response.write(chunk),
      end: () => response.end(),
      bufferedBytes: () => response.writableLength,
      onceDrained: (callback) => void response.once("drain", callback),
    });
    return;
  }
  void pipeBody(body, sinkOf(response));
}

function sinkOf(response: ServerResponse): ResponseSink {
  return {
    get isClosed() {
      return response.destroyed;
    },
    write: (chunk) => (response.write(chunk) ? undefined : drained(response)),
    end: () => void response.end(),
    abort: () => void response.destroy(),
  };
}

function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      response.off("drain", done);
      response.off("close", done);
      resolve();
    };
    response.on("drain", done);
    response.on("close", done);
  });
}
