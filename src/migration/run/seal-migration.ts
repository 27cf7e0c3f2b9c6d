/** Seals the source's objects again if they were sealed with the CA key, which a key rotation deletes. */
import { readTrust } from "#cluster/pki/key-state.ts";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";
import { seal, unseal } from "#ops/backup/seal.ts";
import { parseExactJson } from "#lib/base/exact-json.ts";
import { migrationPaths, readState } from "./state.ts";

export async function resealSnapshot(dataDir: string): Promise<void> {
  const path = migrationPaths(dataDir).snapshot;
  const sealed = readIfExists(path);
  const id = sealed && readState(dataDir)?.id;
  if (!sealed || !id) return;
  const { sealingKeys, settled } = readTrust(dataDir);
  const json = unseal(settled.cluster.key, id, sealed);
  if (json !== undefined)
    await writeFileAtomic(path, seal(sealingKeys[0]!, id, parseExactJson(json.toString())));
}
