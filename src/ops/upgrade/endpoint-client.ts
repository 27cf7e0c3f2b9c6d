/**
 * Connects `trivet upgrade --cluster` to another node's upgrade endpoint. It uses mutual TLS on the kubelet's port, or
 * on the Raft peer port of a witness, which only votes and has no kubelet.
 */
import type { Duplex } from "node:stream";
import { checkServerIdentity } from "node:tls";
import { joinHostPort } from "#lib/base/host-port.ts";
import { openRequest } from "#lib/http/request.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";
import { issueCertificate } from "#cluster/pki/certificates.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";
import { upgradeSubject, upgradeProtocol } from "./endpoint.ts";

export interface Endpoint {
  name: string;
  host: string;
  port: number;
}

export class NodeUnreachableError extends Error {
  readonly node: string;

  constructor({ name, host, port }: Endpoint, cause: NodeJS.ErrnoException) {
    super(
      `failed to reach ${name} at ${joinHostPort(host, port)} (${cause.code ?? cause.message}): start it, or remove it with "trivet remove-node ${name}"`,
      { cause },
    );
    this.node = name;
  }
}

const responseTimeoutMs = 10_000;
const idleTimeoutMs = 60_000;

/** Issues a short-lived client certificate for the upgrade endpoint. It is never written to disk. */
export async function issueCredentials(authority: KeyAndCertificate): Promise<TlsCredentials> {
  const { commonName, organization } = upgradeSubject;
  const { certificate, key } = await issueCertificate(
    authority,
    { commonName, organizations: [organization], hosts: [], usages: ["client"], validDays: 1 },
    Date.now(),
  );
  return { ca: authority.certificate, cert: certificate, key };
}

export function connectToUpgradeEndpoint(
  { name, host, port }: Endpoint,
  credentials: TlsCredentials,
): Promise<Duplex> {
  return new Promise((resolve, reject) => {
    const request = openRequest({
      host,
      port,
      ...credentials,
      agent: false,
      servername: upgradeProtocol,
      checkServerIdentity: (_host, certificate) => checkServerIdentity(name, certificate),
      headers: { connection: "Upgrade", upgrade: upgradeProtocol },
      timeout: responseTimeoutMs,
    });
    request.on("timeout", () => request.destroy(new Error("timed out")));
    request.on("upgrade", (_response, socket, head) => {
      socket.unshift(head);
      socket.on("error", () => socket.destroy());
      resolve(socket.setTimeout(idleTimeoutMs, () => socket.destroy(new Error("timed out"))));
    });
    request.on("response", ({ statusCode }) => {
      const isRejected = statusCode === 401 || statusCode === 403;
      const reason = isRejected
        ? "rejected this node's certificate: check that the clocks of both nodes agree"
        : `refused the upgrade protocol with status ${statusCode}`;
      reject(new Error(`${name} ${reason}`));
      request.destroy();
    });
    request.on("error", (error) => reject(new NodeUnreachableError({ name, host, port }, error)));
    request.end();
  });
}
