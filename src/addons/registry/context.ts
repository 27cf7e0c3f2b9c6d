/** Declares the dependencies that a control-plane node provides to the built-in image registry. */
import type { TLSSocket } from "node:tls";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { Client } from "#kube/client/types.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";

export interface RegistryContext {
  nodeName: string;
  address: string;
  /** The registry's data directory. It is created when the node first stores images. */
  dir: string;
  /**
   * Returns the API server's certificate, which covers the node and localhost. Do not cache it: certificates are
   * renewed.
   */
  serverCertificates: () => TlsCredentials;
  /** Returns a client certificate in the group system:masters. */
  clientCertificates: () => TlsCredentials;
  /** Calls `install` after each renewal and in each phase of a key rotation. Returns a function that unsubscribes. */
  onCertificatesChange: (install: () => void) => () => void;
  /** Rejects if the certificate of the named node is revoked. */
  verifyNode?: ((name: string, socket: TLSSocket) => Promise<void>) | undefined;
  /** Whether a client with a loopback address may push without credentials. */
  trustsLoopback?: boolean | undefined;
  client: Client;
  clock: Clock;
  logger: Logger;
}
