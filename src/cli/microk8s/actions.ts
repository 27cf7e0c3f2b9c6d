/** Implements the subcommands of `trivet microk8s` that manage the node and its cluster, with MicroK8s' exit codes. */
import { errorMessage } from "#lib/base/errors.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { installMicrok8sCommand, removeMicrok8sCommand } from "#release/tools/microk8s-command.ts";
import { listAddons } from "#ops/admin-client/addons.ts";
import { requireControlPlane } from "#ops/admin-client/node-access.ts";
import { defaultTimeoutSeconds } from "#ops/config/settings.ts";
import { requireLinux, requireRoot } from "#ops/service/preflight.ts";
import { runState } from "#ops/service/process-control.ts";
import { createChosenToken } from "#ops/setup/membership.ts";
import { readinessProblem, waitReady } from "#ops/status/readiness.ts";
import { readAddonStatus } from "#migration/microk8s/addons.ts";
import {
  isSingleNode,
  joinFromSingleNode,
  leaveToSingleNode,
  removeDepartedNode,
} from "#migration/microk8s/membership.ts";
import { applyArgumentFiles, ensureNode } from "#migration/microk8s/node.ts";
import { formatStatus, formatToken, stoppedText, workerText } from "#migration/microk8s/output.ts";
import type { StatusFormat, TokenFormat } from "#migration/microk8s/output.ts";
import { readClusterStatus } from "#migration/microk8s/status.ts";
import { hasReplacedMicrok8s, readState } from "#migration/run/state.ts";
import { disableCommand, enableCommand } from "../addons/actions.ts";
import { startCommand, stopCommand, stopPodsCommand } from "../node/actions.ts";
import { addonTeardown as teardown } from "../shared/addon-teardown.ts";
import type { CommandContext } from "../shared/context.ts";
import { removalWarning } from "../shared/removal-warning.ts";
import { lastCopyGuard } from "../shared/last-copy-guard.ts";
import type { Decision } from "#storage/last-copies/policy.ts";
import { roleOf } from "../shared/flags.ts";
import type { RoleFlags } from "../shared/flags.ts";

interface Flags {
  dataDir: string;
}

/** MicroK8s' single-use tokens never expire, so scripts may use one much later. */
const singleUseTtlSeconds = 7 * 24 * 3600;

export async function installCommand(context: CommandContext, { dataDir }: Flags): Promise<void> {
  requireLinux();
  requireRoot("microk8s install");
  installMicrok8sCommand(context.launcher, { hidesSnap: hasReplacedMicrok8s(readState(dataDir)) });
  await ensureNode(context, dataDir);
  context.print(
    'The command "microk8s" now runs Trivet. Members of the group microk8s can run it as root, without a password.',
  );
}

export function uninstallCommand(context: CommandContext): void {
  requireRoot("microk8s uninstall");
  removeMicrok8sCommand();
  context.print('The command "microk8s" no longer runs Trivet. The node is unchanged.');
}

export async function statusCommand(
  context: CommandContext,
  flags: Flags & { waitReady?: boolean; timeout: number; addon?: string; format: StatusFormat },
): Promise<void> {
  const { dataDir, addon = "all" } = flags;
  if (flags.waitReady) await ensureNode(context, dataDir);
  const identity = readIdentity(dataDir);
  if (identity === undefined || runState(dataDir).phase === "stopped") return context.print(stoppedText);
  if (identity.role !== "control-plane") return context.print(workerText);
  const report = (line: string): void => context.progress.line(line);
  const problem = flags.waitReady
    ? await waitReady(dataDir, { timeoutMs: flags.timeout * 1000 || Infinity, report }).then(
        () => undefined,
        errorMessage,
      )
    : await readinessProblem(dataDir);
  if (problem !== undefined) {
    report(problem);
    context.print(addon === "all" ? formatStatus(undefined, flags.format) : "disabled");
    process.exitCode = 1;
  } else if (addon === "all") context.print(formatStatus(await readClusterStatus(dataDir), flags.format));
  else context.print(await readAddonStatus(dataDir, addon, "microk8s"));
}

