/**
 * Starts a replica (a node's member of the Raft datastore) from its data directory. Loads or creates the identity,
 * bootstraps a new cluster if requested, and connects the real disk, store and peer transport. Runs in the replica
 * thread. If a restore or quorum recovery elsewhere has superseded the cluster (a succession), the replica rejoins as a
 * new member.
 */

import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { Backend } from "#lib/backend/backend.ts";
import { FatalError, StatusError } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import type { Logger } from "#lib/base/ports.ts";
import { writeFileAtomicSync } from "#lib/host/files.ts";
import { sleep } from "#lib/async/wait.ts";
import { parseJson } from "#lib/base/validate.ts";
import { FileStateDirectory } from "#datastore/store/state-directory.ts";
import { readStoredMeta } from "#datastore/store/stored-format.ts";
import { parsePosition } from "#datastore/store/tables.ts";
import { AddressBook } from "./peers/address-book.ts";
import { announceAddress } from "./peers/announce-address.ts";
import { FileDisk } from "./log/disk.ts";
import { isCorruptionError } from "./errors.ts";
import type { ReplicaIdentity } from "./identity-file.ts";
import { replicaDataFiles, readReplicaIdentity, writeReplicaIdentity } from "./identity-file.ts";
import { defaultSlowRequests } from "./metrics/measured-backend.ts";
import type { KnownMembers } from "./identity-updater.ts";
import { startIdentityUpdater, newestKnownMembers } from "./identity-updater.ts";
import { formatMemberId, newMemberId, parseMemberId } from "./member-id.ts";
import { ReplicaMonitor } from "./metrics/monitor.ts";
import { TlsTransport } from "./peers/peer-transport.ts";
import type { TlsTransportOptions } from "./peers/peer-transport.ts";
import { recoverIfRequested, requestRecovery } from "./backup/recover.ts";
import { realClock, realRandom } from "./real-ports.ts";
import { defaultTiming } from "./replica-config.ts";
import { bootstrapState, ReplicaNode } from "./replica-node.ts";
import {
  querySuccessor,
  createGreeting,
  newClusterId,
  ClusterSupersededError,
  advertisedSuccession,
} from "./peers/succession.ts";
import type { MemberRecord, PeerTls, ReplicaOptions } from "./types.ts";
import type { Succession } from "./peers/peer-messages.ts";
import { parseClusterState } from "./cluster-state.ts";
import { successionSchema } from "./peers/peer-messages.ts";

/**
 * The ReplicaOptions that can be sent to a worker thread. `guest`, another service that shares the peer port, works
 * only without a worker thread.
 */
export type ReplicaSettings = Omit<ReplicaOptions, "logger" | "onFatal"> & Pick<TlsTransportOptions, "guest">;

export interface OpenReplica {
  node: ReplicaNode;
  /** The node's backend, instrumented with metrics. */
  backend: Backend;
  memberId: string;
  clusterId: string;
  port: number;
  setTls(tls: PeerTls): void;
  /** Makes the next start recover this replica as a single-node cluster. Throws Conflict if it has a quorum. */
  requestRecovery(request: { term: number; lost: string[] }): void;
  /** Returns the metrics in the Prometheus text format. */
  metrics(): string;
  /** Stops the replica as if it had crashed. */
  abandon(): Promise<void>;
  stop(): Promise<void>;
}

/** How long a start waits for each response of a peer before it assumes that the cluster has not been superseded. */
const successorQueryTimeoutMs = 1000;

