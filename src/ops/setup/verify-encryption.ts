/** Checks a change of the encryption-at-rest settings before `trivet up` restarts the node with it. */
import * as v from "valibot";
import { keysOnDisk } from "#apiserver/encryption/offline.ts";
import { KeyFiles } from "#apiserver/encryption/own/key-files.ts";
import type { SettingKey } from "#ops/config/settings.ts";
import { NotRunningError } from "#lib/base/errors.ts";
import { isUnknownRoute, queryManagement } from "#ops/admin-client/management-client.ts";

/** Rejects if the node would fail to restart with this setting. */
export async function verifySetting(dataDir: string, key: SettingKey, path?: string): Promise<void> {
  if (key === "encryption-key-file") verifyKeyFile(dataDir, path);
  if (key === "encryption-provider-config" && path !== undefined) await verifyMembers(dataDir);
}

function verifyKeyFile(dataDir: string, path: string | undefined): void {
  const files = new KeyFiles(dataDir, path);
  if (Object.keys(keysOnDisk(dataDir)).length > 0 && Object.keys(files.open()).length === 0)
    throw new Error(`${files.path} must also contain this node's current encryption key, on a separate line`);
}

/** Asks the running node whether the cluster can use a custom EncryptionConfiguration yet. */
async function verifyMembers(dataDir: string): Promise<void> {
  const { obstacle } = await queryManagement(
    v.object({ obstacle: v.optional(v.string()) }),
    dataDir,
    "GET",
    "encryption/obstacle",
  ).catch((error: unknown) => {
    if (error instanceof NotRunningError) return { obstacle: undefined };
    if (isUnknownRoute(error)) return { obstacle: "this node must be upgraded first" };
    throw error;
  });
  if (obstacle !== undefined) throw new Error(`encryption-provider-config cannot be used yet: ${obstacle}`);
}
