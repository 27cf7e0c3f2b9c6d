/**
 * Loads earlier object versions for `trivet undelete` and `trivet rollback`, from this node's journal of changes or
 * from a backup.
 */
import { statSync } from "node:fs";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import { readBackupValues } from "#datastore/replica/backup/backup-values.ts";
import { checkSecrets } from "#cluster/recovery/backup.ts";
import { withDecrypt } from "#apiserver/encryption/offline.ts";
import type { Journal } from "#ops/undo/journal/read.ts";
import { parseObject } from "#ops/undo/journal/record.ts";
import { isTracked } from "#ops/undo/plan/tracked.ts";
import type { HistorySource } from "#ops/undo/plan-inputs.ts";
import type { BackupInput, PassphraseFlags } from "#ops/backup/backup-file.ts";
import { fileInput, namedError } from "#ops/backup/backup-file.ts";
import { loadDataKeys, readNodeJournal } from "./decryption-keys.ts";
import { callManagement, explainUnknownRoute } from "#ops/admin-client/management-client.ts";
import { withNamedBackup } from "#ops/backup/catalog.ts";

/** Returns the journal, including every write acknowledged before this call, or undefined if undo history is off. */
export async function currentJournal(dataDir: string, afterRevision?: number): Promise<Journal | undefined> {
  await callManagement(dataDir, "POST", "undo-history").catch(explainUnknownRoute);
  return readNodeJournal(dataDir, afterRevision);
}

export async function loadJournalHistory(dataDir: string): Promise<HistorySource> {
  const journal = await currentJournal(dataDir);
  if (journal === undefined)
    throw new Error(
      'undo history is off: use --from BACKUP, and enable history with "trivet settings set undo-history=7d"',
    );
  return {
    journal,
    readNewChanges: async () => (await currentJournal(dataDir, journal.end.revision))?.changes ?? [],
  };
}

/** `from` is a file, or any name that `trivet backups restore` accepts. */
export async function loadBackupHistory(
  context: OperationContext,
  from: string,
  flags: PassphraseFlags & { dataDir: string },
): Promise<HistorySource> {
  const { dataDir, passphraseFile } = flags;
  const read = (input: BackupInput): Promise<HistorySource> => readBackupHistory(input, dataDir);
  const stats = statSync(from, { throwIfNoEntry: false });
  if (stats?.isDirectory() === true) throw new Error(`${from} is a directory: specify a backup file`);
  if (stats !== undefined || from.includes("/")) return read(fileInput(from, flags));
  return withNamedBackup(context, from, { dataDir, passphraseFile }, read);
}

async function readBackupHistory(input: BackupInput, dataDir: string): Promise<HistorySource> {
  try {
    const { header, secrets, values } = await readBackupValues(input.read(), ["/registry/"]);
    const { encryptionKeys = {}, needsNodeKey } = checkSecrets(secrets);
    const keys = needsNodeKey ? await loadDataKeys(dataDir) : encryptionKeys;
    const decrypted = await withDecrypt(dataDir, { keys, clock }, (decrypt) =>
      Promise.all(values.entries().map(async ([key, value]) => decrypt(key, value))),
    );
    const objects = decrypted.map(parseObject).filter((each) => each !== undefined);
    return { backup: objects.filter(isTracked), timeMs: header.timeMs };
  } catch (error) {
    throw namedError(input, error);
  }
}
