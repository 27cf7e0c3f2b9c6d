/** `trivet backup`: writes a backup to a file or to standard output, or verifies one. */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { StatusError } from "#lib/base/errors.ts";
import { formatMebibytes } from "#lib/async/progress.ts";
import type { BackupSummary } from "#cluster/recovery/backup.ts";
import type { PassphraseFlags } from "#ops/backup/backup-file.ts";
import { fileInput, saveBackup, verifyBackupInput } from "#ops/backup/backup-file.ts";
import { refuseExposure } from "#ops/backup/exposure.ts";
import { readPassphrase } from "#ops/backup/settings.ts";
import { unencryptedNote } from "#ops/backup/status-lines.ts";
import type { CommandContext } from "../shared/context.ts";

export async function backupCommand(
  context: CommandContext,
  file: string,
  flags: PassphraseFlags & {
    dataDir: string;
    force?: boolean;
    allowStale?: boolean;
    verify?: boolean;
    unencrypted?: boolean;
  },
): Promise<void> {
  if (flags.verify === true) {
    context.print(describeBackup(await verifyBackupInput(fileInput(file, flags))).join("\n"));
    return;
  }
  if (file !== "-" && existsSync(file) && flags.force !== true)
    throw new Error(
      `${file} already exists: choose another name, or replace it with "trivet backup ${file} --force"`,
    );
  const passphrase = readPassphrase(flags.passphraseFile);
  if (file !== "-")
    refuseExposure(
      { ...flags, passphrase, destination: { type: "directory", path: dirname(resolve(file)) } },
      flags.dataDir,
      "encrypt it with --passphrase-file FILE, or accept the risk with --unencrypted",
    );
  const target = file === "-" ? writeToStdout : file;
  let summary: BackupSummary | undefined;
  await context.progress.step(`backup to ${file === "-" ? "standard output" : file}`, async (report) => {
    const options = { ...flags, unconfirmed: flags.allowStale === true, passphrase, report };
    summary = await saveBackup(target, options).catch(rethrowWithHint);
    return `${formatMebibytes(summary.sizeBytes)}, revision ${summary.header.revision}`;
  });
  if (file !== "-" && summary !== undefined) context.print(describeBackup(summary).join("\n"));
  if (passphrase === undefined) context.progress.line(unencryptedNote);
  if (["list", "now", "schedule"].includes(file))
    context.progress.line(
      `the file "${file}" contains the cluster's keys; did you mean "trivet backups ${file}"?`,
    );
}

export function describeBackup({ header, sizeBytes }: BackupSummary): string[] {
  const time = new Date(header.timeMs).toISOString();
  return [
    `  taken      ${time} on ${header.node}, by Trivet ${header.trivet}`,
    `  cluster    ${header.clusterId} (${header.members.map(({ name }) => name).join(", ")})`,
    `  revision   ${header.revision}; history back to ${header.compactRevision}`,
    `  size       ${formatMebibytes(sizeBytes)}, integrity verified`,
    ...(header.confirmed
      ? []
      : ["  NOTE       not confirmed by a quorum: the most recent writes may be missing"]),
  ];
}

async function writeToStdout(bytes: Uint8Array): Promise<void> {
  if (!process.stdout.write(bytes)) await once(process.stdout, "drain");
}

function rethrowWithHint(error: unknown): never {
  if (!(error instanceof StatusError && [503, 504].includes(error.code))) throw error;
  const advice = `use "--allow-stale" to back up this node's data without quorum`;
  throw new Error(`${error.message}; ${advice}`, { cause: error });
}
