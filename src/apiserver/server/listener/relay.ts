/** Proxies a single request to another server, either as plain HTTP or as a connection upgrade. */
import type { ClientRequest, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { maxHeadBytes } from "#lib/base/request-heads.ts";
import { openRequest, responseTo } from "#lib/http/request.ts";
import { respondAndClose, writeHead } from "./raw-response.ts";
import { endToEndHeaders, framingHeaders, headersToForward } from "./relayed-headers.ts";
import type { RelayedHeaders } from "./relayed-headers.ts";

/** A client that has requested an upgrade. `head` holds the bytes that it sent after the request. */
export interface UpgradingClient {
  socket: Socket;
  head: Buffer;
  /** Called with the status code of the next hop's response. */
  onResponse?(status: number): void;
}

/** A connection that is dedicated to one request. `target` is the path and query to request. */
export interface NextHop {
  socket: Socket;
  host: string;
  target: string;
}

/** Sends the request and resolves with the streaming response. The connection closes when the response does. */
export async function relayRequest(next: NextHop, request: HttpRequest): Promise<IncomingMessage> {
  const { "accept-encoding": _encodings, ...headers } = headersToForward(request);
  try {
    const outgoing = open(next, request, { ...headers, ...framingHeaders(request.body) });
    const response = await responseTo(outgoing, request.body);
    return response.on("close", () => next.socket.destroy());
  } catch (error) {
    throw closeWithDialError(next, error);
  }
}

/**
 * Forwards an upgrade request. If the next hop accepts it, the two connections are spliced. Otherwise, the client gets
 * the response and both connections are closed: further client bytes would reach the next hop as an unauthorized
 * request on a trusted connection. If there is no response, rejects without writing to the client.
 */
export async function relayUpgrade(
  client: UpgradingClient,
  next: NextHop,
  request: HttpRequest,
  headers: RelayedHeaders = headersToForward(request),
): Promise<void> {
  try {
    const upgrade = request.headers["upgrade"] ?? "";
    const outgoing = open(next, request, { ...headers, connection: "Upgrade", upgrade });
    const upgraded = new Promise<IncomingMessage>((resolve) => {
      outgoing.on("upgrade", (response, socket, head) => {
        socket.on("error", () => socket.destroy()).unshift(head);
        resolve(response);
      });
    });
    // responseTo rejects an unsolicited 101, so only an upgrade has that status.
    const reply = await Promise.race([upgraded, responseTo(outgoing)]);
    if (reply.statusCode === 101) {
      const { relaySession } = await import("#lib/http/session-relay.ts");
      client.onResponse?.(101);
      writeHead(client.socket, 101, reply.rawHeaders);
      client.socket.unshift(client.head);
      relaySession(client.socket, next.socket, reply.headers);
      return;
    }
    const response = relayedResponse(reply);
    client.onResponse?.(response.status);
    await respondAndClose(client.socket, response);
    next.socket.destroy();
  } catch (error) {
    throw closeWithDialError(next, error);
  }
}

export function relayedResponse(
  response: IncomingMessage,
): HttpResponse & { body: AsyncIterable<Uint8Array> } {
  return { status: response.statusCode ?? 502, headers: endToEndHeaders(response), body: response };
}

function open(
  { socket, host, target }: NextHop,
  { method, signal }: HttpRequest,
  headers: RelayedHeaders,
): ClientRequest {
  return openRequest({
    protocol: "http:",
    method,
    path: target,
    headers: { host, ...headers },
    signal,
    maxHeaderSize: maxHeadBytes,
    createConnection: () => socket,
  });
}

function closeWithDialError({ socket }: NextHop, cause: unknown): StatusError {
  socket.destroy();
  return new StatusError("", `error dialing backend: ${errorMessage(cause)}`, { cause });
}
