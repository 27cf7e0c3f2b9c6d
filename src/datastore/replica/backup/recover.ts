/**
 * Recovers from quorum loss, like etcd's --force-new-cluster. One survivor applies its whole log and becomes the only
 * voter of a new cluster. All other members remain in the old cluster until they connect to it (see succession.ts).
 *
 * A marker file requests the recovery, which runs before the replica is opened. It therefore works the same way for a
 * running node, which restarts its replica, and for a stopped node, and it resumes after a crash.
 */

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { FatalError } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { writeFileAtomicSync } from "#lib/host/files.ts";
import { parseJson } from "#lib/base/validate.ts";
import { FileStateDirectory } from "#datastore/store/state-directory.ts";
import type { Store } from "#datastore/store/store.ts";
import { openDatabase } from "#datastore/store/tables.ts";
import type { ClusterState } from "../cluster-state.ts";
import { FileDisk } from "../log/disk.ts";
import { readReplicaIdentity, writeReplicaIdentity } from "../identity-file.ts";
import { recoverLog } from "../log/log-recovery.ts";
import { parseMemberId } from "../member-id.ts";
import { realRandom } from "../real-ports.ts";
import { newClusterId } from "../peers/succession.ts";
import type { ReplicaSurvey } from "../types.ts";
import type { Recovery } from "./force-new-cluster.ts";
import { applyWholeLog, forceNewCluster, recoverySchema } from "./force-new-cluster.ts";
import { parseClusterState, parseConfState } from "../cluster-state.ts";

/** Reads the log position of a stopped replica. Returns undefined if there is no replica. Throws if it is corrupt. */
export function surveyDirectory(dataDir: string): ReplicaSurvey | undefined {
  const identity = readReplicaIdentity(dataDir);
  if (identity === undefined || !existsSync(join(dataDir, "state.db"))) return undefined;
  const log = recoverLog(new FileDisk(join(dataDir, "log")), silentLogger);
  const store = new FileStateDirectory(dataDir).open();
  try {
    const cluster = clusterOf(store);
    const { hardState, compactIndex, compactTerm } = log.state;
    const { index, term, revision } = store.position;
    const last = log.entries.at(-1) ?? { index: compactIndex, term: compactTerm };
    return {
      memberId: identity.memberId,
      clusterId: identity.clusterId,
      lastIndex: Math.max(last.index, index),
      lastTerm: Math.max(last.term, term),
      term: Math.max(hardState.term, term),
      committedIndex: Math.max(hardState.commit, index),
      revision,
      voters: votersOf(store, cluster),
      members: cluster.members,
      ready: false,
      leaderId: undefined,
      isTailInDoubt: log.tail !== "end",
    };
  } finally {
    store.close();
  }
}

/** Durably requests a recovery at the replica's next start. */
export function requestRecovery(
  dataDir: string,
  request: Omit<Recovery, "clusterId">,
): { clusterId: string } {
  const clusterId = newClusterId(realRandom);
  writeFileAtomicSync(markerPath(dataDir), JSON.stringify({ format: 1, clusterId, ...request }));
  return { clusterId };
}

/** Runs the recovery if one was requested. It is safe to repeat after a crash at any point. */
export function recoverIfRequested(dataDir: string, logger: Logger): void {
  if (!existsSync(markerPath(dataDir))) return;
  const marker = parseJson(recoverySchema, readFileSync(markerPath(dataDir)), markerPath(dataDir));
  const identity = readReplicaIdentity(dataDir);
  if (identity === undefined) throw new FatalError("badDataDir", `${dataDir} holds no replica to recover`);
  const directory = new FileStateDirectory(dataDir);
  let store = directory.open();
  if (clusterOf(store).clusterId !== marker.clusterId) {
    const disk = new FileDisk(join(dataDir, "log"));
    const log = recoverLog(disk, logger);
    const applied = applyWholeLog(store, log, disk);
    store.flush();
    const cluster = clusterOf(store);
    store.close();
    const database = openDatabase(join(dataDir, "state.db"));
    try {
      database.exec("PRAGMA synchronous = FULL");
      const term = Math.max(marker.term, log.state.hardState.term + 1);
      forceNewCluster(database, identity.memberId, cluster, { ...marker, term });
      database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    } finally {
      database.close();
    }
    logger.warn("recovered from quorum loss; starting as a single-member cluster", {
      applied,
      lost: marker.lost.join(", "),
      cluster: marker.clusterId,
    });
    store = directory.open();
  }
  // The store must be durable before the log is moved away.
  store.flush();
  store.close();
  const archiveDir = join(dataDir, `before-recovery-${marker.clusterId}`);
  mkdirSync(archiveDir, { recursive: true, mode: 0o700 });
  if (existsSync(join(dataDir, "log")) && !existsSync(join(archiveDir, "log")))
    renameSync(join(dataDir, "log"), join(archiveDir, "log"));
  writeReplicaIdentity(dataDir, {
    ...identity,
    clusterId: marker.clusterId,
    peers: [],
    asOf: 0,
    hasLog: false,
  });
  rmSync(markerPath(dataDir));
}

function clusterOf(store: Store): ClusterState {
  const json = store.getMeta("cluster");
  if (json === undefined)
    throw new FatalError(
      "badDataDir",
      "this replica cannot recover the cluster: it has never received a copy of the datastore",
    );
  return parseClusterState(json);
}

function votersOf(store: Store, cluster: ClusterState): string[] {
  const json = store.getMeta("confState");
  if (json === undefined) return [];
  const confState = parseConfState(json);
  const voters = new Set([...confState.voters, ...confState.votersOutgoing]);
  return cluster.members.filter(({ id }) => voters.has(parseMemberId(id))).map(({ id }) => id);
}

function markerPath(dataDir: string): string {
  return join(dataDir, "recover.json");
}

const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} };
