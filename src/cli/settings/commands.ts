/** Declares `trivet settings`. */
import type { Command } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, formatOption } from "../shared/flags.ts";

export function addSettingsCommands(program: Command, context: CommandContext): void {
  const actions = () => import("./actions.ts");
  const settings = program.command("settings").description("show or change cluster-wide settings");
  dataDir(settings.command("list", { isDefault: true }))
    .description("list the settings with their values and defaults")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await actions()).listCommand(context, flags));
  dataDir(settings.command("get <name>"))
    .description("print the value of a setting")
    .action(async (name, flags) => (await actions()).getCommand(context, name, flags));
  changeFlags(settings.command("set <name=value...>"))
    .description("change settings")
    .action(async (pairs, flags) => (await actions()).setCommand(context, pairs, flags));
  changeFlags(settings.command("unset <name...>"))
    .description("return settings to their defaults")
    .action(async (names, flags) => (await actions()).unsetCommand(context, names, flags));
}

function changeFlags(command: Command): Command {
  return dataDir(command)
    .option("--dry-run", "make the checks, and change nothing")
    .option("--yes", "do not ask before discarding undo history");
}
