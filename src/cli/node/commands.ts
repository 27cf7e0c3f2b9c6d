/** Declares the commands that start, stop and remove the node on this host. */
import type { Command } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, lastCopyFlags, timeout } from "../shared/flags.ts";
import { addServeCommand } from "./serve-command.ts";

export function addNodeCommands(program: Command, context: CommandContext): void {
  dataDir(program.command("start").description("start the node in the background and wait until it is Ready"))
    .addOption(timeout())
    .option("--address <ip>", "new address of this node, if it has changed")
    .option("--peers <list>", "new addresses of other nodes: NAME=ADDRESS,NAME=ADDRESS")
    .action(async (flags) => (await import("./actions.ts")).startCommand(context, flags));
  dataDir(program.command("stop").description("stop the node; its containers keep running")).action(
    async (flags) => (await import("./actions.ts")).stopCommand(context, flags),
  );
  dataDir(
    program
      .command("shutdown")
      .description("stop pods gracefully, then the node; run before powering off a host without systemd"),
  ).action(async (flags) => (await import("./actions.ts")).shutdownCommand(context, flags));
  dataDir(program.command("stop-pods").description("gracefully terminate the pods of a stopped node")).action(
    async (flags) => (await import("./actions.ts")).stopPodsCommand(context, flags),
  );
  dataDir(program.command("pause"))
    .description("stop a single-node cluster and freeze its pods, so that it uses no CPU")
    .action(async (flags) => (await import("./pause.ts")).pauseCommand(context, flags));
  dataDir(program.command("resume").description("continue a paused cluster and wait until it is Ready"))
    .addOption(timeout())
    .action(async (flags) => (await import("./pause.ts")).resumeCommand(context, flags));
  // Disarms the watchdog of a stopped node. Start scripts and supervisors of other releases call this command by name.
  dataDir(program.command("stand-down", { hidden: true })).action(async (flags) =>
    (await import("./actions.ts")).disarmFencingCommand(context, flags),
  );
  dataDir(program.command("restart").description("restart the node; its containers keep running"))
    .addOption(timeout())
    .option("--address <ip>", "new address of this node, if it has changed")
    .option("--peers <list>", "new addresses of other nodes: NAME=ADDRESS,NAME=ADDRESS")
    .action(async (flags) => (await import("./actions.ts")).restartCommand(context, flags));
  dataDir(program.command("update-programs"))
    .description("update nginx, restic and the other programs that this node has unpacked, and restart it")
    .addOption(timeout())
    .action(async (flags) => (await import("./actions.ts")).updateProgramsCommand(context, flags));
  lastCopyFlags(dataDir(program.command("reset")))
    .description("remove the node with all its containers and data")
    .option("--yes", "confirm the removal")
    .action(async (flags) => (await import("./actions.ts")).resetCommand(context, flags));
  addServeCommand(program, context);
}
