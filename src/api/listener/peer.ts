/** Who is at the other end of a connection, as far as its certificate tells. */
import type { TLSSocket } from "node:tls";
import type { HttpUser } from "#base/http.ts";
import { withAuthenticated } from "#auth/authenticate.ts";
import type { Peer } from "#auth/authenticate.ts";

const known = new WeakMap<TLSSocket, Peer>();

/** The same for every request of a connection: reading a certificate is dear. */
export function peerOf(socket: TLSSocket): Peer {
  let peer = known.get(socket);
  if (peer === undefined) known.set(socket, (peer = { certificateUser: certificateUser(socket) }));
  return peer;
}

/** CN is the name, every O a group. Only for certificates that the client authority has signed. */
function certificateUser(socket: TLSSocket): HttpUser | undefined {
  if (!socket.authorized) return undefined;
  const { subject, fingerprint256 } = socket.getPeerCertificate();
  // oxlint-disable-next-line typescript/no-unnecessary-condition -- an empty object without a certificate
  const name = subject?.CN;
  if (typeof name !== "string" || name === "") return undefined;
  const organizations = subject.O as string | string[] | undefined;
  const groups =
    organizations === undefined ? [] : Array.isArray(organizations) ? organizations : [organizations];
  const digest = fingerprint256.replaceAll(":", "").toLowerCase();
  return withAuthenticated({
    name,
    groups,
    extra: { "authentication.kubernetes.io/credential-id": [`X509SHA256=${digest}`] },
  });
}
