/**
 * Restores a datastore backup into a new data directory, as a cluster with one voter and a new cluster ID. No replica
 * may be running there. On failure, the directory is removed.
 */

import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { FatalError } from "#lib/base/errors.ts";
import type { ForkOptions } from "#datastore/store/fork.ts";
import { forkStore, skippedRevisions } from "#datastore/store/fork.ts";
import { readStoredMeta } from "#datastore/store/meta-table.ts";
import { FileStateDirectory } from "#datastore/store/state-directory.ts";
import type { BackupHeader } from "./backup-file.ts";
import { asInvalidBackup, readBackup } from "./backup-file.ts";
import type { ClusterState } from "../cluster-state.ts";
import { writeReplicaIdentity } from "../identity-file.ts";
import { newMemberId } from "../member-id.ts";
import { realRandom } from "../real-ports.ts";
import { singleVoterConfState, newClusterId } from "../peers/succession.ts";
import type { MemberRecord } from "../types.ts";

export interface RestoreOptions {
  /** The only member of the restored cluster. */
  member: Omit<MemberRecord, "id">;
  at?: ForkOptions["at"];
  /** Whether the restored cluster supersedes the old cluster, whose members then join it when they connect. */
  takeOver: boolean;
  nowMs: number;
  /** The directory of the replica that the restore replaces. It may be missing, corrupt or in use. */
  replacedDir?: string;
  /** Called after each chunk with the number of chunks restored so far. */
  onChunk?: (chunks: number) => void;
}

export interface Restored {
  header: BackupHeader;
  /** The cluster's private keys from the backup. */
  secrets: unknown;
  clusterId: string;
  /** The revision whose content was restored. */
  content: number;
  /** The revision at which the restored cluster begins. */
  revision: number;
}

/**
 * Writes a replica to `dataDir`, which must not exist. Throws BadRequest if the backup is invalid or its history does
 * not include `at`.
 */
export async function restoreReplica(
  dataDir: string,
  source: AsyncIterable<Uint8Array>,
  options: RestoreOptions,
): Promise<Restored> {
  mkdirSync(dataDir, { mode: 0o700 });
  try {
    return await restore(dataDir, source, options);
  } catch (error) {
    rmSync(dataDir, { recursive: true, force: true });
    // The checksums were valid, so the chunk was written in an encoding that this version cannot read.
    throw asInvalidBackup(error);
  }
}

async function restore(
  dataDir: string,
  source: AsyncIterable<Uint8Array>,
  options: RestoreOptions,
): Promise<Restored> {
  const state = new FileStateDirectory(dataDir);
  const writer = state.receive();
  let header: BackupHeader | undefined;
  let secrets: unknown;
  try {
    let chunks = 0;
    for await (const record of readBackup(source)) {
      if (record.type === "header") header = record.header;
      if (record.type === "secrets") secrets = record.secrets;
      if (record.type !== "chunk") continue;
      writer.add(record.chunk);
      await writer.flushIfDue();
      options.onChunk?.(++chunks);
    }
    if (header === undefined) throw new FatalError("corrupt", "the backup has no header");
    const clusterId = newClusterId(realRandom);
    const member: MemberRecord = { ...options.member, id: newMemberId(realRandom) };
    const cluster: ClusterState = {
      clusterId,
      members: [member],
      removed: [],
      decisions: [],
      formerIds: options.takeOver ? [header.clusterId] : [],
    };
    const takenAt = new Date(header.timeMs).toISOString();
    const { content, position } = forkStore(writer.database, {
      ...(options.at === undefined ? {} : { at: options.at }),
      takenMs: header.timeMs,
      otherRevision: highestRevisionInUse(options),
      metadata: ({ term }) => ({
        confState: JSON.stringify(singleVoterConfState(member.id)),
        cluster: JSON.stringify({
          ...cluster,
          decisions: [
            {
              timeMs: options.nowMs,
              term,
              reason: "Restored",
              subjects: [member.name],
              text: `${member.name} was restored from a backup taken at ${takenAt}`,
            },
          ],
        } satisfies ClusterState),
      }),
    });
    if (position.revision <= header.revision)
      throw new FatalError("corrupt", "the restored revision is not higher than the backup's revision");
    state.install(writer).close();
    writeReplicaIdentity(dataDir, { format: 1, clusterId, memberId: member.id, peers: [] });
    return { header, secrets, clusterId, content, revision: position.revision };
  } finally {
    writer.close();
  }
}

/**
 * Every recovery or restore since the backup has bumped the revision too, and a client that finds its last revision in
 * the restored cluster keeps its stale cache. The replaced replica knows of these bumps. For a new machine, the clock
 * allows for one bump per hour since 2026.
 */
function highestRevisionInUse({ nowMs, replacedDir }: RestoreOptions): number {
  const hours = Math.min((nowMs - Date.UTC(2026, 0)) / 3_600_000, 1_000_000);
  let replaced: number | undefined;
  try {
    if (replacedDir !== undefined)
      replaced = readStoredMeta(join(replacedDir, "state.db"))?.position.revision;
  } catch {
    // Corruption is a common reason for a restore.
  }
  return Math.max(replaced ?? 0, Math.floor(hours) * skippedRevisions);
}
