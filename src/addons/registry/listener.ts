/** Listens on the registry's port, and tracks connections so that they are closed with the listener. */
import { once } from "node:events";
import type { Server, Socket } from "node:net";
import { hasCode } from "#lib/base/errors.ts";
import { registryPort } from "#kube/contracts/registry.ts";

/** Exceeds what the connection guard lets unauthenticated clients occupy. */
const connectionsMax = 2048;

/** Returns a function that closes the server and its connections. */
export async function listen(server: Server, host: string): Promise<() => void> {
  const sockets = new Set<Socket>();
  server.maxConnections = connectionsMax;
  server.on("connection", (socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  });
  try {
    await once(server.listen(registryPort, host), "listening");
  } catch (cause) {
    if (!hasCode(cause, "EADDRINUSE")) throw cause;
    throw new Error(
      `port ${registryPort} (registry) is already in use: find the process with "ss -ltnp sport = :${registryPort}" and stop it`,
      { cause },
    );
  }
  return () => {
    server.close();
    for (const each of sockets) each.destroy();
  };
}
