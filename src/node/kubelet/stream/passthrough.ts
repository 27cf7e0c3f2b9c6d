/** Proxies a client's upgraded connection to the runtime's streaming server. */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { relaySession } from "#lib/http/session-relay.ts";
import { upgrade } from "./spdy-client.ts";

const forwardedHeaders = [
  "connection",
  "upgrade",
  "x-stream-protocol-version",
  "sec-websocket-key",
  "sec-websocket-version",
  "sec-websocket-extensions",
];

/**
 * Returns the connection to the streaming server. Rejects without writing to the client if the server declines the
 * upgrade. `protocol` is the WebSocket subprotocol that is reported to the client. The runtime may use another name for it.
 */
export async function passThrough(
  request: IncomingMessage,
  socket: Socket,
  head: Buffer,
  url: string,
  protocol = "",
  runtimeProtocol = protocol,
): Promise<Socket> {
  const headers: Record<string, string[]> = {};
  for (let index = 0; index < request.rawHeaders.length; index += 2) {
    const name = request.rawHeaders[index]!.toLowerCase();
    if (forwardedHeaders.includes(name)) (headers[name] ??= []).push(request.rawHeaders[index + 1]!);
  }
  if (runtimeProtocol !== "") headers["sec-websocket-protocol"] = [runtimeProtocol];
  const remote = await upgrade(url, headers, request.method ?? "POST");
  const lines = ["HTTP/1.1 101 Switching Protocols"];
  for (let index = 0; index < remote.rawHeaders.length; index += 2)
    if (remote.rawHeaders[index]!.toLowerCase() !== "sec-websocket-protocol")
      lines.push(`${remote.rawHeaders[index]}: ${remote.rawHeaders[index + 1]}`);
  // If no subprotocol was negotiated, the runtime sends an empty header, which strict clients reject.
  if (protocol !== "") lines.push(`Sec-WebSocket-Protocol: ${protocol}`);
  socket.write(`${lines.join("\r\n")}\r\n\r\n`);
  remote.socket.unshift(remote.head);
  socket.unshift(head);
  relaySession(socket, remote.socket, remote.headers);
  return remote.socket;
}
