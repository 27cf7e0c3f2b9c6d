/**
 * Implements the commands that start, stop and remove the node on this host. `stop` also disarms fencing, whose
 * watchdog would otherwise reset the host once the node's process is gone.
 */
import { existsSync } from "node:fs";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import { deleteVolumes, describeVolumeRemoval } from "#storage/local/node/removal.ts";
import { checkApiServerFiles } from "#ops/setup/groups/api-server.ts";
import type { CommandContext } from "../shared/context.ts";
import { lastCopyGuard } from "../shared/last-copy-guard.ts";
import { formatLastCopies } from "#storage/last-copies/policy.ts";
import type { Decision } from "#storage/last-copies/policy.ts";
import { isDataDirectory, removeDataDirectory } from "#ops/reset/data-directory.ts";
import type { AddressFlags } from "#ops/setup/address-change.ts";
import { parseAddressFlags, saveAddressChanges } from "#ops/setup/address-change.ts";
import { printable } from "../shared/output.ts";
import { findNode, isStarted, stopNode, stopTimeoutMs } from "#ops/service/process-control.ts";
import { runBestEffort } from "#lib/async/progress.ts";
import { findOtherNode, occupiesHost } from "#ops/service/host-owner.ts";
import { requireRoot } from "#ops/service/preflight.ts";
import { hasUnit } from "#ops/service/systemd.ts";
import { disableGroup } from "#release/tools/group.ts";
import { unlinkCommands } from "#release/tools/links.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { removeAllButData, shutDownGracefully } from "#ops/reset/shut-down.ts";
import { startAndWait } from "#ops/setup/start.ts";
import { addonTeardown } from "../shared/addon-teardown.ts";

export async function startCommand(
  context: CommandContext,
  flags: AddressFlags & { timeout: number },
): Promise<void> {
  requireRoot("start");
  requireNode(flags.dataDir);
  saveAddressChanges(context, flags);
  await startAndWait(context, { ...flags, start: true });
}

export async function stopCommand(context: CommandContext, flags: { dataDir: string }): Promise<void> {
  await stopProcess(context, flags);
  await disarmFencingCommand(context, flags);
}

export async function disarmFencingCommand(
  context: CommandContext,
  flags: { dataDir: string },
): Promise<void> {
  if (findNode(flags.dataDir) !== undefined)
    throw new Error('the node is running: stop it with "trivet stop"');
  const { disarmFencing } = await import("#ops/reset/disarm-fencing.ts");
  await disarmFencing(flags.dataDir, (detail) => context.progress.line(detail));
}

async function stopProcess(context: CommandContext, flags: { dataDir: string }): Promise<void> {
  requireRoot("stop");
  // A node must be stoppable even if its files are corrupt.
  if (!isStarted(flags.dataDir) && !hasUnit(flags.dataDir)) requireNode(flags.dataDir);
  await context.progress.step("stopping the node (containers keep running)", () =>
    stopNode(flags.dataDir, stopTimeoutMs),
  );
}

export async function shutdownCommand(context: CommandContext, flags: { dataDir: string }): Promise<void> {
  requireRoot("shutdown");
  if (!isStarted(flags.dataDir) && !hasUnit(flags.dataDir)) requireNode(flags.dataDir);
  await context.progress.step("terminating pods by priority, then stopping the node", () =>
    shutDownGracefully(flags.dataDir),
  );
  await stopPodsCommand(context, flags);
}

export async function stopPodsCommand(context: CommandContext, flags: { dataDir: string }): Promise<void> {
  requireRoot("stop-pods");
  if (findNode(flags.dataDir) !== undefined)
    throw new Error('the node is running and would restart its pods: use "trivet shutdown" to stop both');
  await context.progress.step("stopping pods and containerd", async (report) => {
    const { stopPods } = await import("#ops/reset/stop-pods.ts");
    await stopPods(flags.dataDir, "graceful", addonTeardown, report);
    return "stopped";
  });
}

export async function restartCommand(
  context: CommandContext,
  flags: AddressFlags & { timeout: number },
): Promise<void> {
  requireRoot("restart");
  parseAddressFlags(flags);
  await checkApiServerFiles(readNodeSettings(flags.dataDir));
  await stopProcess(context, flags);
  await startCommand(context, flags);
}

