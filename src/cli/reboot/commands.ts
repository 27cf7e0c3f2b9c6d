/** Declares `trivet reboot`, and the hidden `reboot-driver`, which the leader starts to do the work. */
import type { Command } from "commander";
import { Option } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, timeout } from "../shared/flags.ts";

export function addRebootCommands(program: Command, context: CommandContext): void {
  dataDir(program.command("reboot").description("drain and reboot the cluster's machines, one at a time"))
    .option("--cluster", "start a rolling reboot, or follow the one that is running")
    .option("--required", "reboot only the nodes whose operating system asks for it")
    .option("--dry-run", "run the checks and show the order without rebooting")
    .addOption(
      new Option("--cancel", "stop a rolling reboot, or dismiss a failed one").conflicts([
        "required",
        "dryRun",
      ]),
    )
    .addOption(timeout("how long a drain, a reboot or a recovery may take without progress", 900))
    .action(async (flags) => (await import("./reboot.ts")).rebootCommand(context, flags));
  dataDir(program.command("reboot-driver", { hidden: true }))
    .option("--window <window>", "the maintenance window, if it is open")
    .action(async (flags) => (await import("./reboot.ts")).driverCommand(context, flags));
}
