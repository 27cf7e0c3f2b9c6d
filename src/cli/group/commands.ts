/** Declares `trivet group`. */
import type { Command } from "commander";
import type { CommandContext } from "../shared/context.ts";

export function addGroupCommands(program: Command, context: CommandContext): void {
  const actions = () => import("./actions.ts");
  const group = program
    .command("group")
    .description("let the members of the group trivet work without sudo, which equals root access");
  group
    .command("enable")
    .description("create the group if it is missing, and give its members access")
    .action(async () => (await actions()).enableCommand(context));
  group
    .command("disable")
    .description("withdraw the access; the group remains")
    .action(async () => (await actions()).disableCommand(context));
}
