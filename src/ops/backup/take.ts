/** Takes one backup, stores it at a destination, and then applies the retention rule. */
import { statfsSync } from "node:fs";
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import type { BackupRequest } from "#cluster/recovery/backup.ts";
import { copyBackup } from "#cluster/recovery/backup.ts";
import { writeEncrypted } from "#apiserver/encryption/passphrase.ts";
import type { StoredBackup } from "./destination.ts";
import { isRemote, listBackups, openStorage } from "./destination.ts";
import { exposesKeys, exposureRemedy, refuseExposure } from "./exposure.ts";
import { backupFileName, nameBackup, seriesOf } from "./names.ts";
import { fetchClusterTag, withBackup } from "./node-backup.ts";
import type { Destination } from "./policy.ts";
import { localDestination, destinationLocation } from "./policy.ts";
import type { Retention } from "./retention.ts";
import { findExpiredBackups } from "./retention.ts";
import type { Content, Storage } from "./storage.ts";

export interface BackupSpec {
  label: string;
  cluster: string;
  /** The time in the backup's name. */
  timeMs: number;
  /**
   * Reuses an existing backup from this time range. Another node may have written it, or a node that crashed before
   * recording its outcome.
   */
  unlessBetweenMs?: [number, number];
  /** If absent, no backups are removed. */
  keep?: Retention;
  /** `keep` does not apply to the backups from before this time. Not supported with `volumes`. */
  keepsBeforeMs?: number | undefined;
  /** All of the cluster's backups in this series are removed afterwards. */
  replacesLabel?: string;
  /** As in the policy. If it is set, the job runs in the process of `storage/backup`. */
  volumes?: boolean | undefined;
}

export interface BackupJob extends BackupSpec, BackupRequest {
  /** The data directory of the running node to back up. */
  dataDir: string;
  destination: Destination;
  passphrase?: string | undefined;
  unencrypted?: boolean | undefined;
  /** If the destination would expose the keys, the backup goes to the data directory with these options, or else fails. */
  localFallback?: Pick<BackupJob, "keepsBeforeMs" | "omitsDataKeys">;
  /** Only for a directory. See `requireHeadroom`. */
  avoidsDiskPressure?: boolean;
}

export interface BackupResult {
  backup: StoredBackup & { isRemote?: boolean };
  /** Set if the backup succeeded but a volume failed, or old backups could not be removed. */
  warning?: string;
  /** Lines that say which volumes the backup has and lacks. */
  volumeReport?: string[];
}

/** Stores a backup in the node's data directory, which needs no network. Removes no earlier backup. */
export async function takeLocalBackup(
  dataDir: string,
  label: string,
  { signal, passphrase }: Pick<BackupJob, "passphrase"> & { signal?: AbortSignal | undefined } = {},
): Promise<{ name: string; path: string }> {
  const spec = { label, cluster: await fetchClusterTag(dataDir), timeMs: Date.now() };
  const { backup } = await takeBackup(
    { ...spec, dataDir, destination: localDestination, passphrase },
    signal,
  );
  return {
    name: backup.name,
    path: join(destinationLocation(localDestination, dataDir), backupFileName(backup)),
  };
}

export async function takeBackup(job: BackupJob, signal?: AbortSignal): Promise<BackupResult> {
  const { destination, dataDir, localFallback } = job;
  if (localFallback !== undefined && exposesKeys(job, dataDir)) {
    const local = await takeBackup({ ...job, ...localFallback, destination: localDestination }, signal);
    const redirected = `the backup is in the data directory instead of ${destinationLocation(destination, dataDir)}, because it has the cluster's keys and no passphrase: ${exposureRemedy}`;
    return { ...local, warning: [redirected, local.warning ?? []].flat().join("; ") };
  }
  refuseExposure(job, dataDir);
  const result = await storeBackup(openStorage(destination, dataDir, signal), job, (write) => {
    const checkedWrite: typeof write = (bytes) => {
      if (job.avoidsDiskPressure) requireHeadroom(statfsSync(destinationLocation(destination, dataDir)));
      return write(bytes);
    };
    return writeEncrypted(job.passphrase, checkedWrite, (each) =>
      withBackup(dataDir, job, (source) => copyBackup(source, each), signal),
    );
  });
  return { ...result, backup: { ...result.backup, isRemote: isRemote(destination, dataDir) } };
}

/** Throws well before the kubelet would evict pods, which it does below the smaller of 10% and 2 GiB by default. */
export function requireHeadroom({
  bavail,
  blocks,
  bsize,
}: Record<"bavail" | "blocks" | "bsize", number>): void {
  const reserveBytes = Math.min(0.15 * blocks * bsize, 3 * 2 ** 30);
  if (bavail * bsize < reserveBytes)
    throw new Error(`less than ${Math.round(reserveBytes / 2 ** 20)} MiB of disk space would remain`);
}

/** `content` must reject unless it wrote a complete backup, because its success causes older backups to be removed. */
export async function storeBackup(
  storage: Storage,
  spec: BackupSpec,
  content: Content<{ sizeBytes: number }>,
): Promise<BackupResult> {
  const { label, cluster, keep, unlessBetweenMs: [fromMs, toMs] = [Infinity, 0] } = spec;
  const own = (await listBackups(storage)).filter((each) => each.cluster === cluster);
  const earlier = own.filter((each) => each.label === label);
  const existing = earlier.findLast(({ timeMs }) => timeMs >= fromMs && timeMs <= toMs);
  if (existing !== undefined) return { backup: existing };
  let name = nameBackup(label, spec.timeMs, cluster);
  for (const { timeMs } of earlier)
    if (timeMs === name.timeMs) name = nameBackup(label, timeMs + 1000, cluster);
  const { sizeBytes } = await storage.write(backupFileName(name), content);
  const backup = { ...name, sizeBytes };
  try {
    const expirable = own.filter(({ timeMs }) => timeMs >= (spec.keepsBeforeMs ?? 0));
    const expired = keep === undefined ? [] : findExpiredBackups(expirable, backup, keep);
    const replaced = own.filter((each) => seriesOf(each) === spec.replacesLabel);
    for (const each of [...expired, ...replaced]) await storage.remove(backupFileName(each));
    return { backup };
  } catch (error) {
    return { backup, warning: `failed to remove old backups: ${errorMessage(error)}` };
  }
}