/** Opens the replica in the data directory. Corrupt data is moved aside and fetched again from the other members. */
export async function openReplica(
  settings: ReplicaSettings,
  logger: Logger,
  onFatal: (error: Error) => void,
): Promise<OpenReplica> {
  const { dataDir, mode } = settings;
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  recoverIfRequested(dataDir, logger);
  const existing = readReplicaIdentity(dataDir);
  if (existing === undefined) rejectOrphanedLog(dataDir);
  const identity = existing ?? newIdentity(mode);
  if (existing === undefined) removeDataFiles(dataDir);
  if (
    existing !== undefined &&
    mode.type === "join" &&
    existing.memberId !== mode.grant.member.id &&
    existing.replaces === undefined
  ) {
    throw new FatalError(
      "badDataDir",
      `${dataDir} holds the replica of another node: empty it before joining`,
    );
  }
  const succession = existing === undefined ? undefined : await findSuccession(settings, existing);
  if (existing !== undefined && succession !== undefined) {
    const fresh = resetAsNewMember(dataDir, existing, succession);
    if (fresh !== undefined) {
      logger.warn("cluster was recovered or restored without this node; rejoining as a standby", {
        former: existing.clusterId,
        cluster: fresh.clusterId,
      });
      return open(settings, fresh, logger, onFatal);
    }
  }
  if (existing !== undefined && existsSync(corruptionMarkerPath(dataDir))) {
    const fresh = resetAsNewMember(dataDir, existing);
    if (fresh !== undefined) return open(settings, fresh, logger, onFatal);
  }
  try {
    return await open(settings, identity, logger, onFatal);
  } catch (error) {
    const fresh =
      existing !== undefined && isCorruptionError(error) ? resetAsNewMember(dataDir, existing) : undefined;
    if (fresh === undefined)
      throw existing !== undefined && isCorruptionError(error) ? unrecoverableError(dataDir, error) : error;
    logger.error("local datastore is corrupt; fetching a new copy from the other members", {
      error: String(error),
    });
    return open(settings, fresh, logger, onFatal);
  }
}

async function open(
  settings: ReplicaSettings,
  identity: ReplicaIdentity,
  logger: Logger,
  onFatal: (error: Error) => void,
): Promise<OpenReplica> {
  const { dataDir, listen } = settings;
  const { memberId, clusterId } = identity;
  let node: ReplicaNode | undefined;
  const fail = (error: Error): void => {
    // Leave a marker, so that the next start does not trust this data.
    try {
      if (isCorruptionError(error)) writeFileSync(corruptionMarkerPath(dataDir), error.message);
    } catch (failure) {
      logger.warn("failed to mark the datastore as corrupt", { error: String(failure) });
    }
    onFatal(error);
  };
  const transport = await listenForPeers(settings, identity, logger, {
    node: () => node,
    onRejected: fail,
    onSuperseded: onFatal,
  });
  try {
    const address = settings.advertise ?? joinHostPort(listen.host, transport.port);
    const state = prepareState(settings, identity, address);
    const monitor = new ReplicaMonitor({
      clock: realClock,
      random: realRandom,
      disk: new FileDisk(join(dataDir, "log"), () => state.busy),
      state,
      transport,
      logger,
    });
    const opened = new ReplicaNode({
      config: {
        memberId,
        timing: { ...defaultTiming, ...settings.timing },
        holdsFormat: () => settings.formatHold !== undefined && existsSync(settings.formatHold),
        ...(settings.formats === undefined ? {} : { formats: settings.formats }),
      },
      ports: monitor.ports,
      clusterId,
      peers: identity.peers,
      ...(settings.targets === undefined ? {} : { targets: settings.targets }),
      ...(settings.historyMs === undefined ? {} : { historyMs: settings.historyMs }),
      onFatal: fail,
    });
    node = opened;
    opened.start();
    monitor.start(opened);
    const stopIdentityUpdater = startIdentityUpdater(
      dataDir,
      identity,
      () => opened.view.knownMembers(),
      (error) => logger.warn("failed to update replica.json", { error: String(error) }),
    );
    void (async () => {
      if (identity.replaces !== undefined) await rejoin(opened, identity.replaces, memberId, address, logger);
      await announceAddress(opened, memberId, { ...settings, address }, monitor.ports);
    })();
    return {
      node: opened,
      backend: monitor.backend(opened.backend, {
        ...defaultSlowRequests,
        ...(settings.slowRequestMs === undefined ? {} : { slowMs: settings.slowRequestMs }),
      }),
      memberId,
      clusterId,
      port: transport.port,
      setTls: (next) => transport.setTls(next),
      requestRecovery(request) {
        if (opened.status().ready)
          throw new StatusError(
            "Conflict",
            "this node can reach a quorum of voters, so there is nothing to recover",
          );
        requestRecovery(dataDir, { ...request, timeMs: realClock.nowMs() });
      },
      metrics: () => monitor.text(),
      async abandon() {
        const identitySaved = stopIdentityUpdater();
        monitor.stop();
        opened.kill();
        await transport.close();
        await identitySaved;
      },
      async stop() {
        const identitySaved = stopIdentityUpdater();
        await opened.stop();
        monitor.stop();
        await transport.close();
        await identitySaved;
      },
    };
  } catch (error) {
    await transport.close();
    throw error;
  }
}

