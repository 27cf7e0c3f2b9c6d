/** Implements port forwarding over kubectl's WebSocket tunnel. The messages carry SPDY, which the runtime handles. */
import type { Socket } from "node:net";
import type { WebSocket } from "ws";
import type { CloseWebSocket } from "#lib/base/sockets.ts";
import { upgrade } from "./spdy-client.ts";

export const tunnelProtocol = "SPDY/3.1+portforward.k8s.io";

const bufferLimitBytes = 1024 * 1024;

export function openPortForward(url: string): Promise<{ socket: Socket; head: Buffer }> {
  return upgrade(url, {
    connection: "Upgrade",
    upgrade: "SPDY/3.1",
    "x-stream-protocol-version": "portforward.k8s.io",
  });
}

/** Relays data in both directions until either side closes. */
export function tunnel(client: WebSocket, close: CloseWebSocket, runtime: Socket, head: Buffer): void {
  if (head.length > 0) client.send(head);
  client.on("message", (message: Buffer) => {
    if (runtime.writable && !runtime.write(message)) client.pause();
  });
  runtime.on("drain", () => client.resume());
  runtime.on("data", (chunk: Buffer) => {
    client.send(chunk, () => {
      if (client.bufferedAmount < bufferLimitBytes) runtime.resume();
    });
    if (client.bufferedAmount >= bufferLimitBytes) runtime.pause();
  });
  runtime.on("close", () => close(1000));
  runtime.on("error", () => close(1011));
  client.on("close", () => runtime.destroy());
  client.on("error", () => runtime.destroy());
}
