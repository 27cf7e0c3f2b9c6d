/**
 * The HTTP/1.1 client. A request is opened, and then completed with `send` (buffered) or `responseTo` (streaming).
 * `openRequest` connects directly, which suits nodes, pods and Unix sockets. For servers outside the cluster, open the
 * request with `HttpClient`, which adds the host's proxy.
 */
import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from "node:http";
import https from "node:https";
import type { Socket } from "node:net";
import { hasCode, StatusError } from "#lib/base/errors.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { nodeHttp } from "./builtin.ts";

export { Agent as HttpsAgent } from "node:https";

/** The protocol defaults to "https:". */
export type RequestOptions = https.RequestOptions & { protocol?: "http:" | "https:" };

export interface BufferedResponse {
  status: number;
  headers: IncomingHttpHeaders;
  body: Buffer;
}

export class BodyTooLargeError extends Error {
  override name = "BodyTooLargeError";
}

export class RequestTimeoutError extends Error {
  override name = "RequestTimeoutError";
}

/** Starts a request, which the caller must end: with `send`, with `responseTo`, or by upgrading it. */
export function openRequest(options: RequestOptions): ClientRequest {
  return (options.protocol === "http:" ? nodeHttp : https).request(options);
}

/** Ends the request and reads the whole response. The timeout covers connecting, sending and reading. */
export async function send(
  request: ClientRequest,
  {
    body,
    timeoutMs,
    maxBytes,
  }: { body?: string | Uint8Array | undefined; timeoutMs: number; maxBytes: number },
): Promise<BufferedResponse> {
  const failed = Promise.withResolvers<never>();
  const timer = systemClock.setTimer(timeoutMs, () =>
    failed.reject(new RequestTimeoutError(`request timed out after ${timeoutMs / 1000} s`)),
  );
  // An abort during the body would otherwise be reported as a connection reset.
  request.on("error", failed.reject);
  try {
    const response = await Promise.race([failed.promise, responseTo(request, body)]);
    const bytes = await Promise.race([failed.promise, readBody(response, maxBytes)]);
    return { status: response.statusCode ?? 0, headers: response.headers, body: bytes };
  } catch (error) {
    request.destroy();
    throw error;
  } finally {
    timer.cancel();
  }
}

/** Ends the request and resolves when the headers arrive. The caller bounds the time with the request's `signal`. */
export function responseTo(request: ClientRequest, body?: string | Uint8Array): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    // An unsolicited upgrade closes the request with neither a response nor an error. The messages are Go's.
    const onClose = (): void => reject(new Error("EOF"));
    request.on("error", reject).on("close", onClose);
    request.on("response", (response) => {
      request.off("close", onClose);
      if ((response.statusCode ?? 0) < 200) {
        reject(new Error(`malformed HTTP status code "${response.statusCode}"`));
        response.destroy();
        return;
      }
      // Drain the empty body, because the connection is not reused until the body has ended.
      if (request.method === "HEAD") response.resume();
      resolve(response);
    });
    request.end(body);
  });
}

/** Whether the connection was lost or timed out, at any of the host's addresses or at a proxy. A retry may succeed. */
export function isConnectionLost(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.some(isConnectionLost);
  if (hasCode(error, "ETIMEDOUT", "ECONNRESET", "EPIPE")) return true;
  return error instanceof Error && isConnectionLost(error.cause);
}

/** Reads a body into memory. The stream is destroyed if it exceeds the limit. */
export async function readBody(
  body: AsyncIterable<Uint8Array> | Uint8Array[],
  maxBytes: number,
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw new BodyTooLargeError(`the body exceeds ${maxBytes} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Reads a JSON request body on the server side. Rejects with a BadRequest if it is too large or malformed. */
export async function readJsonRequest(request: IncomingMessage, maxBytes: number): Promise<unknown> {
  try {
    return JSON.parse((await readBody(request, maxBytes)).toString());
  } catch (cause) {
    if (cause instanceof BodyTooLargeError) throw new StatusError("BadRequest", "the body is too large");
    throw cause instanceof SyntaxError
      ? new StatusError("BadRequest", "the body is not JSON", { cause })
      : cause;
  }
}

/**
 * Prepares a socket that is already connected for its first request. Node takes unread input for a stale response, and
 * fails the request with "socket hang up". On a new connection, that input is part of TLS, such as session tickets.
 * Node has no public option for this. The check applies again once a response has arrived.
 */
export function asNewConnection(socket: Socket): Socket {
  const handle = Reflect.get(socket, "_handle") as { hasPendingRead?(): boolean } | null | undefined;
  const hasPendingRead = handle?.hasPendingRead?.bind(handle);
  const { bytesRead } = socket;
  if (handle && hasPendingRead)
    handle.hasPendingRead = () => socket.bytesRead > bytesRead && hasPendingRead();
  return socket;
}
