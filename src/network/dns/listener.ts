/**
 * Listens for DNS over UDP and TCP on one address. Each message is passed to a handler, whose result is sent back.
 * Nothing is sent if the handler returns undefined.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";
import type { Socket } from "node:net";

/** Must never throw or reject. */
export type MessageHandler = (
  message: Buffer,
  transport: "udp" | "tcp",
  client: string,
) => Buffer | undefined | Promise<Buffer | undefined>;

export interface Listener {
  /** Sends a datagram from the UDP socket to its own address. */
  sendToSelf(datagram: Buffer): void;
  close(): Promise<void>;
}

const connectionsMax = 256;
/** A connection is not read while this many of its queries are in progress. */
const pipelinedMax = 100;
/** Bounds the responses that wait for one client to read them. */
const unsentBytesMax = 1 << 20;
/** A server may close idle connections (RFC 7766, section 6.2.3). */
const idleTimeoutMs = 10_000;

export async function listen(address: string, port: number, handle: MessageHandler): Promise<Listener> {
  const family = address.includes(":") ? 6 : 4;
  const udp = createSocket({
    type: `udp${family}`,
    // The socket only gets IP addresses, which Node's default lookup would parse again for every response.
    lookup: (ip, _options, callback) => callback(null, ip, family),
  });
  // Sending on a closed socket throws, and a forwarded query may complete after close().
  let closed = false;
  udp.on("message", (message, client) => {
    const send = (response: Buffer | undefined): void => {
      // A response that cannot be sent is treated as lost. The client retries.
      if (response !== undefined && !closed && client.port > 0)
        udp.send(response, client.port, client.address);
    };
    const response = handle(message, "udp", client.address);
    if (response instanceof Promise) void response.then(send);
    else send(response);
  });
  const connections = new Set<Socket>();
  const tcp = createServer({ allowHalfOpen: true }, (socket) => {
    connections.add(socket);
    if (connections.size > connectionsMax) evictConnection(connections);
    socket.once("close", () => connections.delete(socket));
    serveConnection(socket, handle);
  });
  try {
    // The lookup is synchronous, so bind() emits its outcome before it returns.
    const bound = once(udp, "listening");
    udp.on("error", () => {}).bind(port, address);
    await bound;
    await once(tcp.listen(udp.address().port, address), "listening");
  } catch (error) {
    udp.close();
    throw error;
  }
  return {
    sendToSelf: (datagram) => udp.send(datagram, port, address),
    async close() {
      closed = true;
      for (const socket of connections) socket.destroy();
      await Promise.all([
        new Promise<void>((resolve) => udp.close(() => resolve())),
        new Promise<void>((resolve) => tcp.close(() => resolve())),
      ]);
    },
  };
}

/** Closes the oldest connection of the client that has the most, so that no client can lock the others out. */
function evictConnection(connections: Set<Socket>): void {
  const byClient = Map.groupBy(connections, ({ remoteAddress }) => remoteAddress);
  const [oldest] = byClient.values().reduce((most, each) => (each.length > most.length ? each : most));
  connections.delete(oldest!.destroy());
}

function serveConnection(socket: Socket, handle: MessageHandler): void {
  let received = Buffer.alloc(0);
  let pending = 0;
  const respond = (response: Buffer | undefined): void => {
    if (response === undefined || socket.writableLength > unsentBytesMax) return void socket.destroy();
    if (!socket.writable) return;
    const length = Buffer.alloc(2);
    length.writeUInt16BE(response.length);
    socket.write(Buffer.concat([length, response]));
    pending--;
    handleReceived();
  };
  const handleReceived = (): void => {
    for (; pending < pipelinedMax; pending++) {
      if (received.length < 2 || received.length < 2 + received.readUInt16BE(0)) break;
      const message = received.subarray(2, 2 + received.readUInt16BE(0));
      received = received.subarray(2 + message.length);
      void Promise.resolve(handle(message, "tcp", socket.remoteAddress ?? "")).then(respond);
    }
    if (pending === pipelinedMax) socket.pause();
    else if (pending === 0 && socket.readableEnded) socket.end();
    else socket.resume();
  };
  socket.on("end", handleReceived);
  socket.setTimeout(idleTimeoutMs, () => socket.destroy());
  socket.on("error", () => socket.destroy());
  socket.on("data", (chunk: Buffer) => {
    received = Buffer.concat([received, chunk]);
    handleReceived();
  });
}