/** The transport starts before the node exists, because the node's address can depend on the port. */
function listenForPeers(
  settings: ReplicaSettings,
  identity: ReplicaIdentity,
  logger: Logger,
  owner: {
    node(): ReplicaNode | undefined;
    onRejected(error: Error): void;
    onSuperseded(error: Error): void;
  },
): Promise<TlsTransport> {
  const { dataDir, listen, tls } = settings;
  const { memberId, clusterId } = identity;
  return TlsTransport.listen({
    id: parseMemberId(memberId),
    clusterId,
    listen,
    tls,
    logger,
    ...(settings.advertise === undefined ? {} : { address: settings.advertise }),
    ...(settings.formats === undefined ? {} : { formats: settings.formats }),
    guest: settings.guest,
    addresses: new AddressBook(
      new Map(Object.entries(settings.peerAddresses ?? {})),
      new Map(identity.peers.map(({ name, address }) => [name, address])),
    ),
    successor: () => advertisedSuccession(owner.node()?.view.cluster()),
    isRemoved: (peer) => owner.node()?.view.cluster().removed.includes(formatMemberId(peer)) === true,
    onRejected(error) {
      const node = owner.node();
      if (node === undefined || node.replica.stopped) return;
      node.kill();
      owner.onRejected(error);
    },
    onSuperseded(succession) {
      const node = owner.node();
      if (node === undefined || node.replica.stopped) return;
      writeFileAtomicSync(successionPath(dataDir), JSON.stringify(succession));
      node.kill();
      owner.onSuperseded(new ClusterSupersededError(succession));
    },
  });
}

/** Initializes the data directory if it is new. */
function prepareState(
  settings: ReplicaSettings,
  identity: ReplicaIdentity,
  address: string,
): FileStateDirectory {
  const { dataDir, mode } = settings;
  const { memberId, clusterId } = identity;
  const isNew = !existsSync(join(dataDir, "replica.json"));
  const state = new FileStateDirectory(dataDir);
  // Write the identity last. A directory without an identity counts as empty and is initialized again.
  if (isNew && mode.type === "bootstrap") {
    const { name, apiAddress, failureDomain, witness = false } = mode.member;
    const first = { id: memberId, name, address, apiAddress, failureDomain, witness };
    bootstrapState(state, clusterId, first, settings.formats);
  }
  if (isNew) writeReplicaIdentity(dataDir, identity);
  return state;
}

/**
 * Moves corrupt or superseded data aside and creates a new identity. The old member ID cannot be reused, because its
 * votes and acknowledgements are lost. Returns undefined if no other member could supply the data.
 */
function resetAsNewMember(
  dataDir: string,
  old: ReplicaIdentity,
  succession?: Succession,
): ReplicaIdentity | undefined {
  const members = knownMembers(dataDir, old);
  // Use the previous member record only if the cluster has not added the current ID yet.
  const own = members.find(({ id }) => id === old.memberId) ?? old.replaces;
  const peers = succession?.members ?? members.filter(({ id }) => id !== old.memberId && id !== own?.id);
  if (own === undefined || peers.length === 0) return undefined;
  // The last writes of a superseded cluster may still be needed, so they are never deleted automatically.
  const archiveDir = join(dataDir, succession === undefined ? "damaged" : `superseded-${old.clusterId}`);
  if (succession === undefined) rmSync(archiveDir, { recursive: true, force: true });
  mkdirSync(archiveDir, { recursive: true, mode: 0o700 });
  // After a crash, the old identity without its log would look intact. The marker covers that window.
  const identity: ReplicaIdentity = {
    format: 1,
    clusterId: succession?.clusterId ?? old.clusterId,
    memberId: newMemberId(realRandom),
    peers,
    replaces: own,
  };
  writeFileSync(corruptionMarkerPath(dataDir), "the local datastore is being replaced");
  for (const name of replicaDataFiles)
    if (existsSync(join(dataDir, name))) renameSync(join(dataDir, name), join(archiveDir, name));
  writeReplicaIdentity(dataDir, identity);
  rmSync(corruptionMarkerPath(dataDir));
  rmSync(successionPath(dataDir), { force: true });
  return identity;
}

