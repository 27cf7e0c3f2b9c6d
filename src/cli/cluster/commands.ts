/** Declares the commands that change the cluster's members and keys, and that test or restore its quorum. */
import { Option } from "commander";
import type { Command } from "commander";
import type { CommandContext } from "../shared/context.ts";
import {
  chosenTokenFlags,
  dataDir,
  durationOption,
  formatOption,
  lastCopyFlags,
  timeout,
} from "../shared/flags.ts";

export function addClusterCommands(program: Command, context: CommandContext): void {
  chosenTokenFlags(dataDir(program.command("add-node")))
    .description("create a join token and print the command for a new node")
    .addOption(durationOption("--ttl", "how long the token is valid", { preset: 600 }))
    .option("--worker", "create the token for a worker, which runs no control plane")
    .option("--witness", "create the token for a witness, which counts toward quorum but runs no pods")
    .addOption(formatOption(["pretty", "json", "short"]))
    .action(async (flags) => (await import("./membership.ts")).addNodeCommand(context, flags));
  lastCopyFlags(dataDir(program.command("leave")))
    .description("remove this node from its cluster and delete its data")
    .option("--yes", "confirm deleting the node's local volumes, snapshots and imported images")
    .action(async (flags) => (await import("./membership.ts")).leaveCommand(context, flags));
  const removeNode = lastCopyFlags(dataDir(program.command("remove-node <node>")))
    .description("remove another node, by name or address")
    .option("--force", "remove the node even if it is online")
    .option("--lock-out", "also rotate the cluster's keys, so that a lost machine has no access")
    .addOption(
      new Option(
        "--machine <which>",
        "the machine to lock out, if a replacement has reused the name",
      ).choices(["former", "current"]),
    );
  rotationFlags(removeNode).action(async (name, flags) =>
    (await import("./membership.ts")).removeNodeCommand(context, name, flags),
  );
  rotationFlags(dataDir(program.command("rotate-keys")))
    .description("replace the cluster's CAs and keys while pods keep running")
    .action(async (flags) => (await import("./rotate-keys.ts")).rotateKeysCommand(context, flags));
  dataDir(program.command("drill").description("test datastore failover on the running cluster"))
    .addOption(
      durationOption("--outage", "how long to stop the leader's datastore", { preset: 5, min: 1, max: 60 }),
    )
    .option("--graceful", "transfer leadership instead of stopping the leader")
    .option("--yes", "do not ask for confirmation")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await import("./drill.ts")).drillCommand(context, flags));
  dataDir(
    program.command("recover").description("recover from permanent quorum loss; run on a surviving node"),
  )
    .option("--dry-run", "show which members are reachable and what would be done")
    .option("--yes", "do not ask for confirmation")
    .addOption(timeout("how long to wait for the cluster to recover"))
    .addHelpText(
      "after",
      "\nRecover only if most voters are permanently lost, and power them off first. Voters that are merely\n" +
        "unreachable from here keep their own cluster. Recent writes that only they have stored are discarded.",
    )
    .action(async (flags) => (await import("./recover.ts")).recoverCommand(context, flags));
}

function rotationFlags(command: Command): Command {
  return command
    .option("--immediate", "retire leaked keys a minute sooner; pods may get 401 for up to a minute")
    .option("--dry-run", "make the checks, and show what would be done and what would be left to you")
    .option("--yes", "do not ask for confirmation")
    .addOption(timeout("how long to wait for each phase of the rotation", 300));
}
