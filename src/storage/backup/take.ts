/** Takes a backup of the datastore, adds the volumes' data to it, and only then applies the retention rule. */
import { errorMessage } from "#lib/base/errors.ts";
import { formatMebibytes } from "#lib/async/progress.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { openStorage } from "#ops/backup/destination.ts";
import type { ManifestName } from "#ops/backup/names.ts";
import { requirePassphrase } from "#ops/backup/policy.ts";
import type { BackupJob, BackupResult } from "#ops/backup/take.ts";
import { exposesKeys } from "#ops/backup/exposure.ts";
import { takeBackup } from "#ops/backup/take.ts";
import { withVolumeSize } from "./archive-size.ts";
import { readClusterObjects } from "./cluster-view.ts";
import { listManifests, manifestNameFor, readManifest, writeManifest } from "./manifest-files.ts";
import {
  describeFailures,
  describeLiveCopy,
  describeOmission,
  failuresOf,
  withEntry,
} from "./plan/manifest.ts";
import type { Manifest, Omission, SavedVolume } from "./plan/manifest.ts";
import { selectVolumes } from "./plan/selection.ts";
import type { Source } from "./plan/selection.ts";
import { withProgress } from "./progress.ts";
import { withRepository } from "./restic/open.ts";
import type { RepositoryAccess } from "./restic/open.ts";
import { RepositoryLockedError } from "./restic/repository.ts";
import type { Repository } from "./restic/repository.ts";
import { collectGarbage, expireBackups } from "./retention.ts";
import { exportVolume, kubeletPeer } from "./transfer/client.ts";

/** Rejects if the destination is unusable. A volume that fails only causes a warning, and does not stop the others. */
export async function takeBackupWithVolumes(
  { keep, ...job }: BackupJob,
  signal: AbortSignal,
  report: (progress: string) => void,
): Promise<BackupResult> {
  // Such a backup has no volume data, and must not cause backups at the destination to expire.
  if (exposesKeys(job, job.dataDir)) return takeBackup({ ...job, ...(keep && { keep }) }, signal);
  const { backup } = await takeBackup(job, signal);
  const access = { ...job, signal, report };
  let manifest: Manifest | undefined;
  if (job.volumes) {
    const passphrase = requirePassphrase(job);
    const target = { ...access, passphrase, ...(await manifestNameFor(backup, passphrase)) };
    manifest = await saveVolumes(target);
  }
  const failures = manifest ? failuresOf(manifest) : [];
  const warnings = [(manifest && describeFailures(manifest)) ?? []].flat();
  try {
    if (keep !== undefined)
      await expireBackups(
        access,
        backup,
        keep,
        failures.map(({ name }) => name),
      );
    if (keep !== undefined || failures.length > 0)
      await collectGarbage(access, backup, { hasPartialData: failures.length > 0 });
  } catch (error) {
    warnings.push(`failed to remove old backups: ${errorMessage(error)}`);
  }
  return {
    backup,
    ...(manifest && { volumeReport: describeManifest(manifest) }),
    ...(warnings.length > 0 && { warning: warnings.join("; ") }),
  };
}

/**
 * The manifest is written first and after each volume. An interrupted backup therefore says what it lacks, and the next
 * attempt, on any node, continues it.
 */
async function saveVolumes(target: RepositoryAccess & ManifestName): Promise<Manifest> {
  const { dataDir, destination, passphrase, signal } = target;
  const storage = openStorage(destination, dataDir, signal);
  const isResumed = (await listManifests(storage)).some(({ file }) => file === target.file);
  const saved = isResumed ? (await readManifest(storage, target, passphrase)).volumes : [];
  const { sources, omitted } = selectVolumes(await withAdminClient(dataDir, readClusterObjects));
  const pending = sources.filter(({ description }) => !saved.some(({ name }) => name === description.name));
  const unfinished = pending.map((each) =>
    failureOf(each, "the backup is still running, or was interrupted"),
  );
  let manifest = [...unfinished, ...saved].reduce<Manifest>(withEntry, { volumes: [], omitted });
  await writeManifest(storage, target, passphrase, manifest);
  await withRepository(target, "write", async (repository) => {
    // Fail before any volume is frozen if the repository is corrupt or stays locked.
    await repository.waitUntilWritable();
    for (const [index, source] of pending.entries()) {
      const title = `volume ${index + 1} of ${pending.length}, ${source.description.name}`;
      target.report(title);
      const report = (progress: string): void => target.report(`${title}: ${progress}`);
      manifest = withEntry(manifest, await saveVolume(repository, source, { ...target, report }));
      await writeManifest(storage, target, passphrase, manifest);
    }
  });
  return manifest;
}

async function saveVolume(
  repository: Repository,
  source: Source,
  target: RepositoryAccess & ManifestName,
): Promise<SavedVolume | Omission> {
  const { dataDir, backup, report, signal } = target;
  const { node, id, file, description } = source;
  const size: Pick<SavedVolume, "minVolumeBytes"> = {};
  const measured = (data: AsyncIterable<Uint8Array>) =>
    description.isBlock ? data : withVolumeSize(data, (bytes) => (size.minVolumeBytes = bytes));
  try {
    const saved = await exportVolume(kubeletPeer(dataDir, node), { id, backup: backup.name }, (data) =>
      repository.save(backup.name, file, withProgress(measured(data), report)),
    );
    return { ...description, ...saved, ...size };
  } catch (error) {
    signal?.throwIfAborted();
    if (!(error instanceof RepositoryLockedError)) return failureOf(source, errorMessage(error));
    await repository.waitUntilWritable();
    return saveVolume(repository, source, target);
  }
}

function failureOf({ description }: Source, reason: string): Omission {
  return { name: description.name, reason, isFailure: true };
}

function describeManifest({ volumes, omitted }: Manifest): string[] {
  const total = (field: "dataBytes" | "addedBytes"): string =>
    formatMebibytes(volumes.reduce((sum, each) => sum + each[field], 0));
  return [
    `volumes: ${volumes.length}, with ${total("dataBytes")} of data, of which ${total("addedBytes")} is new`,
    ...volumes.filter(({ isPointInTime }) => !isPointInTime).map(describeLiveCopy),
    ...omitted.map(describeOmission),
  ];
}
