/** Opens TLS connections from the API server to kubelets, using the API server's client certificate. */
import { connect } from "node:tls";
import type { TLSSocket } from "node:tls";
import type { AgentDialer } from "./options.ts";
import { describeExhaustion, errorMessage, StatusError } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { closeUntrusted } from "#lib/tls/credentials.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";
import type { VerifyNode } from "#lib/tls/server.ts";

const connectTimeoutMs = 5_000;
/** Without TCP keepalive, a followed log or an idle shell would never notice that its node is down. */
const keepAliveMs = 15_000;

/** Each request gets a new connection, with the current `tls`. Call `closeUntrusted` when its bundle has changed. */
export function tlsAgentDialer(
  tls: () => TlsCredentials,
  verifyNode?: VerifyNode,
): AgentDialer & { closeUntrusted: () => void } {
  const open = new Set<TLSSocket>();
  return {
    closeUntrusted: () => closeUntrusted(open, tls().ca),
    dial({ name, address, port }) {
      return new Promise((resolve, reject) => {
        const credentials = tls();
        // A kubelet's certificate contains its node name. Verifying the name prevents impersonation by a host that
        // merely holds the address.
        const socket = connect({
          host: address,
          port,
          servername: name,
          ALPNProtocols: ["http/1.1"],
          ...credentials,
        });
        const fail = (reason: string, cause?: unknown): void => {
          socket.destroy();
          const message = `error dialing backend: dial tcp ${joinHostPort(address, port)}: ${reason}`;
          reject(new StatusError("InternalError", message, { cause }));
        };
        const timer = setTimeout(() => fail("i/o timeout"), connectTimeoutMs);
        socket.once("error", (cause) => fail(describeExhaustion(cause) ?? errorMessage(cause), cause));
        socket.once("secureConnect", () => {
          clearTimeout(timer);
          if (tls().ca !== credentials.ca) closeUntrusted([socket], tls().ca);
          open.add(socket.once("close", () => open.delete(socket)));
          socket.setNoDelay(true);
          socket.setKeepAlive(true, keepAliveMs);
          Promise.resolve(verifyNode?.(name, socket)).then(
            () => {
              if (socket.destroyed) return fail("connection closed");
              socket.removeAllListeners("error");
              resolve({ socket, host: `${name}:${port}` });
            },
            (cause: unknown) => fail(errorMessage(cause), cause),
          );
        });
        socket.once("close", () => clearTimeout(timer));
      });
    },
  };
}
