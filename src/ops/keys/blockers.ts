/** Finds what prevents a key rotation. */
import type { RotationStatus } from "#cluster/rotation/messages.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { requireControlPlane, requireNode, requireRunningNode } from "#ops/admin-client/node-access.ts";
import { isStarted } from "#ops/service/process-control.ts";
import { openClusterView } from "#ops/upgrade/cluster-view.ts";
import { readUpgrade } from "#ops/upgrade/lock.ts";
import { ReleaseStore } from "#release/release-store.ts";
import type { Report } from "./keys-client.ts";

interface NodeRelease {
  name: string;
  /** Set while an upgrade can be rolled back. */
  previous?: string | undefined;
}

/** Throws unless this host runs a control-plane node that serves `/trivet/v1/keys`. The node may be restarting. */
export function requireRotatingNode(dataDir: string): void {
  requireControlPlane(dataDir);
  if (!isStarted(dataDir)) requireRunningNode(dataDir);
}

/** Never connects to `lostNode`. */
export async function findBlockers(
  dataDir: string,
  status: RotationStatus,
  lostNode: string | undefined,
  report: Report,
): Promise<string[]> {
  const identity = requireNode(dataDir);
  const view = await openClusterView(dataDir, identity);
  try {
    const upgrade = await readUpgrade(view.admin!.client, Date.now());
    if (upgrade?.isRunning === true && upgrade.node !== lostNode)
      return ['an upgrade is running: wait for it to finish, and see "trivet status"'];
    const online = status.nodes.filter((node) => node.isOnline && node.position && node.name !== lostNode);
    const others = await view.admin!.otherNodes(online.map(({ name }) => name));
    // An unreachable node is treated as offline, so that a second failure cannot block a lock-out.
    const inspected = await Promise.all(
      others.map((steps) =>
        steps.inspect().catch((error: unknown) => {
          report(`warning: failed to check the release of a node: ${errorMessage(error)}`);
          return [];
        }),
      ),
    );
    const own = { name: identity.name, previous: new ReleaseStore(dataDir).read("previous") };
    return selectBlockers(status, [own, ...inspected.flat()], lostNode);
  } finally {
    await view.close?.();
  }
}

/** Returns one message for each node, except `lostNode`. */
export function selectBlockers(
  { blockers }: Pick<RotationStatus, "blockers">,
  releases: readonly NodeRelease[],
  lostNode: string | undefined,
): string[] {
  const byNode = new Map(blockers.map(({ node, message }) => [node ?? message, message]));
  for (const { name, previous } of releases)
    if (previous !== undefined)
      byNode.set(
        name,
        `node "${name}" can still roll back its upgrade: run the "trivet upgrade" command again to finish it`,
      );
  return [...byNode].flatMap(([node, message]) => (node === lostNode ? [] : message));
}
