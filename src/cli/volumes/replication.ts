/** Implements the `trivet volumes` commands for replicated volumes. */
import type { ApiClient } from "#kube/client/types.ts";
import { withCluster } from "#ops/admin-client/node-access.ts";
import { claimTitle, readClaimedVolume, waitUntilHealthy } from "#storage/replication/admin/claims.ts";
import type { ClaimedVolume, ProgressOptions } from "#storage/replication/admin/claims.ts";
import {
  requestComparison,
  resolveDifference,
  switchToDifferingCopy,
  waitForComparison,
} from "#storage/replication/admin/compare.ts";
import { requestMove } from "#storage/replication/admin/move.ts";
import { promoteStaleCopy } from "#storage/replication/admin/promote.ts";
import type { Promotion } from "#storage/replication/admin/promotion-plan.ts";
import { checkConversion, convertToFirstCopy } from "#storage/replication/admin/replicate.ts";
import { convertToLocalVolume } from "#storage/replication/admin/unreplicate.ts";
import { requireConfirmation } from "../shared/confirm.ts";
import type { CommandContext } from "../shared/context.ts";
import { printable } from "../shared/output.ts";

interface ClaimFlags {
  dataDir: string;
  namespace: string;
}

export function replicate(
  context: CommandContext,
  name: string,
  flags: ClaimFlags & { yes?: boolean; timeout: number },
): Promise<void> {
  return withVolume("replicate", name, flags, async (client, volume) => {
    const pods = await checkConversion(client, volume);
    if (pods?.length && flags.yes !== true)
      await requireConfirmation(
        `Restart ${pods.join(", ")}?`,
        `this restarts ${pods.join(", ")}: confirm with "--yes"`,
      );
    if (pods !== undefined)
      await context.progress.step("creating the first copy", async (report) => {
        await convertToFirstCopy(client, volume, progressOptions(flags.timeout, report));
        return "done";
      });
    await showProgress(context, client, volume, flags.timeout);
  });
}

export function unreplicate(
  context: CommandContext,
  name: string,
  flags: ClaimFlags & { yes?: boolean },
): Promise<void> {
  return withVolume("unreplicate", name, flags, async (client, volume) => {
    const { node, leftovers } = await convertToLocalVolume(client, volume, async (kept) => {
      if (flags.yes !== true)
        await requireConfirmation(
          `Delete all copies but the one on ${kept}?`,
          `this deletes all copies but the one on ${kept}: confirm with "--yes"`,
        );
    });
    context.print(
      printable([
        `${claimTitle(volume.claim)} is now a local volume on ${node}`,
        ...leftovers.map(
          (each) =>
            `a copy may remain on ${each}: delete it later with "trivet volumes remove ${each}/${volume.id}"`,
        ),
      ]),
    );
  });
}

export function move(
  context: CommandContext,
  name: string,
  flags: ClaimFlags & { from: string; wait?: boolean; timeout: number },
): Promise<void> {
  return withVolume("move", name, flags, async (client, volume) => {
    await requestMove(client, volume, flags.from);
    if (flags.wait === true) return showProgress(context, client, volume, flags.timeout);
    context.print(
      `the copy of ${claimTitle(volume.claim)} is being moved from ${flags.from}: see "kubectl get replicatedvolume ${volume.id}"`,
    );
  });
}

export function compare(
  context: CommandContext,
  name: string,
  flags: ClaimFlags & { wait?: boolean; timeout: number },
): Promise<void> {
  return withVolume("compare", name, flags, async (client, volume) => {
    await requestComparison(client, volume);
    if (flags.wait === true) return showComparison(context, client, volume, flags.timeout);
    context.print(
      `the copies of ${claimTitle(volume.claim)} are being compared: see "kubectl describe replicatedvolume ${volume.id}"`,
    );
  });
}

export function resolve(
  context: CommandContext,
  name: string,
  flags: ClaimFlags & { keep: string; yes?: boolean; timeout: number },
): Promise<void> {
  return withVolume("resolve", name, flags, async (client, volume) => {
    await resolveDifference(client, volume, flags.keep, async (discarded) => {
      if (flags.yes !== true)
        await requireConfirmation(
          `Delete the copy on ${discarded}? The volume cannot fail over until that copy is rebuilt.`,
          `this permanently deletes the copy on ${discarded}: confirm with "--yes"`,
        );
    });
    await showComparison(context, client, volume, flags.timeout);
  });
}

export function promote(
  context: CommandContext,
  name: string,
  flags: ClaimFlags & { node?: string; yes?: boolean; timeout: number },
): Promise<void> {
  const { node } = flags;
  async function confirm({ consequences }: Promotion): Promise<void> {
    context.print(printable(consequences));
    if (flags.yes !== true)
      await requireConfirmation(
        "Promote the stale copy?",
        'this permanently discards writes: confirm with "--yes"',
      );
  }
  return withVolume("promote", name, flags, async (client, volume) => {
    const options = progressOptions(flags.timeout, (detail) => context.progress.line(`  ${detail}`));
    const hasSwitched = node !== undefined && (await switchToDifferingCopy(client, volume, node, options));
    const primary = hasSwitched ? node : await promoteStaleCopy(client, volume, node, confirm);
    context.print(`${primary} is now the primary of ${claimTitle(volume.claim)}`);
  });
}

function withVolume(
  command: string,
  name: string,
  { dataDir, namespace }: ClaimFlags,
  use: (client: ApiClient, volume: ClaimedVolume) => Promise<void>,
): Promise<void> {
  return withCluster(`volumes ${command}`, dataDir, async (client) =>
    use(client, await readClaimedVolume(client, { namespace, name })),
  );
}

async function showProgress(
  context: CommandContext,
  client: ApiClient,
  volume: ClaimedVolume,
  timeoutSeconds: number,
): Promise<void> {
  let nodes: string[] = [];
  await context.progress.step("waiting for two current copies", async (report) => {
    nodes = await waitUntilHealthy(client, volume, progressOptions(timeoutSeconds, report));
    return "Healthy";
  });
  context.print(printable([`${claimTitle(volume.claim)} has current copies on ${nodes.join(" and ")}`]));
}

async function showComparison(
  context: CommandContext,
  client: ApiClient,
  volume: ClaimedVolume,
  timeoutSeconds: number,
): Promise<void> {
  await context.progress.step("comparing the copies", async (report) => {
    const difference = await waitForComparison(client, volume, progressOptions(timeoutSeconds, report));
    if (difference === undefined) return "done";
    throw new Error(printable([`${difference}; choose the correct copy with "trivet volumes resolve"`]));
  });
  context.print(`the copies of ${claimTitle(volume.claim)} are identical`);
}

function progressOptions(timeoutSeconds: number, report: (detail: string) => void): ProgressOptions {
  return { timeoutMs: timeoutSeconds * 1000, report: (detail) => report(printable([detail])) };
}
