/** Proxies a single request to another server, either as plain HTTP or as a connection upgrade. */
import type { ClientRequest, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { maxHeadBytes } from "#lib/base/request-heads.ts";
import { asNewConnection, openRequest, responseTo } from "#lib/http/request.ts";
import type { ApiResponse } from "../api-core.ts";
import { writeHead } from "./raw-response.ts";
import { endToEndHeaders, framingHeaders, headersToForward } from "./relayed-headers.ts";
import type { RelayedHeaders } from "./relayed-headers.ts";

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

/** Forwards an upgrade request. If the next hop accepts it, the response splices the two connections. */
export async function relayUpgrade(
  next: NextHop,
  request: HttpRequest,
  headers: RelayedHeaders = headersToForward(request),
): Promise<ApiResponse> {
  const close = (): void => void next.socket.destroy();
  let reply: IncomingMessage;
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
    reply = await Promise.race([upgraded, responseTo(outgoing)]);
  } catch (error) {
    throw closeWithDialError(next, error);
  }
  if (reply.statusCode !== 101) return relayedResponse(reply.on("close", close));
  // The request may time out before it takes over the client's connection.
  request.signal.addEventListener("abort", close);
  const { relaySession } = await import("#lib/http/session-relay.ts");
  return {
    status: 101,
    headers: {},
    body: new Uint8Array(),
    takeOver({ socket, head }) {
      request.signal.removeEventListener("abort", close);
      writeHead(socket, 101, reply.rawHeaders);
      socket.unshift(head);
      relaySession(socket, next.socket, reply.headers);
    },
  };
}

type StreamedResponse = HttpResponse & { body: AsyncIterable<Uint8Array> };

/**
 * Throws 502 for a redirect. Clients follow one with their credentials, so a kubelet or an aggregated server could
 * obtain those, or send the request to a target of its choice.
 */
export function relayedResponse(response: IncomingMessage): StreamedResponse {
  const relayed = relayedPage(response);
  if (relayed.status < 300 || relayed.status > 399 || response.headers.location === undefined) return relayed;
  response.destroy();
  const message = "the backend attempted to redirect this request, which is not permitted";
  throw new StatusError("", message, { code: 502 });
}

/** Redirects to the request's own path with a trailing slash. */
export function slashRedirect({ path, query }: HttpRequest): HttpResponse {
  const location = `${path}/${query === "" ? "" : `?${query}`}`;
  return { status: 301, headers: { location }, body: new Uint8Array() };
}

/** As in upstream, the web pages of pods and Services may redirect. */
export function relayedPage(response: IncomingMessage): StreamedResponse {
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
    createConnection: () => asNewConnection(socket),
  });
}

function closeWithDialError({ socket }: NextHop, cause: unknown): StatusError {
  socket.destroy();
  return new StatusError("", `error dialing backend: ${errorMessage(cause)}`, { cause });
}
