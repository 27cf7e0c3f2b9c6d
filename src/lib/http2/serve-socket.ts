/** Runs an `Http2Connection` on a socket. */
import type { Socket } from "node:net";
import { Http2Connection } from "./connection.ts";
import type { StreamHandler, ConnectionLimits, Transport } from "./connection.ts";

const closeTimeoutMs = 1000;
/** Up to this size, concatenating the buffers is faster than a vectored write. */
const maxConcatBytes = 32 * 1024;
/** A write costs more than the event that it carries. Under sustained load, events are batched at this interval. */
const eventWriteIntervalMs = 4;
/** Up to this much idle time is credited, so that a short burst of events is written without delay. */
const burstCreditMs = 100;

/** The connection ends when the socket closes, and needs no other cleanup. */
export function serveSocket(
  socket: Socket,
  accept: StreamHandler,
  limits: ConnectionLimits,
): Http2Connection {
  let dueMs = 0;
  const transport: Transport = {
    send: (parts: readonly Buffer[]) => writeBatch(socket, parts),
    unsentBytes: () => socket.writableLength,
    flushSoon: (flush: () => void) => process.nextTick(flush),
    flushLater(flush: () => void) {
      const nowMs = performance.now();
      dueMs = Math.max(dueMs + eventWriteIntervalMs, nowMs - burstCreditMs);
      if (dueMs > nowMs) setTimeout(flush, dueMs - nowMs);
      else setImmediate(flush);
    },
    nowMs: () => performance.now(),
    close(isGraceful) {
      const destroySoon = (): void => void setTimeout(() => socket.destroy(), closeTimeoutMs).unref();
      if (isGraceful) socket.once("finish", destroySoon);
      else destroySoon();
      socket.end();
    },
  };
  const connection = new Http2Connection(transport, accept, limits);
  socket.on("data", (chunk: Buffer) => connection.receive(chunk));
  socket.on("drain", () => connection.resume());
  // The "close" event follows, and notifies the connection.
  socket.on("error", () => undefined);
  socket.on("close", () => connection.onTransportClosed());
  return connection;
}

function writeBatch(socket: Socket, parts: readonly Buffer[]): void {
  let sizeBytes = 0;
  for (const part of parts) sizeBytes += part.length;
  if (sizeBytes <= maxConcatBytes) {
    socket.write(parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts, sizeBytes));
    return;
  }
  // The socket gathers corked writes in native memory. Concatenating them here would create work for the GC.
  socket.cork();
  for (const part of parts) socket.write(part);
  socket.uncork();
}
