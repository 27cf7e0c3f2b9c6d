/** Implements `trivet restore` and `trivet backups restore`. */
import { existsSync } from "node:fs";
import type { NewNode } from "#cluster/membership/join.ts";
import type { BackupSummary } from "#cluster/recovery/backup.ts";
import { describeInterruptedRotation } from "#cluster/rotation/records.ts";
import { identityPath } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import type { BackupInput, PassphraseFlags } from "#ops/backup/backup-file.ts";
import { fileInput, verifyBackupInput } from "#ops/backup/backup-file.ts";
import type { BackupLocationFlags } from "#ops/backup/catalog.ts";
import { withNamedBackup } from "#ops/backup/catalog.ts";
import { describeDiversion } from "#ops/backup/hold.ts";
import { backupFileName, parseFileName } from "#ops/backup/names.ts";
import { readPolicy } from "#ops/backup/policy-client.ts";
import type { RestoreOptions } from "#ops/recovery/restore.ts";
import {
  previewKeysOnly,
  previewRestore,
  tryReadIdentity,
  restoreCluster,
  restoredNode,
  restoreKeysOnly,
} from "#ops/recovery/restore.ts";
import { reviewBackup } from "#ops/recovery/review-backup.ts";
import { describeVolumeVerification } from "#storage/replication/admin/after-recovery.ts";
import { requireLinux, requireRoot } from "#ops/service/preflight.ts";
import { isStarted } from "#ops/service/process-control.ts";
import { newNode, readSettingsInput } from "#ops/setup/settings-input.ts";
import { findManifest } from "#storage/backup/manifest-files.ts";
import { enableForNewNode } from "../group/actions.ts";
import type { CommandContext } from "../shared/context.ts";
import { parseRevisionOrTime, settingsFromFlags } from "../shared/flags.ts";
import { printable } from "../shared/output.ts";
import { describeBackup } from "./backup.ts";
import { describeNewKeys, describeRevival, describeRevivedKeys, stepsAfterNewKeys } from "./revival.ts";

interface RestoreFlags extends RestoreOptions, PassphraseFlags {
  at?: string;
  yes?: boolean;
  dryRun?: boolean;
  keysOnly?: boolean;
}

/** An existing file takes precedence. Otherwise a full backup name is looked up in the backup destinations. */
export function restoreFileOrName(context: CommandContext, file: string, flags: RestoreFlags): Promise<void> {
  const isName = !existsSync(file) && parseFileName(backupFileName({ name: file })) !== undefined;
  return isName
    ? restoreByName(context, file, flags)
    : restoreCommand(context, fileInput(file, flags), flags);
}

export function restoreByName(
  context: CommandContext,
  name: string,
  flags: BackupLocationFlags & RestoreFlags,
): Promise<void> {
  return withNamedBackup(context, name, flags, async (input, backup) => {
    const hasVolumeData = (await findManifest(backup, flags.dataDir)) !== undefined;
    await restoreCommand(context, input, flags);
    if (hasVolumeData && !flags.keysOnly && !flags.dryRun)
      context.print(
        `\nVolume data is restored separately. Join the nodes, remove the lost ones, and run this with the same passphrase and S3 flags:\n  trivet backups restore-volumes ${backup.name} --all${flags.from === undefined ? "" : ` --from ${flags.from}`}`,
      );
  });
}

