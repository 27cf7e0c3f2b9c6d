import type { CurrentPki } from "#cluster/pki/current-pki.ts";
import type { ReplicaHandle } from "#datastore/replica/types.ts";
import type { Client } from "#kube/client/types.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { RotatedSecret } from "./secret.ts";

/** What key rotation needs from a control-plane node. */
export interface RotationOptions {
  dataDir: string;
  name: string;
  replica: Pick<ReplicaHandle, "backend" | "status" | "onStatus">;
  currentPki: CurrentPki;
  /** Issues certificates from the keys on disk, and installs them in `currentPki`. */
  install(): Promise<unknown>;
  /** Posts to the management API of another node, without a client certificate. */
  post(endpoint: string, path: string, body: unknown, ca: string): Promise<unknown>;
  /** With WireGuard, `post` needs these endpoints while the tunnel is down. */
  mesh?: { relayEndpoints(): string[] } | undefined;
  clock: Clock;
  logger: Logger;
}

/** What the node provides once all its components run. */
export interface StartedNode {
  client: Client;
  nodeSecrets(): Promise<RotatedSecret[]>;
  clusterSecrets(): Promise<RotatedSecret[]>;
}
