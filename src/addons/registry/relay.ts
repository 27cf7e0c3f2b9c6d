/**
 * Makes the built-in image registry reachable at localhost:32000 on a node, by forwarding each connection to the first
 * registry server that accepts it. TLS is passed through. Plain HTTP is accepted only for an `OpenServer`.
 */
import { connect, createServer, isIPv6 } from "node:net";
import type { Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { connect as connectTls } from "node:tls";
import { registryHost, registryPort } from "#kube/contracts/registry.ts";
import { closeGracefully, splice } from "#lib/base/sockets.ts";
import { listen } from "./listener.ts";

/** This node's own registry server, if it accepts pushes from loopback addresses without a login. */
export interface OpenServer {
  address: string;
  readAuthority(): string;
}

const connectTimeoutMs = 3_000;
const idleTimeoutMs = 600_000;
const tlsHandshake = 0x16;
const httpsRequiredResponse = `HTTP/1.0 400 Bad Request\r\n\r\nThis registry needs HTTPS and a login: https://${registryHost}, see "trivet registry credentials".\n`;

/** Starts listening, and returns a function that closes the relay. */
export async function openRelay(addresses: () => readonly string[], open?: OpenServer): Promise<() => void> {
  // Listen on both loopback addresses. Otherwise a local user could bind the free one and receive Docker's credentials.
  const hasIPv6 = networkInterfaces()["lo"]?.some(({ address }) => address === "::1") === true;
  const closers: (() => void)[] = [];
  const close = () => closers.forEach((each) => each());
  try {
    for (const host of hasIPv6 ? ["127.0.0.1", "::1"] : ["127.0.0.1"])
      closers.push(
        await listen(
          createServer({ noDelay: true }, (client) => handleConnection(client, addresses(), open)),
          host,
        ),
      );
  } catch (error) {
    close();
    throw error;
  }
  return close;
}

function handleConnection(client: Socket, addresses: readonly string[], open: OpenServer | undefined): void {
  client.on("error", () => client.destroy()).setTimeout(idleTimeoutMs, () => client.destroy());
  client.once("data", (firstChunk: Buffer) => {
    client.pause().unshift(firstChunk);
    if (firstChunk[0] === tlsHandshake) return forward(client, addresses, open, (server) => server);
    if (open !== undefined && open.address === addresses[0])
      return forward(client, [open.address], open, (socket) =>
        connectTls({ socket, host: open.address, ca: open.readAuthority() }),
      );
    client.write(httpsRequiredResponse);
    closeGracefully(client);
  });
}

function forward(
  client: Socket,
  [host, ...others]: readonly string[],
  open: OpenServer | undefined,
  wrap: (server: Socket) => Socket,
): void {
  if (host === undefined || client.destroyed) return void client.destroy();
  const source = host === open?.address && { localAddress: isIPv6(host) ? "::1" : "127.0.0.1" };
  const server = connect({ host, port: registryPort, timeout: connectTimeoutMs, noDelay: true, ...source });
  const tryNext = () => {
    server.destroy();
    forward(client, others, open, wrap);
  };
  server.once("error", tryNext).once("timeout", tryNext);
  server.once("connect", () =>
    splice(client, wrap(server.off("error", tryNext).off("timeout", tryNext).setTimeout(0))),
  );
}
