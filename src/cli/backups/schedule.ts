/** `trivet backups schedule`: shows or changes the backup policy, and waits for the first backup. */
import type { BackupSettings } from "#ops/backup/settings.ts";
import { formatBackupStatus, unencryptedNote } from "#ops/backup/status-lines.ts";
import { readStatus } from "#ops/status/node-status.ts";
import type { CommandContext } from "../shared/context.ts";
import {
  planBackups,
  readPolicy,
  resolveLocationArg,
  waitForFirstBackup,
} from "#ops/backup/policy-client.ts";

export async function scheduleCommand(
  context: CommandContext,
  { dataDir, ...settings }: BackupSettings & { dataDir: string },
): Promise<void> {
  const plan = await planBackups(dataDir, {
    ...settings,
    to: resolveLocationArg(settings.to),
    resumes: settings.to !== undefined,
  });
  await plan.apply();
  for (const change of plan.changes) context.print(change);
  if (plan.changes.length > 0 && (await readPolicy(dataDir)).policy.schedule !== "off")
    await context.progress.step(
      "first backup",
      async () => (await waitForFirstBackup(dataDir)) ?? 'not finished yet: see "trivet status"',
    );
  const { policy } = await readPolicy(dataDir);
  const status = await readStatus(dataDir);
  const { backups, dailyBackups } = status;
  if (backups === undefined && !dailyBackups?.enabled) {
    context.print(
      'backups are not scheduled; to schedule them: trivet backups schedule "0 3 * * *" --to DIRECTORY',
    );
    return;
  }
  context.print(formatBackupStatus(status, Date.now()).join("\n"));
  if (policy.passphrase === undefined && (policy.schedule !== "off" || dailyBackups?.enabled))
    context.progress.line(unencryptedNote);
  if (backups?.next !== undefined && backups.destination.startsWith(`${dataDir}/`))
    context.print(
      'note: "trivet reset" or the loss of this disk also destroys these backups; use --to to store them elsewhere',
    );
}
