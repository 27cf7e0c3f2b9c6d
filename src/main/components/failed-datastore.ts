/** Explains a replica's failure or corruption with what the administrator must do, and ends a process without a replica. */
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { isOnlyMember } from "#cluster/state/last-membership.ts";
import type { ReplicaHandle, ReplicaStatus } from "#datastore/replica/types.ts";
import { waitUntil, withTimeout } from "#lib/async/wait.ts";
import { exitCodes, FatalError } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { readOnlyProblem } from "./data-directory-checks.ts";

interface FailedNode {
  dataDir: string;
  identity: NodeIdentity;
  logger: Logger;
}

/** Verifying a backup reads the disk that has just failed. */
const adviceTimeoutMs = 30_000;

/** The supervisor restarts the node with a backoff. */
export async function exitAfterFailure(node: FailedNode, error: Error): Promise<never> {
  try {
    const needsRestore = isAboutData(error) && isOnlyMember(node.dataDir, node.identity);
    const message = needsRestore
      ? `${error.message}; if this error repeats, ${await adviseRestore(node)}`
      : error.message;
    node.logger.error("fatal datastore error; exiting", { error: readOnlyProblem(node.dataDir) ?? message });
  } finally {
    process.exit(exitCodes.corrupt);
  }
}

/** Adds the remedy to the error of a replica that cannot open its data. */
export async function explainFailedOpen(node: FailedNode, error: unknown): Promise<unknown> {
  if (!isAboutData(error)) return error;
  const message = isOnlyMember(node.dataDir, node.identity)
    ? `${error.message}; ${await adviseRestore(node)}`
    : `${error.message}; the other members have the data, so if this error repeats, run "trivet reset --yes --keep-volumes" and join again`;
  return new FatalError(error.kind, message, { cause: error });
}

/**
 * Returns the error with which a failed start ends the process. A component may have failed on a corrupt row. If there
 * are other members, this waits for the replica to get a new copy: it must keep running to get the permission for that,
 * and the quorum may need its vote.
 */
export async function handleFailedStart(
  node: FailedNode,
  replica: Pick<ReplicaHandle, "status">,
  error: unknown,
): Promise<unknown> {
  const { corruption, members = [] } = (await replica.status().catch(() => undefined)) ?? {};
  if (corruption === undefined) return error;
  const message = `failed to start with corrupt data: ${corruption}`;
  if (members.every(({ name }) => name === node.identity.name))
    return explainFailedOpen(node, new FatalError("corrupt", message, { cause: error }));
  node.logger.error("waiting for a new copy of the datastore", { error: message });
  const isReplaced = async () => (await replica.status()).corruption === undefined;
  await waitUntil(isReplaced, { timeoutMs: Infinity, intervalMs: { initialMs: 1, maxMs: 1000 } });
  return error;
}

/** Returns a callback for the replica's status. It logs the remedy once if the only member runs with corrupt data. */
export function createCorruptionLogger(node: FailedNode): (status: ReplicaStatus) => void {
  let isLogged = false;
  return ({ corruption, members }) => {
    if (isLogged || corruption === undefined || members.some(({ name }) => name !== node.identity.name))
      return;
    isLogged = true;
    void adviseRestore(node).then((advice) =>
      node.logger.error("the only copy of the datastore is corrupt", { error: `${corruption}; ${advice}` }),
    );
  };
}

function isAboutData(error: unknown): error is FatalError {
  return error instanceof FatalError && (error.kind === "corrupt" || error.kind === "badDataDir");
}

/** Never rejects. */
async function adviseRestore({ dataDir }: FailedNode): Promise<string> {
  const advice = import("#ops/backup/restore-advice.ts")
    .then(({ restoreAdvice }) => restoreAdvice(dataDir, Date.now()))
    .catch(() => undefined);
  return (
    (await withTimeout(advice, adviceTimeoutMs)) ??
    'restore one of the backups that "trivet backups list" shows'
  );
}
