/** The check of every command that removes a node or its data. */
import { errorMessage, FatalError } from "#lib/base/errors.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { isOnlyMember } from "#cluster/state/last-membership.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { findInCluster } from "./in-cluster.ts";
import { findOnDisk } from "./on-disk.ts";
import { requireDecision } from "./policy.ts";
import type { Decision, LastCopy, Removal } from "./policy.ts";

export interface RemovalRequest {
  command: Removal["command"];
  dataDir: string;
  /** The node that the cluster forgets. Without it, the command affects only this host, and needs no cluster. */
  node?: string | undefined;
  /** Receives what could not be checked. */
  warn: (text: string) => void;
}

/** A dead node can still be Ready. Without its response, the API objects say what it has. */
const nodeDeadlineMs = 3000;

/** Returns what exists nowhere else. Rejects with a LastCopyError if `decision` leaves any of it open. */
export async function checkRemoval(request: RemovalRequest, decision: Decision): Promise<LastCopy[]> {
  const { command, dataDir, node } = request;
  const copies = await findLastCopies(request);
  const removesMember = node !== undefined;
  requireDecision(copies, { command, removesMember, endsCluster: endsCluster(dataDir) }, decision);
  return copies;
}

export async function findLastCopies({ command, dataDir, node, warn }: RemovalRequest): Promise<LastCopy[]> {
  const identity = identityOf(dataDir);
  const inCluster = node === undefined ? [] : await askCluster(dataDir, node);
  const isThisHost = node === undefined || node === identity?.name;
  const onDisk = isThisHost
    ? await findOnDisk(dataDir, identity ?? undefined, command !== "microk8s", warn)
    : [];
  // The images of a single node that joins another cluster stay in its containerd, and nothing else uses them.
  const keepsImages = command === "microk8s" && endsCluster(dataDir);
  const copies = [...onDisk.filter(({ kind }) => kind !== "image" || !keepsImages), ...inCluster];
  return [...new Map(copies.map((copy) => [`${copy.kind} ${copy.id}`, copy])).values()];
}

/** A directory without a node has only what an earlier reset has kept. */
export function endsCluster(dataDir: string): boolean {
  const identity = identityOf(dataDir);
  return identity !== null && (identity === undefined || isOnlyMember(dataDir, identity));
}

function askCluster(dataDir: string, node: string): Promise<LastCopy[]> {
  return withAdminClient(dataDir, (client) =>
    withAdminClient(dataDir, (nodeClient) => findInCluster(client, node, nodeClient), {
      deadlineMs: nodeDeadlineMs,
    }),
  ).catch((cause: unknown) => {
    throw new Error(`failed to check the data of node "${node}": ${errorMessage(cause)}`, { cause });
  });
}

/** Returns null if node.json is corrupt, because such a node must remain removable. */
function identityOf(dataDir: string): NodeIdentity | undefined | null {
  try {
    return readIdentity(dataDir);
  } catch (error) {
    if (error instanceof FatalError) return null;
    throw error;
  }
}
