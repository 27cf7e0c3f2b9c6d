/** Opens, verifies and deletes the volume data of a stored backup. With a passphrase file, no node is needed. */
import { errorMessage, NotRunningError } from "#lib/base/errors.ts";
import { formatMebibytes } from "#lib/async/progress.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import type { BackupLocationFlags, LocatedBackup } from "#ops/backup/catalog.ts";
import { findBackup } from "#ops/backup/catalog.ts";
import { openStorage } from "#ops/backup/destination.ts";
import type { ManifestName } from "#ops/backup/names.ts";
import { readPolicy } from "#ops/backup/policy-client.ts";
import { readPassphrase } from "#ops/backup/settings.ts";
import { findManifest, readManifest } from "./manifest-files.ts";
import { describeFailures, describeOmission } from "./plan/manifest.ts";
import type { Manifest } from "./plan/manifest.ts";
import { withProgress } from "./progress.ts";
import { repositoryLocation, withRepository } from "./restic/open.ts";
import type { RepositoryAccess } from "./restic/open.ts";
import { collectGarbage } from "./retention.ts";

export interface VolumeBackup extends Omit<RepositoryAccess, "report">, ManifestName {
  manifest: Manifest;
  /** The location of the restic repository. */
  location: string;
}

/** `selector` is a backup name, a label or "latest". */
export async function openVolumeBackup(selector: string, flags: BackupLocationFlags): Promise<VolumeBackup> {
  const backup = await findBackup(selector, flags);
  const opened = await tryOpen(backup, flags);
  if (opened !== undefined) return opened;
  throw new Error(`${backup.name} has no volume data: choose a backup that was taken with --volumes`);
}

/** Reads all of the backup's volume data, as a restore would. Rejects if the backup lacks a volume that it should have. */
export async function verifyVolumeData(
  { progress }: OperationContext,
  backup: LocatedBackup,
  flags: BackupLocationFlags,
): Promise<void> {
  const opened = await tryOpen(backup, flags);
  if (opened === undefined) return progress.line("  the backup has no volume data");
  const { manifest } = opened;
  for (const each of manifest.omitted) progress.line(`  ${describeOmission(each)}`);
  await withRepository(
    { ...opened, report: (text) => progress.line(`  ${text}`) },
    "read",
    async (repository) => {
      for (const saved of manifest.volumes)
        await progress.step(`volume ${saved.name}`, async (report) => {
          for await (const _ of withProgress(repository.load(saved), report, saved.dataBytes));
          return `${formatMebibytes(saved.dataBytes)}, integrity verified`;
        });
    },
  );
  const failure = describeFailures(manifest);
  if (failure !== undefined) throw new Error(failure);
}

/** The backup's file must have been deleted. */
export async function deleteVolumeData(
  { progress }: OperationContext,
  backup: LocatedBackup,
  flags: BackupLocationFlags,
): Promise<void> {
  const { dataDir } = flags;
  if ((await findManifest(backup, dataDir)) === undefined) return;
  await progress.step("volume data", async (report) => {
    await collectGarbage(
      { dataDir, destination: backup.destination, passphrase: await passphraseOf(flags), report },
      backup,
    );
    return (await findManifest(backup, dataDir)) === undefined
      ? "deleted"
      : "kept for now, because other backups share the repository and its passphrase was not given";
  });
}

async function tryOpen(backup: LocatedBackup, flags: BackupLocationFlags): Promise<VolumeBackup | undefined> {
  const { dataDir } = flags;
  const name = await findManifest(backup, dataDir);
  if (name === undefined) return undefined;
  const passphrase = await passphraseOf(flags);
  if (passphrase === undefined)
    throw new Error(`${backup.name} is encrypted: provide its passphrase with --passphrase-file`);
  const access = { ...name, dataDir, destination: backup.destination, passphrase };
  const manifest = await readManifest(openStorage(backup.destination, dataDir), name, passphrase).catch(
    (cause: unknown) => {
      throw new Error(`${name.file}: ${errorMessage(cause)}`, { cause });
    },
  );
  return { ...access, manifest, location: repositoryLocation(access) };
}

/** Defaults to the schedule's passphrase, if a node is running. */
async function passphraseOf({ passphraseFile, dataDir }: BackupLocationFlags): Promise<string | undefined> {
  try {
    return readPassphrase(passphraseFile) ?? (await readPolicy(dataDir)).policy.passphrase;
  } catch (error) {
    if (error instanceof NotRunningError) return undefined;
    throw error;
  }
}
