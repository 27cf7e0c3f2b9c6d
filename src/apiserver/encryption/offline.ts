/**
 * Decryption and key handling for CLI commands that read stored values outside the node process: from its state, its
 * undo journal or a backup.
 */
import { existsSync } from "node:fs";
import { ConfigFileError, readConfigFile } from "#kube/config-file/input-file.ts";
import type { Clock } from "#lib/base/ports.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import { defaultKeyPath, KeyFiles, readKeyFile } from "./own/key-files.ts";
import { isEncrypted } from "./provider.ts";
import type { DataKeys } from "./transformer.ts";
import { Transformer } from "./transformer.ts";

export type Decrypt = Transformer["decrypt"];

/** Runs `use` with a function that decrypts with the given keys and the node's EncryptionConfiguration. */
export async function withDecrypt<T>(
  dataDir: string,
  { keys, clock }: { keys: DataKeys; clock: Clock },
  use: (decrypt: Decrypt) => Promise<T>,
): Promise<T> {
  const path = readNodeSettings(dataDir)["encryption-provider-config"];
  const providers = path
    ? await (await import("./configured/providers.ts")).openProviders(readConfigFile(path), clock)
    : undefined;
  const transformer = new Transformer(keys, providers?.rules);
  try {
    return await use((key, stored) => (isEncrypted(stored) ? transformer.decrypt(key, stored) : stored));
  } finally {
    for (const each of providers?.plugins ?? []) each.close();
  }
}

/** Returns the data keys that a stopped node last saved, or no keys if its node key is unavailable. */
export function keysOnDisk(dataDir: string): DataKeys {
  try {
    return new KeyFiles(dataDir, readNodeSettings(dataDir)["encryption-key-file"]).open();
  } catch (error) {
    if (error instanceof ConfigFileError) return {};
    throw error;
  }
}

/**
 * Saves a backup's keys in `directory`, which is being prepared to replace `dataDir`. Keeps the existing node key if it
 * is valid, because it may unlock keys that the backup does not have.
 */
export function restoreDataKeys(
  dataDir: string,
  directory: string,
  keys: DataKeys,
  keyFile: string | undefined,
): void {
  const existingPath = defaultKeyPath(dataDir);
  if (existsSync(existingPath) && isKeyFile(existingPath))
    writeFileAtomicSync(defaultKeyPath(directory), readIfExists(existingPath)!);
  if (Object.keys(keys).length > 0) new KeyFiles(directory, keyFile).saveCopy(keys);
}

function isKeyFile(path: string): boolean {
  try {
    return readKeyFile(path).length > 0;
  } catch (error) {
    if (error instanceof ConfigFileError) return false;
    throw error;
  }
}
