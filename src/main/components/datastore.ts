/**
 * Opens the datastore of a control-plane node: either a replica (a member of Trivet's built-in Raft store, in a worker
 * thread) or an external etcd. This runs first and has few imports, so that the replica thread starts while the main
 * thread is still loading the other components.
 */
import { CurrentPki } from "#cluster/pki/current-pki.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import type { Logger } from "#lib/base/ports.ts";
import { retryOnFullDisk } from "#lib/host/disk-space.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { DatastoreSettings, NodeIdentity } from "#cluster/state/identity.ts";
import { readPeerAddresses } from "#cluster/state/peer-addresses.ts";
import { ensureNodePki } from "#cluster/pki/pki.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import { wildcardAddress } from "#kube/kinds/ip-families.ts";
import { startReplica } from "#datastore/replica/start-replica.ts";
import type { ReplicaHandle, ReplicaOptions } from "#datastore/replica/types.ts";
import type { NodePaths } from "#cluster/state/paths.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { peerTls } from "#cluster/pki/renewal.ts";
import { createMembershipRecorder, restartMode } from "#cluster/state/last-membership.ts";
import { createReserveReleaser } from "./disk-reserve.ts";
import { createCorruptionLogger, exitAfterFailure, explainFailedOpen } from "./failed-datastore.ts";

/** Returns the node's PKI without waiting for the datastore. `opening` resolves when the datastore is open. */
export async function openDatastore(
  dataDir: string,
  identity: NodeIdentity,
  logger: Logger,
  apiOnly: boolean,
): Promise<{ currentPki: CurrentPki; opening: Promise<ReplicaHandle> }> {
  const pki = await retryOnFullDisk("renew the node's certificates", { dataDir, logger }, () =>
    ensureNodePki(dataDir, identity, systemClock.nowMs()),
  );
  const { datastore } = identity.settings;
  const opening =
    datastore === undefined
      ? openReplica(dataDir, identity, pki, logger, apiOnly)
      : openExternal(identity, datastore, pki, logger);
  const currentPki = new CurrentPki(pki);
  currentPki.onChange(async (next) => (await opening).setTls(peerTls(next)));
  return { currentPki, opening };
}

async function openReplica(
  dataDir: string,
  identity: NodeIdentity,
  pki: NodePki,
  logger: Logger,
  apiOnly: boolean,
): Promise<ReplicaHandle> {
  const node = { dataDir, identity, logger };
  const options = replicaOptions(identity, nodePaths(dataDir), pki, logger, apiOnly);
  const onFatal = (error: Error): void => void exitAfterFailure(node, error);
  const replica = await retryOnFullDisk("open the datastore", node, () =>
    startReplica({ ...options, onFatal }),
  ).catch(async (error: unknown) => {
    throw await explainFailedOpen(node, error);
  });
  replica.onStatus(createMembershipRecorder(dataDir, logger));
  replica.onStatus(createCorruptionLogger(node));
  replica.onStatus(createReserveReleaser(dataDir, logger));
  return replica;
}

async function openExternal(
  identity: NodeIdentity,
  datastore: DatastoreSettings,
  pki: NodePki,
  logger: Logger,
): Promise<ReplicaHandle> {
  const { openExternalDatastore, openWhenAvailable } = await import("#cluster/backend/external-datastore.ts");
  const open = (): Promise<ReplicaHandle> => openExternalDatastore(identity, datastore, pki, logger);
  // A new cluster fails fast on a wrong setting. A node that has run before waits for its datastore.
  return identity.state === "ready" ? openWhenAvailable(open, logger) : open();
}

function replicaOptions(
  identity: NodeIdentity,
  paths: NodePaths,
  pki: NodePki,
  logger: Logger,
  apiOnly: boolean,
): ReplicaOptions {
  const { name, address, failureDomain, ports } = identity;
  return {
    dataDir: paths.replica,
    listen: {
      host: apiOnly ? "127.0.0.1" : wildcardAddress(identity.settings.serviceCidr),
      port: ports.peer,
    },
    ...(apiOnly
      ? {}
      : {
          advertise: joinHostPort(address, ports.peer),
          apiAddress: joinHostPort(address, ports.api),
          failureDomain,
          peerAddresses: readPeerAddresses(paths.dataDir),
        }),
    tls: peerTls(pki),
    // The storage format is not upgraded while this link to the rollback release exists.
    formatHold: paths.previousRelease,
    // `grant` is the leader's response to this node's join request. The cluster's first node has none.
    mode:
      restartMode(paths.dataDir, identity) ??
      (identity.grant === undefined
        ? {
            type: "bootstrap",
            member: { name, apiAddress: joinHostPort(address, ports.api), failureDomain },
          }
        : { type: "join", grant: identity.grant }),
    ...(identity.settings.voters === undefined ? {} : { targets: { voters: identity.settings.voters } }),
    ...slowRequestOptions(),
    logger,
  };
}

/** Reads the threshold above which a datastore request is logged as slow. */
function slowRequestOptions(): Pick<ReplicaOptions, "slowRequestMs"> {
  const text = process.env["TRIVET_SLOW_REQUEST_MS"];
  if (text === undefined) return {};
  const slowRequestMs = Number(text);
  if (!(slowRequestMs > 0))
    throw new Error(`TRIVET_SLOW_REQUEST_MS must be a number of milliseconds, not "${text}"`);
  return { slowRequestMs };
}