export async function startNodeCommand(context: CommandContext, { dataDir }: Flags): Promise<void> {
  await ensureNode(context, dataDir);
  applyArgumentFiles(dataDir, (text) => context.progress.line(text));
  await startCommand(context, { dataDir, timeout: defaultTimeoutSeconds.ready });
  context.print("Started.");
}

export async function stopNodeCommand(context: CommandContext, flags: Flags): Promise<void> {
  await stopCommand(context, flags);
  await stopPodsCommand(context, flags);
  context.print("Stopped.");
}

export async function resetCommand(
  context: CommandContext,
  { dataDir, destroyStorage = false }: Flags & { destroyStorage?: boolean },
): Promise<void> {
  if (!(await isSingleNode(dataDir)))
    return context.print(
      "Nothing was changed: only a single node can be reset. Remove the other nodes first.",
    );
  await (await import("#migration/microk8s/reset.ts")).emptyCluster(context, dataDir, destroyStorage);
  context.print("The cluster is reset.");
}

export async function toggleCommand(
  context: CommandContext,
  verb: "enable" | "disable",
  words: string[],
  flags: Flags,
): Promise<void> {
  await ensureNode(context, flags.dataDir);
  requireControlPlane(flags.dataDir);
  // A user may have installed an add-on that Trivet lacks from its chart. The script that enables it then succeeds.
  const addons = verb === "enable" ? await listAddons(flags.dataDir) : [];
  const installed = words.filter((word) =>
    addons.some(
      ({ name, enabled, running, origin }) =>
        enabled && running && origin !== undefined && name === word.replace(/^(core|community)\//, ""),
    ),
  );
  for (const word of installed) context.print(`Addon ${word} is already enabled`);
  const command = verb === "enable" ? enableCommand : disableCommand;
  await command(
    context,
    words.filter((word) => !installed.includes(word)),
    { ...flags, timeout: 300, hooks: true, dialect: "microk8s" },
  );
}

export async function addNodeCommand(
  context: CommandContext,
  flags: Flags & { token?: string; tokenTtl?: number; format: TokenFormat },
): Promise<void> {
  await ensureNode(context, flags.dataDir);
  requireControlPlane(flags.dataDir);
  const token = await createChosenToken(flags.dataDir, "control-plane", {
    ...flags,
    ttl: singleUseTtlSeconds,
  });
  context.print(formatToken(token, flags.format));
}

export async function joinCommand(
  context: CommandContext,
  url: string,
  flags: Flags & RoleFlags & Decision,
): Promise<void> {
  applyArgumentFiles(flags.dataDir, (text) => context.progress.line(text));
  const outcome = await joinFromSingleNode(
    { context, dataDir: flags.dataDir, teardown },
    url,
    roleOf(flags),
    lastCopyGuard(context, "microk8s", flags),
  );
  if (outcome === "joined") return context.print("Successfully joined the cluster.");
  // Ansible roles tolerate this failure if they find MicroK8s' words on standard output.
  context.print("This node is already in that cluster (already known to dqlite).");
  process.exitCode = 1;
}

export async function leaveCommand(
  context: CommandContext,
  { dataDir, ...flags }: Flags & Decision,
): Promise<void> {
  const hasLeft = await leaveToSingleNode(
    { context, dataDir, teardown },
    lastCopyGuard(context, "microk8s", flags),
  );
  context.print(`This node is ${hasLeft ? "now" : "already"} a single-node cluster.`);
}

export async function removeNodeCommand(
  context: CommandContext,
  node: string,
  { dataDir, force = false, ...flags }: Flags & Decision & { force?: boolean },
): Promise<void> {
  requireControlPlane(dataDir);
  const removed = await removeDepartedNode(
    dataDir,
    node,
    force,
    lastCopyGuard(context, "remove-node", flags),
  );
  context.print(
    `Node ${node} ${removed ? "was removed from" : "has already left, or was never in"} the cluster.`,
  );
  if (removed) context.progress.line(removalWarning(removed.name, removed.role));
}
