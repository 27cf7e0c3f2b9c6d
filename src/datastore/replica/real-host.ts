/** Gives a replica the files of its data directory, TLS connections to its peers, and the system clock. */

import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { FatalError, hasCode } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { diskSpace } from "#lib/host/disk-space.ts";
import { writeFileAtomicSync } from "#lib/host/files.ts";
import { memoryBytes } from "#lib/host/memory.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { FileStateDirectory } from "#datastore/store/state-directory.ts";
import { correctIdentity, hasLogFiles, membersInStore, repairIdentity } from "./damage/identity-repair.ts";
import { FileDisk } from "./log/disk.ts";
import {
  replicaDataFiles,
  readReplicaIdentity,
  updateReplicaIdentity,
  writeReplicaIdentity,
} from "./identity-file.ts";
import { TlsTransport } from "./peers/peer-transport.ts";
import type { TlsTransportOptions } from "./peers/peer-transport.ts";
import { recoverIfRequested } from "./backup/recover.ts";
import { realClock, realRandom } from "./real-ports.ts";
import { querySuccessor } from "./peers/succession.ts";
import type { HostCapacity, ReplicaOptions } from "./types.ts";
import { successionSchema } from "./peers/peer-messages.ts";
import { everySecond } from "./every-second.ts";
import type { ReplicaDirectory, ReplicaHost } from "./replica-host.ts";

/**
 * The ReplicaOptions that can be sent to a worker thread. `guest`, another service that shares the peer port, works
 * only without a worker thread.
 */
export type ReplicaSettings = Omit<ReplicaOptions, "logger" | "onFatal"> & Pick<TlsTransportOptions, "guest">;

/** How long a start waits for each response of a peer before it assumes that the cluster has not been superseded. */
const successorQueryTimeoutMs = 1000;

export function realHost(
  settings: ReplicaSettings & Pick<TlsTransportOptions, "revocations">,
  logger: Logger,
): ReplicaHost {
  const { dataDir, tls, advertise, formatHold } = settings;
  return {
    clock: realClock,
    random: realRandom,
    logger,
    everySecond,
    directory: fileDirectory(
      dataDir,
      () => String(new X509Certificate(tls.cert).toLegacyObject().subject.CN),
      logger,
    ),
    config: {
      holdsFormat: () => formatHold !== undefined && existsSync(formatHold),
      measureHost: hostMeter(dataDir),
    },
    listen: (options) =>
      TlsTransport.listen({
        ...settings,
        ...options,
        logger,
        ...(advertise === undefined ? {} : { address: advertise }),
      }),
    querySuccessor: (peers, hello) =>
      querySuccessor({ peers, hello, tls, timeoutMs: successorQueryTimeoutMs }),
  };
}

function hostMeter(dataDir: string): () => HostCapacity | undefined {
  const memory = memoryBytes();
  return () => {
    try {
      const { diskBytes, freeBytes } = diskSpace(dataDir);
      // Reports are JSON, which has no Infinity.
      const finite = (bytes: number): number => Math.min(bytes, Number.MAX_SAFE_INTEGER);
      return { diskBytes: finite(diskBytes), freeBytes: finite(freeBytes), memoryBytes: memory };
    } catch (error) {
      // The replica's own writes report a lost directory or a failed disk.
      if (hasCode(error, "ENOENT", "ENOTDIR", "EIO", "ESTALE", "ENOMEM")) return undefined;
      throw error;
    }
  };
}

/** `ownName` returns the name of this node's member. */
export function fileDirectory(dataDir: string, ownName: () => string, logger: Logger): ReplicaDirectory {
  const corruptionMarker = join(dataDir, "damage.txt");
  const successionFile = join(dataDir, "succession.json");
  const damagedDir = join(dataDir, "damaged");
  return {
    load() {
      mkdirSync(dataDir, { recursive: true, mode: 0o700 });
      repairIdentity(dataDir, ownName, logger);
      recoverIfRequested(dataDir, logger);
      const identity = readReplicaIdentity(dataDir);
      if (identity !== undefined) {
        const correction = correctIdentity(identity, membersInStore(dataDir), ownName());
        if (correction === undefined) return identity;
        writeFileAtomicSync(corruptionMarker, correction.problem);
        writeReplicaIdentity(dataDir, correction.identity);
        return correction.identity;
      }
      rejectOrphanedLog(dataDir);
      // A first start may have failed before it wrote an identity.
      for (const name of replicaDataFiles) rmSync(join(dataDir, name), { recursive: true, force: true });
      return undefined;
    },
    mount() {
      const state = new FileStateDirectory(dataDir);
      return { state, disk: new FileDisk(join(dataDir, "log"), () => state.busy) };
    },
    writeIdentity: (identity) => writeReplicaIdentity(dataDir, identity),
    updateIdentity: (identity) => updateReplicaIdentity(dataDir, identity),
    membersInStore: (store) => membersInStore(store === "current" ? dataDir : damagedDir),
    markedCorruption: () =>
      existsSync(corruptionMarker) ? readFileSync(corruptionMarker, "utf8") : undefined,
    markCorrupt: (reason) =>
      reason === undefined
        ? rmSync(corruptionMarker, { force: true })
        : writeFileSync(corruptionMarker, reason),
    // If the file is corrupt, the peers report the succession again.
    readSuccession: () =>
      existsSync(successionFile) ? tryParseJson(successionSchema, readFileSync(successionFile)) : undefined,
    writeSuccession: (succession) => writeFileAtomicSync(successionFile, JSON.stringify(succession)),
    replace(identity, supersededClusterId) {
      // The last writes of a superseded cluster may still be needed, so they are never deleted automatically.
      const archiveDir =
        supersededClusterId === undefined ? damagedDir : join(dataDir, `superseded-${supersededClusterId}`);
      if (archiveDir === damagedDir) rmSync(archiveDir, { recursive: true, force: true });
      mkdirSync(archiveDir, { recursive: true, mode: 0o700 });
      // After a crash, the old identity without its log would look intact. The marker covers that window.
      writeFileSync(corruptionMarker, "the local datastore is being replaced");
      for (const name of replicaDataFiles)
        if (existsSync(join(dataDir, name))) renameSync(join(dataDir, name), join(archiveDir, name));
      writeReplicaIdentity(dataDir, identity);
      rmSync(corruptionMarker);
      rmSync(successionFile, { force: true });
    },
  };
}

/** Throws if a directory without an identity contains a log, so that its data is not deleted by mistake. */
function rejectOrphanedLog(dataDir: string): void {
  // The identity is durable before the first log segment is created.
  if (hasLogFiles(dataDir)) {
    throw new FatalError("badDataDir", `${dataDir} holds a replica's log, but replica.json is missing`);
  }
}
