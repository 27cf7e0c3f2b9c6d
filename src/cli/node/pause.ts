/** Implements `trivet pause` and `trivet resume`, which suspend and continue a cluster of one node. */
import { requireFreezer } from "#lib/host/freezer.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { ReleaseStore } from "#release/release-store.ts";
import { requireNode, withAdminClient } from "#ops/admin-client/node-access.ts";
import { disarmFencing } from "#ops/reset/disarm-fencing.ts";
import { isPaused, setPaused } from "#ops/service/pause-mark.ts";
import { freezePods } from "#ops/service/paused-node.ts";
import { requireRoot } from "#ops/service/preflight.ts";
import { stopNode, stopTimeoutMs } from "#ops/service/process-control.ts";
import { startAndWait } from "#ops/setup/start.ts";
import { readStatus } from "#ops/status/node-status.ts";
import { lockHolders } from "#ops/upgrade/process-lock.ts";
import { addonTeardown } from "../shared/addon-teardown.ts";
import type { CommandContext } from "../shared/context.ts";
import { trivetCommand } from "../shared/hints.ts";

export async function pauseCommand(context: CommandContext, { dataDir }: { dataDir: string }): Promise<void> {
  requireRoot("pause");
  if (!isPaused(dataDir)) await requirePausable(dataDir);
  setPaused(dataDir, true);
  await context.progress.step("stopping the node", () => stopNode(dataDir, stopTimeoutMs));
  await context.progress.step("freezing the pods", async (report) => {
    await disarmFencing(dataDir, report);
    await addonTeardown.stopProxy(nodePaths(dataDir).ingress);
    await freezePods(dataDir);
    return "frozen";
  });
  context.print(`the cluster is paused; resume it with "${trivetCommand(context.launcher)} resume"`);
}

export async function resumeCommand(
  context: CommandContext,
  flags: { dataDir: string; timeout: number },
): Promise<void> {
  requireRoot("resume");
  requireNode(flags.dataDir);
  await startAndWait(context, { ...flags, start: true });
}

async function requirePausable(dataDir: string): Promise<void> {
  const { name, role } = requireNode(dataDir);
  if (role !== "control-plane") throw notAloneError(`this node is a ${role}`);
  const { members } = (await readStatus(dataDir)).highAvailability;
  requireAlone(name, members);
  const { items } = await withAdminClient(dataDir, (client) => client.list(nodes));
  requireAlone(
    name,
    items.map(({ metadata }) => metadata),
  );
  const releases = new ReleaseStore(dataDir);
  if (lockHolders(releases, "command").length + lockHolders(releases, "move").length > 0)
    throw new Error("an upgrade is running on this node: pause the cluster when it has finished");
  requireFreezer();
}

function requireAlone(ownName: string, all: readonly { name: string }[]): void {
  const other = all.find(({ name }) => name !== ownName);
  if (other !== undefined) throw notAloneError(`this cluster also has node ${other.name}`);
}

function notAloneError(reason: string): Error {
  return new Error(
    `only a cluster of one node can be paused, and ${reason}: the other nodes would replace the frozen pods, which would ` +
      'then run twice. Use "trivet shutdown" for this node, or "trivet lab pause" for a whole lab',
  );
}
