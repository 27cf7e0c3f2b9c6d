/**
 * Runs SQL queries on this node's SQLite copy of the datastore, for commands such as `trivet sql` and `trivet history`.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { NotRunningError, StatusError } from "#lib/base/errors.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import type { StateQueryResult, StateQuery } from "#lib/base/state-query.ts";
import { readBackupHeader } from "#cluster/recovery/backup.ts";
import { withBackup } from "#ops/backup/node-backup.ts";
import { loadDataKeys } from "./decryption-keys.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { runQuery } from "./query.ts";

/**
 * The result includes every write acknowledged before the call. Prints a warning instead if the node is down or has no
 * quorum.
 */
export async function queryLocalState(
  context: OperationContext,
  dataDir: string,
  query: StateQuery,
): Promise<StateQueryResult> {
  requireNode(dataDir);
  const path = join(dataDir, "replica", "state.db");
  const minRevision = await commitState(context, dataDir);
  if (!existsSync(path))
    throw new Error(
      "this node has no copy of the datastore: run the command on a voter or standby (see trivet status)",
    );
  const result = await runQuery(path, {
    ...query,
    decryption: { dataDir, keys: await loadDataKeys(dataDir) },
  });
  if (result.unreadable !== undefined)
    context.progress.line(`objects that cannot be decrypted are omitted, such as ${result.unreadable}`);
  if (query.at === undefined && minRevision !== undefined && result.revision < minRevision)
    throw new Error(
      "this node's copy of the datastore is not up to date: run the command on another node (see trivet status)",
    );
  return result;
}

/**
 * Starts a backup, which makes the node commit its state to disk. Returns the revision that the state must have
 * reached.
 */
async function commitState(context: OperationContext, dataDir: string): Promise<number | undefined> {
  try {
    return (await withBackup(dataDir, {}, readBackupHeader)).revision;
  } catch (error) {
    if (error instanceof NotRunningError)
      context.progress.line(
        "the node is not responding: using its local copy of the datastore, which may be stale",
      );
    else if (error instanceof StatusError && [503, 504].includes(error.code))
      context.progress.line(
        "the node has no quorum: using its local copy of the datastore, which may be stale",
      );
    else throw error;
    return undefined;
  }
}
