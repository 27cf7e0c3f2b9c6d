/** Declares `trivet migrate`. */
import { resolve } from "node:path";
import type { Command } from "commander";
import { InvalidArgumentError, Option } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, timeout } from "../shared/flags.ts";

export function addMigrateCommand(program: Command, context: CommandContext): void {
  const absolute = (path: string): string => resolve(path);
  dataDir(
    program
      .command("migrate")
      .description("move a MicroK8s, k3s or other cluster to Trivet, with its volumes and images"),
  )
    .option("--from <source>", '"microk8s" or "k3s" on this machine, or the kubeconfig of another cluster')
    .option("--context <name>", "context in that kubeconfig (default: its current context)")
    .option("--dry-run", "only read the source, and print the plan")
    .option("--verbose", "in the plan, list each object that is left behind")
    .addOption(new Option("--abort", "put the source back into service").conflicts("dryRun"))
    .option(
      "--force",
      "with --abort: proceed although Trivet does not respond, because its nodes are shut down",
    )
    .option("-y, --yes", "do not ask for confirmation before applications are stopped")
    .option("--ssh-user <name>", "user on the other nodes: root, or a user with passwordless sudo")
    .option("--ssh-key <file>", "private key for ssh", absolute)
    .option("--ssh-config <file>", "configuration file for ssh", absolute)
    .option("--node <old=new>", "Trivet node that replaces a node of the source; can be repeated", addPair)
    .option(
      "--volume-parameter <key=value>",
      "StorageClass parameter for the copied volumes, such as directory=PATH; can be repeated",
      addPair,
    )
    .option(
      "--accept-lost-protections",
      "migrate even if Trivet cannot enforce some of the source's access rules",
    )
    .option(
      "--accept-differences",
      "open all ports and finish, even if Trivet behaves differently from the source",
    )
    .option(
      "--skip-route-checks",
      "send no HEAD requests to the applications, and do not compare their routes",
    )
    .option("--keep-existing", "leave an object or image behind if Trivet has another with its name")
    .addOption(
      new Option("--config <file>", 'on the same machine: settings of the new node, as for "up"')
        .env("TRIVET_CONFIG")
        .argParser(absolute),
    )
    .addOption(timeout("how long to wait for pods to stop or become Ready", 300))
    .action(async (flags) => (await import("./migrate.ts")).migrateCommand(context, flags));
}

function addPair(text: string, previous?: Record<string, string>): Record<string, string> {
  const [, key, value] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (key === undefined || value === undefined)
    throw new InvalidArgumentError('It must be two values joined by "=".');
  return { ...previous, [key]: value };
}
