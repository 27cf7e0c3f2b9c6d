/** Checks a change of the encryption-at-rest settings before `trivet up` restarts the node with it. */
import { keysOnDisk } from "#apiserver/encryption/offline.ts";
import { KeyFiles } from "#apiserver/encryption/own/key-files.ts";
import type { SettingKey } from "#ops/config/settings.ts";

/** Throws if the node would fail to restart with this setting. */
export function verifySetting(dataDir: string, key: SettingKey, path?: string): void {
  if (key !== "encryption-key-file") return;
  const files = new KeyFiles(dataDir, path);
  if (Object.keys(keysOnDisk(dataDir)).length > 0 && Object.keys(files.open()).length === 0)
    throw new Error(`${files.path} must also contain this node's current encryption key, on a separate line`);
}
