/**
 * Commands that show or change one cluster setting: `trivet pod-failover` (how soon a failed node's pods are replaced),
 * `voters` (the number of voting Raft members) and `api-address` (the API server's virtual IP).
 */
import { joinHostPort } from "#lib/base/host-port.ts";
import { unreachableTolerationSeconds } from "#kube/contracts/pod-failover.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { readSetting, writeSetting } from "#kube/client/cluster-settings.ts";
import { callManagement } from "#ops/admin-client/management-client.ts";
import {
  requireControlPlane,
  requireRunningNode,
  requireServingNode,
  withAdminClient,
} from "#ops/admin-client/node-access.ts";
import { parseSetting } from "#ops/config/sources.ts";
import { setApiAddress } from "#ops/setup/addresses/api-address.ts";
import type { CommandContext } from "../shared/context.ts";
import { readStatus } from "#ops/status/node-status.ts";

export async function podFailoverCommand(
  context: CommandContext,
  duration: string | undefined,
  { dataDir }: { dataDir: string },
): Promise<void> {
  const time = parseSetting("pod-failover", duration ?? "off");
  const desired = time === "off" ? undefined : time;
  requireControlPlane(dataDir);
  requireRunningNode(dataDir);
  await withAdminClient(dataDir, async (client) => {
    const current = await readSetting(client, clusterSettings.podFailover);
    if (duration === undefined) return context.print(describePodFailover(current));
    await writeSetting(client, clusterSettings.podFailover, desired);
    context.print(describePodFailover(desired));
    if (desired !== current)
      context.print(
        `  existing pods keep their tolerations until they are replaced, for example by "kubectl rollout restart"`,
      );
  });
}

function describePodFailover(seconds: number | undefined): string {
  const toleration = `new pods tolerate an unreachable node for ${unreachableTolerationSeconds(seconds)} s`;
  return seconds === undefined
    ? `pod failover is off: ${toleration}, Kubernetes' default`
    : `pods of a failed node are replaced within ${seconds} s (${toleration})`;
}

export async function votersCommand(
  context: CommandContext,
  count: string | undefined,
  flags: { dataDir: string },
): Promise<void> {
  if (count !== undefined)
    await callManagement(flags.dataDir, "POST", "voters", { voters: parseSetting("voters", count) });
  const { members, voterTarget } = (await readStatus(flags.dataDir)).highAvailability;
  const current = members.filter((each) => each.role === "voter").length;
  context.print(
    `voters: ${voterTarget} desired, ${current} current (of ${members.length} ${members.length === 1 ? "node" : "nodes"})${
      current === voterTarget
        ? ""
        : '; roles are adjusted automatically if there are enough nodes: see "trivet status"'
    }`,
  );
}

export async function apiAddressCommand(
  context: CommandContext,
  argument: string | undefined,
  { dataDir }: { dataDir: string },
): Promise<void> {
  const desired = argument === undefined ? undefined : parseSetting("api-address", argument);
  const { ports } = await requireServingNode(dataDir);
  if (desired !== undefined) await setApiAddress(dataDir, desired, (line) => context.progress.line(line));
  const address = await withAdminClient(dataDir, (client) => readSetting(client, clusterSettings.apiAddress));
  context.print(
    address === undefined
      ? 'the API server has no virtual IP: set one with "trivet api-address ADDRESS"'
      : `the API server is available at https://${joinHostPort(address, ports.api)}`,
  );
  if (desired !== undefined) context.print('  "trivet config" prints the new kubeconfig for other machines');
}
