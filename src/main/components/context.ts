/**
 * The context that `trivet serve` passes to the functions in this directory, each of which starts some of the node's
 * components. They register those components with `lifecycle`, which stops them when the node stops.
 */
import type { AddonHost } from "#addons/manager/host.ts";
import type { CurrentPki } from "#cluster/pki/current-pki.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import type { ReplicaHandle } from "#datastore/replica/types.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { Lifecycle } from "#lib/async/lifecycle.ts";
import type { Logger } from "#lib/base/ports.ts";
import type { DnsFrontend } from "#network/dns/frontend.ts";
import type { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import type { Mesh } from "#network/wireguard/mesh.ts";
import type { NodeFencing } from "#node/kubelet/fencing/node-fencing.ts";
import type { NodeBackups } from "#ops/backup/on-demand.ts";
import type { AddressWatcher } from "#ops/setup/address-watcher.ts";
import type { NodeMigrations } from "../data-migrations/migrate-node.ts";
import type { UndoReach } from "#ops/undo/journal/contents.ts";

export interface NodeContext {
  dataDir: string;
  /** The node's name, role, addresses and cluster settings, as stored in the data directory. */
  identity: NodeIdentity;
  /** Follows changes of the host's network. */
  hostAddress: AddressWatcher;
  /** If enabled, stops pods when this node loses contact with the cluster, so that they can safely start elsewhere. */
  fencing: NodeFencing;
  /** The migrations of the data directory. */
  migrations: NodeMigrations;
  lifecycle: Lifecycle;
  logger: Logger;
}

export interface ControlPlaneContext extends NodeContext {
  /** Run only the datastore and the API server, on loopback. */
  apiOnly: boolean;
  apiPort: number;
  /** The WireGuard tunnels to the other nodes, if enabled. */
  mesh: Mesh | undefined;
  dnsFrontend?: DnsFrontend | undefined;
  /** This node's member of the datastore, the Raft-replicated store that Trivet uses in place of etcd. */
  replica: ReplicaHandle;
  /** The certificates in use, which change on renewal and in a key rotation. */
  currentPki: CurrentPki;
  /** Tracks which other nodes are reachable. */
  machines: ReachabilityTracker;
}

/** The components that need a ready API server. */
export interface ClusterServices {
  client: ApiClient;
  addons: AddonHost;
  /** The migrations of the cluster. The stage "start" has run. */
  migrations: { isFinished: boolean; finish(): Promise<void> };
  /** Undefined with an external datastore. */
  backups: NodeBackups | undefined;
  undoJournal: { reach(): UndoReach | undefined };
}

/** The API port opens first, so that `trivet status` works without a quorum. Its routes depend on the current phase. */
export type StartupPhase =
  | { name: "waiting-for-api"; services?: never }
  | { name: "starting-components"; services: ClusterServices }
  | {
      name: "running";
      services: ClusterServices;
      apiAddress: { notes(): string[] } | undefined;
      rotation: { warnings(): string[] };
      renewCertificates(): Promise<string[]>;
    };
