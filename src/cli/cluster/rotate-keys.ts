/** Implements `trivet rotate-keys` and `trivet remove-node --lock-out`. */
import { refreshKubeconfigs } from "#ops/admin-client/refresh-kubeconfigs.ts";
import { kubectlUsers } from "#ops/admin-client/user-kubeconfig.ts";
import { removeGoal } from "#ops/keys/goal.ts";
import type { RotationRequest } from "#ops/keys/goal.ts";
import { takeInventory } from "#ops/keys/inventory.ts";
import { keysClient, retryWhileUnavailable } from "#ops/keys/keys-client.ts";
import type { LockOutRequest } from "#ops/keys/lost-machine.ts";
import { requireRotatingNode } from "#ops/keys/blockers.ts";
import { planKeyRotation, rotateKeys } from "#ops/keys/rotate.ts";
import { requireRoot } from "#ops/service/preflight.ts";
import { resolveNodeName } from "#ops/setup/membership.ts";
import { kubeconfigPath } from "#lib/host/paths.ts";
import { requireConfirmation } from "../shared/confirm.ts";
import type { CommandContext } from "../shared/context.ts";
import { lastCopyGuard } from "../shared/last-copy-guard.ts";
import type { Decision } from "#storage/last-copies/policy.ts";
import { printable } from "../shared/output.ts";
import { describeFollowUp, describePlan, describeResult } from "./rotation-report.ts";

export interface RotationFlags extends Decision {
  dataDir: string;
  yes?: boolean;
  dryRun?: boolean;
  immediate?: boolean;
  machine?: LockOutRequest["machine"];
  timeout: number;
}

export async function rotateKeysCommand(context: CommandContext, flags: RotationFlags): Promise<void> {
  requireRoot("rotate-keys");
  requireRotatingNode(flags.dataDir);
  await rotate(context, flags, { isImmediate: flags.immediate === true });
}

export async function lockOutCommand(
  context: CommandContext,
  argument: string,
  flags: RotationFlags,
): Promise<void> {
  requireRoot("remove-node");
  requireRotatingNode(flags.dataDir);
  const name = await resolveNodeName(flags.dataDir, argument);
  const lostNode = { name, argument, machine: flags.machine };
  await rotate(context, flags, { isImmediate: flags.immediate === true, lostNode });
}

async function rotate(
  context: CommandContext,
  flags: RotationFlags,
  request: RotationRequest,
): Promise<void> {
  const [{ dataDir }, { progress }] = [flags, context];
  const timeoutMs = flags.timeout * 1000;
  const options = { dataDir, progress, timeoutMs, client: keysClient(dataDir, timeoutMs) };
  const followUp = async (finishedMs = Date.now()): Promise<string[]> =>
    describeFollowUp(
      plan.goal,
      await retryWhileUnavailable(() => takeInventory(dataDir, finishedMs), timeoutMs),
    );

  const plan = await planKeyRotation(options, request);
  if (plan.nodeToRemove !== undefined)
    await lastCopyGuard(context, "remove-node", flags)(dataDir, plan.nodeToRemove);
  context.print(printable(describePlan(plan)));
  if (flags.dryRun === true)
    return context.print(printable([...(await followUp()), "", "nothing was changed (--dry-run)"]));
  if (flags.yes !== true) await requireConfirmation("Continue?", "nothing was changed: confirm with --yes");

  const status = await rotateKeys(options, plan);
  await progress.step("kubeconfigs", async (report) =>
    [kubeconfigPath(dataDir), ...(await refreshKubeconfigs(dataDir, kubectlUsers(), report))].join(", "),
  );
  context.print(printable(describeResult(plan.goal, status)));
  context.print(printable(await followUp(status.finishedMs)));
  removeGoal(dataDir);
}
