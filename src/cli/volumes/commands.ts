/** Declares the `trivet volumes` subcommands. */
import type { Command } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, formatOption, timeout } from "../shared/flags.ts";

export function addVolumeCommands(program: Command, context: CommandContext): void {
  const volumes = program
    .command("volumes")
    .description("list local volumes; manage replicated, orphaned and deleted ones");
  const actions = () => import("./actions.ts");
  dataDir(volumes.command("list", { isDefault: true }))
    .description("compare the volumes and snapshots on all nodes with their API objects")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await actions()).list(context, flags));
  dataDir(volumes.command("adopt <volume>"))
    .description("create the API objects for an orphaned, trashed or moved volume or snapshot")
    .option("--as <namespace/name>", "the PVC or VolumeSnapshot to create (default: the original one)")
    .action(async (name, flags) => (await actions()).adopt(context, name, flags));
  dataDir(volumes.command("remove <volume>"))
    .description("delete the data of an orphaned volume or snapshot")
    .option("--yes", "do not ask for confirmation")
    .action(async (name, flags) => (await actions()).remove(context, name, flags));
  dataDir(volumes.command("purge [volume]"))
    .description("permanently delete a volume that is in the trash")
    .option("--all", "purge all volumes in the trash")
    .option("--yes", "do not ask for confirmation")
    .action(async (name, flags) => (await actions()).purge(context, name, flags));
  addReplicationCommands(volumes, context);
}

function addReplicationCommands(volumes: Command, context: CommandContext): void {
  const actions = () => import("./replication.ts");
  const declare = (name: string, description: string): Command =>
    dataDir(volumes.command(`${name} <pvc>`))
      .description(description)
      .option("-n, --namespace <name>", "namespace of the PVC", "default");
  const progressTimeout = () => timeout("how long to wait without any progress", 300);
  declare("replicate", "turn a local volume into a replicated one; restarts its pods")
    .option("--yes", "do not ask for confirmation")
    .addOption(progressTimeout())
    .action(async (name, flags) => (await actions()).replicate(context, name, flags));
  declare("unreplicate", "turn a replicated volume into a local one on its primary; needs no DRBD")
    .option("--yes", "do not ask for confirmation")
    .action(async (name, flags) => (await actions()).unreplicate(context, name, flags));
  declare("move", "rebuild one copy of a replicated volume on another node")
    .requiredOption("--from <node>", "the node that gives up its copy")
    .option("--wait", "show the progress until the new copy is current")
    .addOption(progressTimeout())
    .action(async (name, flags) => (await actions()).move(context, name, flags));
  declare("compare", "check that the two copies of a replicated volume are identical")
    .option("--wait", "show the progress, and fail if the copies differ")
    .addOption(progressTimeout())
    .action(async (name, flags) => (await actions()).compare(context, name, flags));
  declare("resolve", "keep one of two copies that differ, and rebuild the other from it")
    .requiredOption("--keep <node>", "the node with the correct copy")
    .option("--yes", "do not ask for confirmation")
    .addOption(progressTimeout())
    .action(async (name, flags) => (await actions()).resolve(context, name, flags));
  declare(
    "promote",
    "continue with a stale copy, which loses writes, or with the other of two differing copies",
  )
    .option("--node <node>", "the node with the copy; optional if there is one stale copy")
    .option("--yes", "do not ask for confirmation")
    .addOption(progressTimeout())
    .action(async (name, flags) => (await actions()).promote(context, name, flags));
}
