/** Declares `trivet enable`, `disable`, `addons` and `devices`. */
import type { Command } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, formatOption, timeout } from "../shared/flags.ts";

export function addAddonCommands(program: Command, context: CommandContext): void {
  sourceFlags(dataDir(program.command("enable <addon...>")))
    .description("enable built-in add-ons, a ./directory of manifests or a Helm chart")
    .action(async (names, flags) => (await import("./actions.ts")).enableCommand(context, names, flags));
  customAddonFlags(dataDir(program.command("disable <addon...>")))
    .description("disable add-ons in the whole cluster")
    .action(async (names, flags) => (await import("./actions.ts")).disableCommand(context, names, flags));
  dataDir(program.command("addons").description("list the add-ons"))
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await import("./actions.ts")).addonsCommand(context, flags));
  dataDir(program.command("devices [path]"))
    .description("list the devices of all nodes, or print the HostDevice that declares one")
    .option("--node <name>", "consider only this node")
    .option("--name <name>", "name of the HostDevice (default: from the device's description)")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (path, flags) => (await import("./devices.ts")).devicesCommand(context, path, flags));
}

function sourceFlags(command: Command): Command {
  const collect = (value: string, previous: string[] = []): string[] => [...previous, value];
  return customAddonFlags(command)
    .option("--name <name>", "name of the custom add-on (default: the directory or chart name)")
    .option("-n, --namespace <name>", "namespace for objects that specify none; created if missing")
    .option("--repo <url>", "Helm repository that contains the chart")
    .option("--plain-http", "connect to the OCI registry without TLS")
    .option("--version <version>", "chart version (default: the latest)")
    .option(
      "-f, --values <file>",
      "file with chart values; can be repeated (default: the values of the last update)",
      collect,
    )
    .option("--set <key=value>", "set a chart value; can be repeated", collect)
    .option("--dry-run", "check the add-on and show what would change");
}

function customAddonFlags(command: Command): Command {
  return command
    .addOption(timeout("how long to wait for an add-on", 300))
    .option("--no-hooks", "do not run the chart's hooks");
}