export async function updateProgramsCommand(
  context: CommandContext,
  flags: { dataDir: string; timeout: number },
): Promise<void> {
  requireRoot("update-programs");
  const { describeUpdate, updatePrograms } = await import("#ops/service/unpacked-programs.ts");
  const { updates, errors } = await updatePrograms(flags.dataDir);
  for (const update of updates) context.print(`updated ${describeUpdate(update)}`);
  // A node replaces its nginx and its registry server when it starts.
  if (updates.length > 0 && isStarted(flags.dataDir)) await restartCommand(context, flags);
  if (errors.length > 0) throw new Error(errors.join("; "));
  if (updates.length === 0) context.print("no unpacked program has an update");
}

interface RemovalFlags extends Decision {
  dataDir: string;
}

export async function resetCommand(context: CommandContext, flags: RemovalFlags): Promise<void> {
  const { dataDir } = flags;
  requireRoot("reset");
  if (!isDataDirectory(dataDir) && !hasUnit(dataDir) && !isStarted(dataDir) && !occupiesHost(dataDir)) {
    context.progress.line(`there is no node in ${dataDir}: nothing to do`);
    // The command links may still exist: "leave" keeps them for the next "join".
    if (flags.yes === true && findOtherNode(dataDir) === undefined) unlinkCommands(context.launcher, dataDir);
    return;
  }
  if (flags.yes !== true) throw new Error(await describeReset(context, flags));
  await lastCopyGuard(context, "reset", flags)(dataDir);
  await removeNodeFromHost(context, flags);
  if (findOtherNode(dataDir) !== undefined) return;
  disableGroup();
  unlinkCommands(context.launcher, dataDir);
}

/** Stops the node and removes everything that Trivet created for it on this host. */
export async function removeNodeFromHost(
  context: CommandContext,
  { dataDir, keepVolumes = false }: RemovalFlags,
): Promise<void> {
  const keptEntries = keepVolumes && isDataDirectory(dataDir) ? await prepareToKeep(context, dataDir) : [];
  await removeAllButData(context, dataDir, addonTeardown);
  if (!isDataDirectory(dataDir)) return;
  for (const line of await describeVolumeRemoval(dataDir, keepVolumes ? "is kept" : "is deleted"))
    context.progress.line(line);
  await context.progress.step("removing the data", async (report) => {
    if (!keepVolumes) await runBestEffort("removing local volumes", report, () => deleteVolumes(dataDir));
    const kept = await removeDataDirectory(dataDir, { keepVolumes, keptEntries });
    for (const name of kept.filter((each) => /^(backups$|before-join-)/.test(each)))
      report(
        `the files in ${dataDir}/${name} contain a cluster's keys: delete them before you dispose of the disk`,
      );
    if (kept.length > 0) return printable([`kept in ${dataDir}: ${kept.join(", ")}`]);
    return `${dataDir} ${existsSync(dataDir) ? "emptied" : "removed"}`;
  });
}

/** Returns the entries to keep. A running kubelet would delete the records of the preserved images. */
async function prepareToKeep(context: CommandContext, dataDir: string): Promise<string[]> {
  const { hasUnsharedImports, preserveUnsharedImports } = await import("#ops/images/kept-images.ts");
  if (await hasUnsharedImports(dataDir))
    await context.progress.step("keeping the imported images", async () => {
      await stopNode(dataDir, stopTimeoutMs);
      await preserveUnsharedImports(dataDir);
      return "kept";
    });
  return (await import("#storage/last-copies/on-disk.ts")).listKeptEntries(dataDir);
}

async function describeReset({ progress }: CommandContext, flags: RemovalFlags): Promise<string> {
  const { dataDir, keepVolumes } = flags;
  const { endsCluster, findLastCopies } = await import("#storage/last-copies/check.ts");
  const objects = endsCluster(dataDir) ? ", including the cluster's objects" : "";
  const effect = `reset permanently removes this node with its containers and data (${dataDir})${objects}`;
  const keeping = '"trivet reset --yes --keep-volumes"';
  if (keepVolumes) return `${effect}, except for its volumes, backups and images: confirm with ${keeping}`;
  const copies = await findLastCopies({ command: "reset", dataDir, warn: (text) => progress.line(text) });
  return `${effect}: confirm with "--yes", or keep its volumes, backups and images with ${keeping}${formatLastCopies(copies)}`;
}
