/** Formats the backup status for the CLI. */
import { formatAge } from "#kube/kinds/time.ts";
import { backupNotes } from "#ops/diagnostics/backups.ts";
import type { NodeStatus } from "#ops/status/node-status.ts";
import type { BackupStatus } from "./state.ts";

export const unencryptedNote =
  "note: a backup contains the cluster's keys; without a passphrase, anyone who can read it can administer the cluster";

export function formatBackupStatus(
  status: Pick<NodeStatus, "backups" | "dailyBackups">,
  nowMs: number,
): string[] {
  const { backups, dailyBackups: daily } = status;
  const lines: string[] = [];
  if (daily?.enabled)
    lines.push(
      `backups: daily to ${daily.destination}, with the cluster's keys`,
      ...(daily.last ? [lastLine(daily.last, nowMs)] : []),
    );
  else if (backups !== undefined) lines.push(scheduleLine(backups), lastLine(backups.last, nowMs));
  return [
    ...lines,
    ...(backups?.problems ?? []).map((each) => `warning: ${each}`),
    ...backupNotes(status, nowMs).map((each) => `note: ${each}`),
  ];
}

function scheduleLine({ schedule, destination, keep, volumes, next }: BackupStatus): string {
  if (next === undefined) return "backups: not scheduled";
  return `backups: "${schedule}" to ${destination}${volumes ? ", with volume data" : ""}, keeping ${keep}; next at ${next}`;
}

function lastLine(last: { name: string; time: string; nodes?: string[] } | undefined, nowMs: number): string {
  if (last === undefined) return "last backup: none";
  const nodes = last.nodes === undefined ? "" : `, on ${last.nodes.join(", ")}`;
  return `last backup: ${formatAge(last.time, Math.max(nowMs, Date.parse(last.time)))} ago, ${last.name}${nodes}`;
}
