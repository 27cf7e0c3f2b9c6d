/** Helpers for upgraded connections: splicing two together, and closing one without losing its last bytes. */

/** The subset of Node's `Socket` that this file uses. */
interface Connection {
  readonly destroyed: boolean;
  on(event: "close" | "error", listener: () => void): unknown;
  pipe(destination: object): unknown;
  unpipe(): unknown;
  resume(): unknown;
  end(onSent: () => void): unknown;
  setTimeout(idleMs: number, onIdle: () => void): unknown;
  destroy(): unknown;
}

const defaultLingerMs = 10_000;

/**
 * How long the client of a finished session may take to read the rest. The kernel can hold megabytes for it, and discards
 * them if the client sends a ping after the socket was closed. This equals the runtime's idle timeout for sessions.
 */
export const sessionLingerMs = 4 * 3_600_000;

/** Copies bytes in both directions. When one side closes, its remaining data is still delivered to the other. */
export function splice(client: Connection, server: Connection, clientLingerMs = defaultLingerMs): void {
  for (const [from, to, lingerMs] of [
    [client, server, defaultLingerMs],
    [server, client, clientLingerMs],
  ] as const) {
    from.on("error", () => from.destroy());
    from.on("close", () => closeGracefully(to, lingerMs));
    if (from.destroyed) closeGracefully(to, lingerMs);
    else if (!to.destroyed) from.pipe(to);
  }
}

/**
 * Flushes pending writes, and discards input until the peer closes or goes idle. Closing with unread bytes would reset
 * the connection, and the peer could lose the end of the response (RFC 9112, 9.6).
 */
export function closeGracefully(socket: Connection, lingerMs = defaultLingerMs): void {
  socket.unpipe();
  socket.resume();
  socket.end(() => socket.setTimeout(lingerMs, () => socket.destroy()));
}

/** Closes a WebSocket with an RFC 6455 status code. */
export type CloseWebSocket = (code: number) => void;

/**
 * Like upstream's servers, the returned function ends the connection without waiting for the client's close frame. The
 * Python client polls the socket below TLS, and would miss a final frame that shares a record with the previous one.
 */
export function createWebSocketCloser(
  webSocket: { close: CloseWebSocket; resume(): void },
  connection: { end(): unknown },
): CloseWebSocket {
  return (code) => {
    webSocket.close(code);
    // A paused socket would not notice that the client has closed.
    webSocket.resume();
    connection.end();
  };
}
