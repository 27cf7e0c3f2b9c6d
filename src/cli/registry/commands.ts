/** Declares the `trivet registry` subcommands. */
import type { Command } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, formatOption } from "../shared/flags.ts";

const pullOnly = ["--pull-only", "use the read-only account"] as const;

export function addRegistryCommands(program: Command, context: CommandContext): void {
  const registry = program
    .command("registry")
    .description('manage the built-in image registry (see "trivet enable registry")');
  const command = (usage: string, description: string) =>
    dataDir(registry.command(usage).description(description));
  const actions = () => import("./actions.ts");
  command("credentials", "print the address, login and CA certificate for a workstation")
    .option(...pullOnly)
    .option("--rotate", "replace the passwords of both accounts first")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await actions()).credentials(context, flags));
  command("password", "print only the password, for --password-stdin")
    .option(...pullOnly)
    .action(async (flags) => (await actions()).password(context, flags));
  command("ca", "print only the CA certificate").action(async (flags) =>
    (await actions()).ca(context, flags),
  );
  command("list", "list the tagged images")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await actions()).list(context, flags));
  command("remove <images...>", "remove tags, given as NAME:TAG").action(async (names, flags) =>
    (await actions()).remove(context, flags, names),
  );
  command("gc", "delete untagged images that no workload uses")
    .option("--dry-run", "only show how much space would be freed")
    .action(async (flags) => (await actions()).gc(context, flags));
  command("move", "move the registry and its images to this node")
    .option("--force", "take over from an unreachable node even if this node lacks some of its images")
    .action(async (flags) => (await actions()).move(context, flags));
  command("purge", "delete the images and passwords of a disabled registry, on all nodes")
    .option("--yes", "confirm the deletion")
    .action(async (flags) => (await actions()).purge(context, flags));
}