async function restoreCommand(
  context: CommandContext,
  input: BackupInput,
  flags: RestoreFlags,
): Promise<void> {
  if (flags.newKeys && (flags.keysOnly || flags.takeOver))
    throw new Error(
      "--new-keys cannot be combined with --keys-only or --take-over, which need the backup's keys",
    );
  const at = flags.at === undefined ? undefined : parseRevisionOrTime(flags.at);
  const summary = await verifyBackupInput(input);
  context.print(describeBackup(summary).join("\n"));
  const review = await reviewBackup(context, input, { dataDir: flags.dataDir, at });
  if (review.needsNodeKey)
    context.print(
      `  NOTE       the node cannot start without the encryption key of ${summary.header.node} (--encryption-key-file)`,
    );
  if (flags.keysOnly) {
    for (const line of describeRevivedKeys(review)) context.print(line);
    return keysCommand(context, input, flags);
  }
  const existing = tryReadIdentity(flags.dataDir);
  const node = existing
    ? restoredNode(existing, flags)
    : newNode(flags.dataDir, readSettingsInput(flags, settingsFromFlags(flags)).all);
  context.print(printable(["", ...(flags.newKeys ? describeNewKeys : describeRevival)(review, node.name)]));
  if (flags.takeOver && review.keys === "retired")
    throw new Error(
      "--take-over would admit only machines that still have the retired keys: restore without it",
    );
  const text = describePlan(node, existing, summary, flags);
  const removedNodes = review.revoked?.removedNodes ?? [];
  const plan = { input, summary, node, at, removedNodes, machines: review.machines };
  requireLinux();
  if (flags.dryRun) {
    await previewRestore(context, plan, flags);
    return context.print(["", ...text, "nothing was changed (--dry-run)"].join("\n"));
  }
  requireRoot("restore");
  if (existing !== undefined && !flags.yes) throw new Error([...text, 'confirm with "--yes"'].join("\n  "));
  const isNew = !existsSync(identityPath(flags.dataDir));
  await restoreCluster(context, plan, flags);
  if (isNew && flags.start) await enableForNewNode(context);
  const volumes = await describeVolumeVerification(flags.dataDir);
  const steps = flags.newKeys ? stepsAfterNewKeys : describeNextSteps(summary, node, flags.takeOver === true);
  context.print(printable([...steps, ...volumes]));
  if (flags.start)
    for (const reason of describeDiversion((await readPolicy(flags.dataDir)).policy, flags.dataDir))
      context.print(printable([`WARNING: ${reason}`]));
  if (review.interrupted && !flags.newKeys)
    context.print(`WARNING: ${describeInterruptedRotation(review.interrupted)}`);
}

async function keysCommand(context: CommandContext, input: BackupInput, flags: RestoreFlags): Promise<void> {
  if (tryReadIdentity(flags.dataDir)?.role !== "control-plane")
    throw new Error(`cannot restore keys: there is no control-plane node in ${flags.dataDir}`);
  if (isStarted(flags.dataDir))
    throw new Error(
      'the node is running, so its keys are readable: to restore them anyway, run "trivet stop" first',
    );
  if (flags.dryRun) {
    await previewKeysOnly(input, flags);
    return context.print("\nnothing was changed (--dry-run)");
  }
  requireRoot("restore");
  if (!flags.yes)
    throw new Error(`this replaces the node's keys with those from the backup: confirm with "--yes"`);
  await restoreKeysOnly(context, input, flags);
}

function describePlan(
  node: NewNode,
  existing: NodeIdentity | undefined,
  { header }: BackupSummary,
  flags: RestoreFlags,
): string[] {
  const at =
    flags.at === undefined ? `of ${new Date(header.timeMs).toISOString()}` : `as it was at ${flags.at}`;
  const others = header.members.filter(({ name }) => name !== node.name).map(({ name }) => name);
  return [
    `restore creates a single-node cluster on ${node.name} (${node.address}) with the state ${at}.`,
    ...(existing === undefined
      ? []
      : [
          `The existing data in ${flags.dataDir} is moved aside, not deleted. Changes made after the backup are not in the new cluster.`,
        ]),
    ...(others.length === 0 || flags.newKeys
      ? []
      : flags.takeOver === true
        ? [
            `${others.join(", ")} will join it as soon as they reach this node, and their data will be moved aside.`,
          ]
        : [
            `${others.join(", ")} will stay in the old cluster until they are reset with --keep-volumes and join again (use --take-over to join them automatically).`,
          ]),
  ];
}

const rejoin = 'trivet reset --yes --keep-volumes, then trivet join with a join token from "trivet add-node"';

function describeNextSteps({ header }: BackupSummary, node: NewNode, takeOver: boolean): string[] {
  const others = header.members.filter(({ name }) => name !== node.name).map(({ name }) => name);
  // The backup cannot list the nodes that joined after it, and they would continue as a second cluster.
  const laterNodes = `  on any other control-plane node or witness that joined after the backup: ${rejoin}`;
  if (others.length === 0) return ["", "The cluster is restored. Next steps:", laterNodes];
  return [
    "",
    "The cluster is restored on this node only. Next steps:",
    ...(takeOver
      ? [
          `  start ${others.join(", ")}: they join automatically if they know this node's address, and have not been recovered or restored since the backup`,
          `  on each of ${others.join(", ")} that "trivet status" here does not list after its start: ${rejoin}`,
        ]
      : [
          `  on each of ${others.join(", ")}: ${rejoin}`,
          "  for each node that is permanently lost: trivet remove-node NAME",
        ]),
    laterNodes,
  ];
}
