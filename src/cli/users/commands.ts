/** Declares the `trivet users` subcommands. */
import type { Command } from "commander";
import { Option } from "commander";
import { userRoles } from "#kube/contracts/users.ts";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, durationOption, formatOption } from "../shared/flags.ts";

export function addUserCommands(program: Command, context: CommandContext): void {
  const users = program.command("users").description("manage users with revocable kubeconfigs");
  dataDir(users.command("add").description("add a user, and print their kubeconfig"))
    .argument("<name>", "name of the user, such as alice or alice@example.com")
    .addOption(
      new Option("--role <role>", "ClusterRole to grant; required").choices(userRoles).makeOptionMandatory(),
    )
    .option("-n, --namespace <name>", "grant the role only in this namespace (default: all namespaces)")
    .addOption(durationOption("--expires", "how long the kubeconfig is valid (default: until revoked)", {}))
    .on("option:expires", (text: string) => {
      if (Number.isNaN(Number(text))) return;
      context.progress.line(`warning: --expires ${text} means ${text} seconds; for days, write ${text}d`);
    })
    .option("--yes", "confirm a role with which the user can become root on the nodes")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (name, flags) => (await import("./actions.ts")).addCommand(context, name, flags));
  dataDir(users.command("list").description("list the users"))
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await import("./actions.ts")).listCommand(context, flags));
  dataDir(users.command("revoke").description("revoke a user's kubeconfig, and close their open sessions"))
    .argument("<name>", "name of the user")
    .action(async (name, flags) => (await import("./actions.ts")).revokeCommand(context, name, flags));
}
