/**
 * Keeps clients from taking the last file descriptors, which the node needs for its own work. The connections that arrive
 * then are few and displace each other. They can read and delete, so that an administrator can remove the client at fault.
 */
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { StatusError } from "#lib/base/errors.ts";
import { isShortOfDescriptors } from "#lib/host/descriptors.ts";
import { statusResponse } from "./exchange.ts";
import type { Http1Handlers } from "./http1-requests.ts";
import { peerOf } from "./peer.ts";

const lastDescriptors = 256;
const connectionsMax = 64;

export class OverflowConnections {
  /** Oldest first. */
  readonly #sockets = new Set<Socket | undefined>();

  /** A node is exempt, because it would lose its pods if it could not report. */
  admit(socket: TLSSocket): void {
    if (!isShortOfDescriptors(lastDescriptors) || peerOf(socket).node !== undefined) return;
    this.#sockets.add(socket);
    socket.once("close", () => this.#sockets.delete(socket));
    if (this.#sockets.size <= connectionsMax) return;
    const [oldest] = this.#sockets;
    this.#sockets.delete(oldest);
    oldest?.destroy();
  }

  refusingCreations(handlers: Http1Handlers): Http1Handlers {
    return {
      ...handlers,
      handle: (request, peer) => {
        const isCreation = request.method === "POST" && !request.path.endsWith("/eviction");
        if (!isCreation || !this.#sockets.has(peer.socket) || !isShortOfDescriptors(lastDescriptors))
          return handlers.handle(request, peer);
        const message =
          "the node has run out of file descriptors: stop the client that holds many connections";
        return Promise.resolve(statusResponse(new StatusError("ServiceUnavailable", message)));
      },
    };
  }
}
