/** Declares `trivet undelete` and `rollback`. */
import type { Command } from "commander";
import { Option } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, formatOption, timeout } from "../shared/flags.ts";

const pointInTimeHelp = "this time, revision or age (10m, 2d)";

export function addUndoCommands(program: Command, context: CommandContext): void {
  undoFlags(
    program
      .command("undelete [objects...]")
      .description("restore deleted objects; without arguments, list them"),
    ["at", "to"],
  )
    .addOption(
      new Option("--since <when>", `select objects deleted since ${pointInTimeHelp}`).conflicts([
        "at",
        "to",
        "from",
      ]),
    )

    .action(async (args, flags) => (await import("./undo.ts")).undoCommand(context, "undelete", args, flags));
  undoFlags(
    program
      .command("rollback [objects...]")
      .description("undo the last change to objects, or all changes since a time"),
    ["to", "at"],
  )
    .option("--prune", "also delete objects that were created later")
    .option("--force", "delete and recreate an object if an immutable field differs")

    .action(async (args, flags) => (await import("./undo.ts")).undoCommand(context, "rollback", args, flags));
}

function undoFlags(command: Command, [primary, alias]: [string, string]): Command {
  return dataDir(command)
    .usage("[options] [KIND[,KIND] [NAME...] | KIND/NAME... | all]")
    .option("-n, --namespace <name>", 'namespace of the objects (default: "default")')
    .option("-A, --all-namespaces", "select objects in all namespaces")
    .option("-l, --selector <labels>", "select objects by label")
    .option("--all", "select all objects of the specified kinds")
    .addOption(
      new Option(`--${primary} <when>`, `restore the state at ${pointInTimeHelp}`).conflicts([alias, "from"]),
    )
    .addOption(new Option(`--${alias} <when>`, `alias of --${primary}`).conflicts("from"))
    .option("--from <backup>", 'restore the state in this backup: a file, a name or "latest"')
    .option("--passphrase-file <file>", "file with the passphrase of an encrypted backup")
    .option("--dry-run", "show the changes without applying them")
    .option("-y, --yes", "do not ask for confirmation")
    .addOption(timeout("how long to wait for a pending deletion or a webhook"))
    .addOption(formatOption(["pretty", "json"]));
}
