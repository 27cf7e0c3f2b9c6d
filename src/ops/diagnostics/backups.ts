/**
 * Says how well a cluster's backups protect it, for `trivet status` and the dashboard. These notes are not problems: a
 * cluster without backups is healthy, and its administrator may back it up by other means.
 */

export interface BackupState {
  backups?: { next?: string; last?: { time: string }; remote?: boolean; problems: readonly string[] };
  dailyBackups?: { enabled: boolean; last?: { time: string }; error?: string };
}

const dayMs = 86_400_000;

export function lastBackupTime({ backups, dailyBackups }: BackupState): string | undefined {
  return [backups, dailyBackups]
    .flatMap((each) => each?.last?.time ?? [])
    .sort()
    .at(-1);
}

export function backupNotes(state: BackupState, nowMs: number): string[] {
  const { backups, dailyBackups: daily } = state;
  if (daily === undefined) return [];
  const isScheduled = backups?.next !== undefined;
  const time = lastBackupTime(state);
  // A schedule may be weekly, and reports an overdue backup itself.
  const isRecent = time !== undefined && nowMs - Date.parse(time) < (isScheduled ? 8 : 2) * dayMs;
  const command = `"trivet backups schedule ${isScheduled ? "" : "1d "}--to LOCATION --passphrase-file FILE"`;
  if (!isScheduled && !daily.enabled)
    return isRecent ? [] : [`no recent backup is known, and none is scheduled; run ${command}`];
  const error = daily.enabled ? daily.error : undefined;
  const isImminent = daily.enabled && error === undefined;
  return [
    error !== undefined && `the daily backup failed: ${error}`,
    !isRecent && `there is no recent backup${isImminent ? "; the node takes one within ten minutes" : ""}`,
    (!isScheduled || backups.remote === false) &&
      `no automatic backup leaves the machine that takes it; run ${command}`,
  ].filter((note) => note !== false);
}
