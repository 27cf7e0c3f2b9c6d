/**
 * Declares the backup commands. `backup` and `restore` work on files; `backups` manages the schedule and named backups.
 */
import type { Command } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, formatOption, nodeFlags } from "../shared/flags.ts";

const passphraseFlag = "--passphrase-file <file>";
const passphraseHelp = "file with the passphrase of an encrypted backup";
const unencryptedHelp = "allow a destination outside this machine without a passphrase";
const volumePassphraseHelp = "file with the backup's passphrase (default: the schedule's passphrase)";

export function addBackupCommands(program: Command, context: CommandContext): void {
  dataDir(
    program
      .command("backup <file>")
      .description('write a backup of the cluster to a file ("-" for standard output)'),
  )
    .option("--force", "overwrite an existing file")
    .option("--allow-stale", "back up this node's data without quorum; recent writes may be missing")
    .option(passphraseFlag, "encrypt the backup with the passphrase in this file")
    .option("--unencrypted", unencryptedHelp)
    .option("--verify", "verify an existing backup instead of creating one")
    .addHelpText("after", '\nFor schedules, S3 and named backups, see "trivet backups --help".')
    .action(async (file, flags) => (await import("./backup.ts")).backupCommand(context, file, flags));
  restoreFlags(
    program.command("restore <file>").description("restore a backup as a single-node cluster on this host"),
  ).action(async (file, flags) => (await import("./restore.ts")).restoreFileOrName(context, file, flags));

  const backups = program
    .command("backups")
    .description("manage scheduled and named backups, in a directory or in S3");
  const command = (usage: string, description: string, direction: "to" | "from"): Command =>
    locationFlags(backups.command(usage).description(description), direction);
  dataDir(command("schedule [when]", 'show or set the schedule: 6h, "0 3 * * *", or off', "to"))
    .option(
      "--keep <rule>",
      "how many backups to keep: a number, or counts such as last=4,daily=7,weekly=4,monthly=6",
    )
    .option(passphraseFlag, 'encrypt backups with the passphrase in this file, or "off"')
    .option("--unencrypted", unencryptedHelp)
    .option("--volumes", "include volume data; needs a passphrase")
    .option("--no-volumes", "stop including volume data")
    .action(async (schedule, flags) =>
      (await import("./schedule.ts")).scheduleCommand(context, { ...flags, schedule }),
    );
  dataDir(command("now [label]", "take a backup, which is kept until you delete it", "to"))
    .option("--unencrypted", unencryptedHelp)
    .option("--volumes", "include volume data (default: as the schedule does)")
    .option("--no-volumes", "omit volume data")
    .action(async (label, flags) =>
      (await import("./stored.ts")).nowCommand(context, label ?? "manual", flags),
    );
  dataDir(command("list", "list the backups, oldest first", "from"))
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await import("./stored.ts")).listCommand(context, flags));
  restoreFlags(command("restore <name>", 'restore a backup by name or label, or "latest"', "from")).action(
    async (name, flags) => (await import("./restore.ts")).restoreByName(context, name, flags),
  );
  dataDir(command("volumes <name>", "list the volumes that a backup has and lacks", "from"))
    .option(passphraseFlag, volumePassphraseHelp)
    .addOption(formatOption(["pretty", "json"]))
    .action(async (name, flags) => (await import("./volumes.ts")).volumesCommand(context, name, flags));
  dataDir(command("restore-volumes <name>", "restore volume data into the running cluster", "from"))
    .option("--pvc <namespace/name>", "restore one PVC")
    .option("-n, --namespace <name>", "restore the PVCs of a namespace")
    .option("--all", "restore all PVCs")
    .option("--as <namespace/name>", "with --pvc: restore into this PVC instead")
    .option("--size <quantity>", "with --pvc: make the volume at least this large")
    .option("--node <nodes>", "where to create the volumes: NODE, or OLD=NEW[,OLD=NEW...]")
    .option("--storage-class <name>", "create the volumes with this StorageClass")
    .option("--replace", "also restore PVCs that have data; that data is kept as an orphaned volume")
    .option("--dry-run", "show what would be done")
    .option(passphraseFlag, volumePassphraseHelp)
    .action(async (name, flags) =>
      (await import("./volumes.ts")).restoreVolumesCommand(context, name, flags),
    );
  dataDir(command("verify <name>", "verify the integrity of a backup", "from"))
    .option(passphraseFlag, passphraseHelp)
    .action(async (name, flags) => (await import("./stored.ts")).verifyCommand(context, name, flags));
  dataDir(command("delete <name>", "delete a backup", "from"))
    .option(passphraseFlag, volumePassphraseHelp)
    .action(async (name, flags) => (await import("./stored.ts")).deleteCommand(context, name, flags));
}

function restoreFlags(command: Command): Command {
  return nodeFlags(command)
    .option("--at <when>", "restore the state at this revision or time, within the backup's history")
    .option("--take-over", "let the old cluster's other nodes join the restored cluster automatically")
    .option(passphraseFlag, passphraseHelp)
    .option("--encryption-key-file <file>", "where to store the node's key for encryption at rest")
    .option("--encryption-provider-config <file>", "the EncryptionConfiguration that the cluster used")
    .option("--new-keys", "replace the backup's keys, and revoke all other nodes, users and join tokens")
    .option("--keys-only", "restore only the cluster's keys, not the datastore")
    .option("--dry-run", "verify the backup and show what would be done")
    .option("--yes", "confirm replacing the existing node; its data is moved aside");
}

function locationFlags(command: Command, direction: "to" | "from"): Command {
  return command
    .option(
      `--${direction} <location>`,
      "a directory or s3://BUCKET/PREFIX (default: the schedule's destination)",
    )
    .option("--s3-endpoint <url>", "the S3 server, as https://HOST[:PORT]")
    .option(
      "--s3-credentials-file <file>",
      "file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (default: the environment)",
    )
    .option("--s3-region <name>", "the bucket's region (default: from the endpoint, or us-east-1)")
    .option("--s3-ca-file <file>", "CA certificate for verifying the S3 server")
    .option("--s3-addressing <style>", '"path" or "virtual" (default: virtual for AWS, else path)')
    .option("--s3-allow-http", "allow an endpoint without TLS, although backups contain the cluster's keys");
}
