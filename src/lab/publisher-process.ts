/**
 * Entry point of the proxy for a lab's published ports. It passes each connection to the first node that accepts it, so
 * it finds the node of a hostPort, and a NodePort survives the failure of a node.
 *
 *     node publisher-process.ts LAB-DIRECTORY LOCAL:PORT...
 */
import { once } from "node:events";
import { closeSync, writeSync } from "node:fs";
import { connect, createServer } from "node:net";
import type { Socket } from "node:net";
import { firstToSucceed } from "#lib/async/staggered.ts";
import { errorMessage, hasCode } from "#lib/base/errors.ts";
import { splice } from "#lib/base/sockets.ts";
import { readyFd } from "./daemons.ts";
import { isAlive } from "./processes.ts";
import { parsePublishedPort, publishedAddress } from "./published-ports.ts";
import { loadState } from "./state.ts";

const headStartMs = 100;
const connectTimeoutMs = 10_000;

const [dir = "", ...mappings] = process.argv.slice(2);
for (const { local, remote } of mappings.map(parsePublishedPort)) {
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => {
    client.on("error", () => client.destroy());
    connectToAnyNode(remote).then(
      (node) => splice(client, node),
      () => client.resetAndDestroy(),
    );
  });
  await once(server.listen(local, publishedAddress), "listening").catch((error: unknown) => {
    const cause = hasCode(error, "EADDRINUSE") ? "another program or lab uses the port" : errorMessage(error);
    writeSync(process.stderr.fd, `failed to publish ${publishedAddress}:${local}: ${cause}\n`);
    process.exit(1);
  });
  // Accepting fails when the process has too many open files, which must not close the other connections.
  server.on("error", (error) => process.stderr.write(`failed to accept a connection: ${error.message}\n`));
}
writeSync(readyFd, "1");
closeSync(readyFd);

async function connectToAnyNode(port: number): Promise<Socket> {
  const hosts = (await loadState(dir))?.hosts ?? [];
  return firstToSucceed(
    hosts.filter(({ init, paused }) => isAlive(init) && !paused),
    {
      headStartMs,
      async attempt({ address }, lost) {
        const socket = connect({ host: address, port, allowHalfOpen: true, noDelay: true });
        socket.on("error", () => socket.destroy());
        try {
          await once(socket, "connect", {
            signal: AbortSignal.any([lost, AbortSignal.timeout(connectTimeoutMs)]),
          });
          return socket;
        } catch (error) {
          socket.destroy();
          throw error;
        }
      },
      discard: (socket) => socket.destroy(),
    },
  );
}
