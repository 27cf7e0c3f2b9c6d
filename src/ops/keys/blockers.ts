/** Finds what prevents a key rotation. */
import type { RotationStatus } from "#cluster/rotation/messages.ts";
import { requireControlPlane, requireRunningNode, withAdminClient } from "#ops/admin-client/node-access.ts";
import { isStarted } from "#ops/service/process-control.ts";
import { readUpgrade } from "#ops/upgrade/lock.ts";

/** Throws unless this host runs a control-plane node that serves `/trivet/v1/keys`. The node may be restarting. */
export function requireRotatingNode(dataDir: string): void {
  requireControlPlane(dataDir);
  if (!isStarted(dataDir)) requireRunningNode(dataDir);
}

export async function findBlockers(
  dataDir: string,
  status: RotationStatus,
  lostNode: string | undefined,
): Promise<string[]> {
  const upgrade = await withAdminClient(dataDir, (client) => readUpgrade(client, Date.now()));
  return selectBlockers(status, upgrade, lostNode);
}

/** `lostNode` cannot prevent its own lock-out. */
export function selectBlockers(
  { blockers }: Pick<RotationStatus, "blockers">,
  upgrade: { node: string; isRunning: boolean } | undefined,
  lostNode: string | undefined,
): string[] {
  if (upgrade?.isRunning === true && upgrade.node !== lostNode)
    return ['an upgrade is running: wait for it to finish, and see "trivet status"'];
  return blockers.flatMap(({ node, message }) => (node === lostNode ? [] : message));
}
