/**
 * Detects a cloned host: a node whose address has changed checks whether it is also still running at the old address.
 */
import { once } from "node:events";
import { connect } from "node:tls";
import { duplicateNodeError } from "#lib/base/errors.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { isPlaceholder } from "#cluster/state/moved-address.ts";
import { readAuthorityCertificate } from "#cluster/pki/pki.ts";

const timeoutMs = 2000;

/**
 * Throws FatalError if `address` serves this node's certificate. The check uses the kubelet's port ("agent"),
 * or the Raft port ("peer") of a witness, which runs only the datastore.
 */
export async function checkNotDuplicate(
  dataDir: string,
  { role, ports, name }: NodeIdentity,
  address: string,
): Promise<void> {
  if (isPlaceholder(address)) return;
  const leaf = role === "witness" ? "peer" : "agent";
  const socket = connect({
    host: address,
    port: ports[leaf],
    ca: readAuthorityCertificate(dataDir, leaf),
    checkServerIdentity: () => undefined,
  });
  socket.on("error", () => socket.destroy());
  // A timeout, a refused connection or an unrelated certificate is normal at an address that the node has left.
  const servedName = await once(socket, "secureConnect", { signal: AbortSignal.timeout(timeoutMs) }).then(
    // The address still reaches this host if the WireGuard device or a device without a carrier has it.
    () =>
      socket.localAddress === socket.remoteAddress ? undefined : socket.getPeerCertificate().subject?.CN,
    () => undefined,
  );
  socket.destroy();
  if (servedName === (role === "witness" ? name : `system:node:${name}`)) throw duplicateNodeError(address);
}
