/** Implements `trivet backups volumes` and `trivet backups restore-volumes`. */
import { formatMebibytes } from "#lib/async/progress.ts";
import { withCluster } from "#ops/admin-client/node-access.ts";
import type { BackupLocationFlags } from "#ops/backup/catalog.ts";
import { describeOmission } from "#storage/backup/plan/manifest.ts";
import type { RestoreFlags } from "#storage/backup/plan/restore-request.ts";
import { parseRestoreRequest } from "#storage/backup/plan/restore-request.ts";
import { restoreVolumes } from "#storage/backup/restore.ts";
import { openVolumeBackup } from "#storage/backup/stored.ts";
import type { CommandContext } from "../shared/context.ts";
import { json, printable, table } from "../shared/output.ts";

export async function volumesCommand(
  context: CommandContext,
  name: string,
  flags: BackupLocationFlags & { format: "pretty" | "json" },
): Promise<void> {
  const { manifest, backup, location } = await openVolumeBackup(name, flags);
  if (flags.format === "json")
    return context.print(json({ backup: backup.name, repository: location, ...manifest }));
  const rows = manifest.volumes.map((each) => [
    each.name,
    each.node,
    formatMebibytes(each.dataBytes),
    each.isPointInTime ? "yes" : "no",
    each.snapshot.slice(0, 8),
  ]);
  context.print(
    printable([
      `${backup.name}, with the restic repository ${location}`,
      ...table(["PVC", "NODE", "DATA", "POINT-IN-TIME", "SNAPSHOT"], rows).split("\n"),
      ...manifest.omitted.map(describeOmission),
    ]),
  );
}

export async function restoreVolumesCommand(
  context: CommandContext,
  name: string,
  flags: BackupLocationFlags & RestoreFlags,
): Promise<void> {
  const request = parseRestoreRequest(flags);
  const count = await withCluster("backups restore-volumes", flags.dataDir, async (client) =>
    restoreVolumes(context, client, await openVolumeBackup(name, flags), request),
  );
  context.print(flags.dryRun ? "nothing was changed (--dry-run)" : `volumes restored: ${count}`);
}
