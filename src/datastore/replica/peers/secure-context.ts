/** Configures TLS for the connections between replicas. */
import { createSecureContext } from "node:tls";
import type { SecureContext, SecureContextOptions } from "node:tls";
import type { PeerTls } from "../types.ts";

const contexts = new WeakMap<PeerTls, SecureContext>();

/** Outgoing connections share a context, because creating one takes far longer than a dial that is refused. */
export function clientContextOf(tls: PeerTls): SecureContext {
  return contexts.getOrInsertComputed(tls, () => createSecureContext(tlsOptions(tls)));
}

export function tlsOptions({ ca, cert, key }: PeerTls): SecureContextOptions {
  return { ca, cert, key, minVersion: "TLSv1.3" };
}
