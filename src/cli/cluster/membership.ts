/** Implements `trivet add-node`, `leave` and `remove-node`. */
import type { CommandContext } from "../shared/context.ts";
import { removeNodeFromHost } from "../node/actions.ts";
import { requireRoot } from "#ops/service/preflight.ts";
import {
  createChosenToken,
  createJoinToken,
  resolveNodeName,
  leaveCluster,
  removeOtherNode,
  requireAbleToLeave,
} from "#ops/setup/membership.ts";
import type { Decision } from "#storage/last-copies/policy.ts";
import type { RoleFlags } from "../shared/flags.ts";
import { roleOf } from "../shared/flags.ts";
import { lastCopyGuard } from "../shared/last-copy-guard.ts";
import { trivetCommandElsewhere } from "../shared/hints.ts";
import { json } from "../shared/output.ts";
import { departureWarning, removalWarning } from "../shared/removal-warning.ts";
import type { RotationFlags } from "./rotate-keys.ts";

export async function addNodeCommand(
  context: CommandContext,
  flags: {
    dataDir: string;
    ttl: number;
    token?: string;
    tokenTtl?: number;
    format: "pretty" | "json" | "short";
  } & RoleFlags,
): Promise<void> {
  const role = roleOf(flags);
  const { invitations: joinTokens, expiresAt } =
    (flags.token ?? flags.tokenTtl) === undefined
      ? await createJoinToken(flags.dataDir, role, Math.ceil(flags.ttl))
      : await createChosenToken(flags.dataDir, role, flags);
  const uses = (flags.tokenTtl ?? -1) < 0 ? "once" : "repeatedly";
  const join = `${trivetCommandElsewhere(context.launcher)} join${role === "control-plane" ? "" : ` --${role}`}`;
  if (flags.format === "json") context.print(json({ invitations: joinTokens, role, expiresAt }));
  else if (flags.format === "short") context.print(joinTokens[0] ?? "");
  else if (flags.tokenTtl === 0) context.print("the token has expired, and admits no more nodes");
  else
    context.print(
      [
        `Run this on the new node (the token can be used ${uses}, and expires at ${expiresAt}):`,
        "",
        `  ${join} ${joinTokens[0] ?? ""}`,
        ...(joinTokens.length > 1
          ? ["", "If the new node cannot reach that address, use one of these:"]
          : []),
        ...joinTokens.slice(1).map((each) => `  ${join} ${each}`),
      ].join("\n"),
    );
}

export async function leaveCommand(
  context: CommandContext,
  flags: { dataDir: string } & Decision,
): Promise<void> {
  requireRoot("leave");
  const status = await requireAbleToLeave(flags.dataDir);
  await context.progress.step(`removing node ${status.node} from the cluster`, async () => {
    await leaveCluster(flags.dataDir, status, lastCopyGuard(context, "leave", flags));
    return "removed";
  });
  await removeNodeFromHost(context, flags);
  context.progress.line(departureWarning(status.node));
}

export async function removeNodeCommand(
  context: CommandContext,
  node: string,
  flags: { force?: boolean; lockOut?: boolean } & RotationFlags,
): Promise<void> {
  if (flags.lockOut === true) return (await import("./rotate-keys.ts")).lockOutCommand(context, node, flags);
  if (flags.immediate === true || flags.machine !== undefined)
    throw new Error("--immediate and --machine need --lock-out");
  const name = await resolveNodeName(flags.dataDir, node);
  const role = await removeOtherNode(
    flags.dataDir,
    name,
    flags.force === true,
    lastCopyGuard(context, "remove-node", flags),
    flags,
  );
  if (flags.dryRun === true)
    return context.print(`node ${name} would be removed; nothing was changed (--dry-run)`);
  context.print(`node ${name} was removed from the cluster`);
  context.progress.line(removalWarning(name, role));
}
