/** An HTTPS agent that verifies servers as `connectVerified` does, also through a proxy's tunnel. */
import https from "node:https";
import type { Duplex } from "node:stream";
import type { ConnectionOptions, TLSSocket } from "node:tls";
import { ServerVerifier } from "./connect.ts";

/** `ca` can be set on the agent or on each request. Node pools connections by `ca` and server name. */
export class VerifyingAgent extends https.Agent {
  constructor(options: https.AgentOptions = {}) {
    // A resumed session presents no chain to verify.
    super({ ...options, maxCachedSessions: 0 });
  }

  override createConnection(
    options: https.RequestOptions,
    done: (error: Error | null, socket: Duplex) => void,
  ): Duplex | undefined {
    try {
      const verifier = new ServerVerifier(options as ConnectionOptions);
      // Node calls back only for a tunnel, after the handshake with the server.
      const socket = super.createConnection({ ...options, ...verifier.overrides }, (error, tunnel) => {
        const rejection = error ? undefined : verifier.verify(tunnel as TLSSocket);
        if (rejection) tunnel.destroy();
        done(rejection ?? error, tunnel);
      })!;
      if (!isProxyConnection(socket)) verifier.guard(socket as TLSSocket);
      return socket;
    } catch (error) {
      // Queued requests connect from an event handler, where an exception would end the process.
      (done as (error: unknown) => void)(error);
      return undefined;
    }
  }
}

/** Node has no public API for this. If the marker changes, HTTPS proxies are rejected; no server goes unverified. */
function isProxyConnection(socket: Duplex): boolean {
  return Object.getOwnPropertySymbols(socket).some(
    (symbol) => symbol.description === "kWaitForProxyTunnel" && Reflect.get(socket, symbol) === true,
  );
}