/** Returns the cluster that superseded this replica's cluster, as saved by the last run or reported by a peer now. */
async function findSuccession(
  settings: ReplicaSettings,
  identity: ReplicaIdentity,
): Promise<Succession | undefined> {
  const { dataDir, tls, peerAddresses = {} } = settings;
  const path = successionPath(dataDir);
  if (existsSync(path)) {
    const saved = parseJson(successionSchema, readFileSync(path), path);
    if (saved.formerIds.includes(identity.clusterId)) return saved;
  }
  const peers = knownMembers(dataDir, identity)
    .filter(({ id }) => id !== identity.memberId && id !== identity.replaces?.id)
    .map((peer) => ({ ...peer, address: peerAddresses[peer.name] ?? peer.address }));
  const greeting = createGreeting(parseMemberId(identity.memberId), identity.clusterId);
  return querySuccessor({ peers, greeting, tls, timeoutMs: successorQueryTimeoutMs });
}

function successionPath(dataDir: string): string {
  return join(dataDir, "succession.json");
}

/** Returns the members from the store or `replica.json`, whichever is newer. Falls back to the list from joining. */
function knownMembers(dataDir: string, identity: ReplicaIdentity): MemberRecord[] {
  const newest = newestKnownMembers(identity, membersInStore(dataDir));
  return newest ?? membersInStore(join(dataDir, "damaged"))?.members ?? identity.peers;
}

function membersInStore(directory: string): KnownMembers | undefined {
  try {
    const meta = readStoredMeta(join(directory, "state.db"));
    const [cluster, position] = [meta.get("cluster"), meta.get("position")];
    if (cluster === undefined || position === undefined) return undefined;
    return { members: parseClusterState(cluster).members, asOf: parsePosition(position).index };
  } catch {
    // This store is corrupt too. The caller tries its next source.
    return undefined;
  }
}

async function rejoin(
  node: ReplicaNode,
  old: MemberRecord,
  id: string,
  address: string,
  logger: Logger,
): Promise<void> {
  while (!node.replica.stopped) {
    if (node.replica.cluster?.members.some((member) => member.id === id) === true) return;
    try {
      await node.admin("replaceMember", old.id, { ...old, id, address });
      logger.info("rejoined the datastore as a new member", { member: id });
      return;
    } catch (error) {
      logger.warn("failed to rejoin the datastore; retrying", { error: String(error) });
      await sleep(1000);
    }
  }
}

function unrecoverableError(dataDir: string, cause: Error): FatalError {
  return new FatalError(
    "corrupt",
    `the datastore in ${dataDir} is corrupt (${cause.message}), and no other member is known ` +
      'to have a copy: restore the node from a backup ("trivet restore FILE"), or replace the directory with a copy',
    { cause },
  );
}

function corruptionMarkerPath(dataDir: string): string {
  return join(dataDir, "damage.txt");
}

function newIdentity(mode: ReplicaSettings["mode"]): ReplicaIdentity {
  switch (mode.type) {
    case "bootstrap": {
      return {
        format: 1,
        clusterId: newClusterId(realRandom),
        memberId: mode.member.id ?? newMemberId(realRandom),
        peers: [],
      };
    }
    case "join": {
      const { clusterId, member, peers } = mode.grant;
      return { format: 1, clusterId, memberId: member.id, peers };
    }
    default:
      throw new FatalError("badDataDir", "failed to restart replica: the data directory holds no replica");
  }
}

/** Removes the leftovers of a first start that failed before it wrote an identity. */
function removeDataFiles(dataDir: string): void {
  for (const name of replicaDataFiles) {
    rmSync(join(dataDir, name), { recursive: true, force: true });
  }
}

/** Throws if a directory without an identity contains a log, so that its data is not deleted by mistake. */
function rejectOrphanedLog(dataDir: string): void {
  const log = join(dataDir, "log");
  // The identity is durable before the first log segment is created.
  if (statSync(log, { throwIfNoEntry: false }) !== undefined && readdirSync(log).length > 0) {
    throw new FatalError(
      "badDataDir",
      `${dataDir} holds a replica's log, but replica.json is missing: replace it with a copy, restore the node ` +
        'from a backup ("trivet restore FILE"), or, if the cluster has other nodes, run "trivet reset --yes --keep-volumes" and join again',
    );
  }
}
