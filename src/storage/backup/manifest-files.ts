/** Stores each backup's manifest next to its backup file, encrypted in the same way. */
import { buffer } from "node:stream/consumers";
import { parseJson } from "#lib/base/validate.ts";
import { deriveKey, readDecrypted, writeEncrypted } from "#apiserver/encryption/passphrase.ts";
import type { LocatedBackup } from "#ops/backup/catalog.ts";
import { openStorage } from "#ops/backup/destination.ts";
import type { BackupName, ManifestName } from "#ops/backup/names.ts";
import { nameManifest, parseManifestName } from "#ops/backup/names.ts";
import type { Storage } from "#ops/backup/storage.ts";
import { manifestSchema } from "./plan/manifest.ts";
import type { Manifest } from "./plan/manifest.ts";

/** The key ID comes from scrypt, so it makes guessing the passphrase no cheaper than a backup file does. */
export async function manifestNameFor(backup: BackupName, passphrase: string): Promise<ManifestName> {
  // Unlike `deriveKey`, restic distinguishes the Unicode forms of a passphrase.
  const key = await deriveKey(
    Buffer.from(passphrase).toString("hex"),
    Buffer.from(`trivet-volumes-${backup.cluster}`),
  );
  return nameManifest(backup, key.toString("hex", 0, 4));
}

export async function listManifests(storage: Storage): Promise<ManifestName[]> {
  return (await storage.list()).flatMap(({ file }) => parseManifestName(file) ?? []);
}

/** Returns undefined if the backup was taken without volume data. */
export async function findManifest(
  { name, destination }: LocatedBackup,
  dataDir: string,
): Promise<ManifestName | undefined> {
  return (await listManifests(openStorage(destination, dataDir))).find(({ backup }) => backup.name === name);
}

export async function readManifest(
  storage: Storage,
  { file }: ManifestName,
  passphrase: string,
): Promise<Manifest> {
  // Read to the end first, so that a wrong passphrase leaves no connection open.
  const stored = await buffer(storage.read(file));
  const json = await buffer(readDecrypted(ReadableStream.from([stored]), passphrase));
  // Without encryption, anyone who can write to the destination could assign one PVC's data to another.
  if (json.equals(stored)) throw new Error("the volume manifest is corrupt or was modified");
  return parseJson(manifestSchema, json, file);
}

export async function writeManifest(
  storage: Storage,
  { file }: ManifestName,
  passphrase: string,
  manifest: Manifest,
): Promise<void> {
  const bytes = Buffer.from(JSON.stringify(manifest));
  await storage.write(file, (write) =>
    writeEncrypted(passphrase, write, (writePlaintext) =>
      writePlaintext(bytes).then(() => ({ sizeBytes: bytes.length })),
    ),
  );
}
