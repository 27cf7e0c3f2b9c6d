/**
 * Stores the source's objects between stopping the source and writing them to Trivet. The key is derived from an
 * administrator's credential that is already on this machine, so it survives a reboot and gives nobody new access.
 */
import { readFile } from "node:fs/promises";
import { parseObjectsJson } from "#lib/base/validate.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { readTrust } from "#cluster/pki/key-state.ts";
import { clusterSnapshotSchema } from "#migration/objects/read-cluster.ts";
import { installationOf } from "#migration/hosts/distributions.ts";
import { readSourceKubeconfig } from "#migration/objects/source-kubeconfig.ts";
import type { ClusterSnapshot } from "#migration/plan/snapshot.ts";
import { seal, unseal } from "#ops/backup/seal.ts";
import { MigrationError } from "./migration.ts";
import type { Migration } from "./migration.ts";
import { migrationPaths } from "./state.ts";

export async function saveSnapshot(migration: Migration, snapshot: ClusterSnapshot): Promise<void> {
  const [key] = await sealingKeysOf(migration);
  const sealed = seal(key!, migration.state.id, snapshot);
  await writeFileAtomic(migrationPaths(migration.dataDir).snapshot, sealed);
}

export async function loadSnapshot(migration: Migration): Promise<ClusterSnapshot> {
  const path = migrationPaths(migration.dataDir).snapshot;
  const sealed = await readFile(path, "utf8");
  const json = (await sealingKeysOf(migration))
    .map((key) => unseal(key, migration.state.id, sealed))
    .find(Boolean);
  if (json === undefined)
    throw new MigrationError(
      `failed to decrypt ${path}: the file is corrupt or the credentials have changed, so the migration must be aborted`,
    );
  return parseObjectsJson(clusterSnapshotSchema, json, path);
}

/** The first key seals, and each may open. */
export async function sealingKeysOf({ dataDir, state }: Migration): Promise<string[]> {
  if (!state.isSameMachine) return readTrust(dataDir).sealingKeys;
  const path = installationOf(state.distribution)!.kubeconfig;
  const { tls, headers } = await readSourceKubeconfig({ path }).credentials();
  const key = typeof tls.key === "string" ? tls.key : headers["authorization"];
  if (!key) throw new MigrationError(`${path} has neither a client key nor a token`);
  return [key];
}
