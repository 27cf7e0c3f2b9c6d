/** Writes the HTTP responses of the kubelet API. */
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import { formatExposition } from "#lib/base/exposition.ts";
import type { MetricFamily } from "#lib/base/exposition.ts";
import { closeGracefully } from "#lib/base/sockets.ts";

/** Sends the error as a Status, which the API server forwards to the client unchanged. */
export function sendError(response: ServerResponse, error: unknown): void {
  const status = toStatusError(error);
  response.writeHead(status.code, { "content-type": "application/json" });
  response.end(JSON.stringify(status.toStatus()));
}

/** Like `sendError`. Plain text would not do: kubectl decodes a text that contains ": " as an empty Status in YAML. */
export function refuseUpgrade(socket: Socket, error: unknown): void {
  const status = toStatusError(error);
  const body = JSON.stringify(status.toStatus());
  socket.write(
    `HTTP/1.1 ${status.code} Error\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
  );
  closeGracefully(socket);
}

export function sendText(response: ServerResponse, status: number, body: string | Uint8Array): void {
  response.writeHead(status, {
    "content-type": "text/plain; charset=utf-8",
    "x-content-type-options": "nosniff",
  });
  response.end(body);
}

export function sendMetrics(response: ServerResponse, families: MetricFamily[]): void {
  response.writeHead(200, { "content-type": "text/plain; version=0.0.4; charset=utf-8" });
  response.end(formatExposition(families));
}

export function sendJson(response: ServerResponse, body: unknown): void {
  response.writeHead(200, { "content-type": "application/json" });
  response.end(JSON.stringify(body));
}

function toStatusError(error: unknown): StatusError {
  return error instanceof StatusError ? error : new StatusError("InternalError", errorMessage(error));
}
