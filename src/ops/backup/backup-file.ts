/** Writes, reads and verifies backup files for the CLI. A backup contains the datastore and the cluster's keys. */
import {
  createReadStream,
  existsSync,
  openSync,
  renameSync,
  rmSync,
  closeSync,
  fstatSync,
  fsyncSync,
  writeSync,
} from "node:fs";
import { dirname } from "node:path";
import { StatusError } from "#lib/base/errors.ts";
import { formatMebibytes } from "#lib/async/progress.ts";
import { flushPathSync } from "#lib/host/flush.ts";
import { withBackup } from "./node-backup.ts";
import { readPassphrase } from "./settings.ts";
import type { BackupSummary } from "#cluster/recovery/backup.ts";
import { copyBackup, verifyBackup } from "#cluster/recovery/backup.ts";
import { readDecrypted, writeEncrypted } from "#apiserver/encryption/passphrase.ts";

export interface PassphraseFlags {
  passphraseFile?: string | undefined;
}

const progressIntervalMs = 2_000;

interface SaveOptions {
  dataDir: string;
  /** Do not wait for a quorum to confirm that the node's copy is current. */
  unconfirmed?: boolean;
  passphrase: string | undefined;
  report: (detail: string) => void;
}

/** Streams a backup of the running node to a path or to a writer. */
export function saveBackup(
  target: string | ((bytes: Uint8Array) => Promise<void>),
  { dataDir, unconfirmed = false, passphrase, report }: SaveOptions,
): Promise<BackupSummary> {
  let reportedMs = Date.now();
  const onProgress = (sizeBytes: number): void => {
    if (Date.now() - reportedMs < progressIntervalMs) return;
    reportedMs = Date.now();
    report(`${formatMebibytes(sizeBytes)} so far`);
  };
  return withBackup(dataDir, { unconfirmed }, (source) =>
    typeof target === "string"
      ? writeBackupFile(target, source, onProgress, passphrase)
      : writeEncrypted(passphrase, target, (write) => copyBackup(source, write, onProgress)),
  );
}

/** A backup that can be read more than once. */
export interface BackupInput {
  name: string;
  read(): AsyncIterable<Uint8Array>;
}

export function fileInput(file: string, flags: PassphraseFlags = {}): BackupInput {
  if (!existsSync(file)) throw new Error(`file ${file} does not exist`);
  return withDecryption(
    { name: file, read: () => createReadStream(file, { highWaterMark: 1 << 20 }) },
    flags,
  );
}

/** Wraps the input so that it is decrypted. The passphrase is ignored if the backup is not encrypted. */
export function withDecryption(stored: BackupInput, flags: PassphraseFlags): BackupInput {
  const passphrase = readPassphrase(flags.passphraseFile);
  return { name: stored.name, read: () => readDecrypted(stored.read(), passphrase) };
}

/** Reads and verifies the whole backup. Errors are prefixed with the input's name. */
export async function verifyBackupInput(input: BackupInput): Promise<BackupSummary> {
  try {
    return await verifyBackup(input.read());
  } catch (error) {
    throw namedError(input, error);
  }
}

export function namedError({ name }: BackupInput, error: unknown): unknown {
  return error instanceof StatusError ? new Error(`${name}: ${error.message}`, { cause: error }) : error;
}

/** Writes to FILE.partial and then renames it, so that `file` is always a complete backup. */
export async function writeBackupFile(
  file: string,
  source: AsyncIterable<Uint8Array>,
  onProgress: (sizeBytes: number) => void,
  passphrase?: string,
): Promise<BackupSummary> {
  if (!existsSync(dirname(file))) throw new Error(`directory ${dirname(file)} does not exist`);
  const partial = `${file}.partial`;
  rmSync(partial, { force: true });
  const descriptor = openSync(partial, "wx", 0o600);
  const isReplaced = (): boolean => fstatSync(descriptor).nlink === 0;
  try {
    const write = async (bytes: Uint8Array): Promise<void> => {
      for (let offset = 0; offset < bytes.length;) offset += writeSync(descriptor, bytes, offset);
    };
    const summary = await writeEncrypted(passphrase, write, (writePlaintext) =>
      copyBackup(source, writePlaintext, onProgress),
    );
    fsyncSync(descriptor);
    if (isReplaced()) throw new Error(`another "trivet backup" has taken over ${file}`);
    renameSync(partial, file);
    flushPathSync(dirname(file));
    return summary;
  } catch (error) {
    if (!isReplaced()) rmSync(partial, { force: true });
    throw error;
  } finally {
    closeSync(descriptor);
  }
}
