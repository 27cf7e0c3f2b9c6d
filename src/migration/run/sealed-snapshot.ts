/**
 * Stores the source's objects between stopping the source and writing them to Trivet. The key is derived from an
 * administrator's credential that is already on this machine, so it survives a reboot and gives nobody new access.
 */
import { readFile } from "node:fs/promises";
import { parseJson } from "#lib/base/validate.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { readAuthorities } from "#cluster/pki/key-state.ts";
import { clusterSnapshotSchema } from "#migration/objects/read-cluster.ts";
import { installationOf } from "#migration/hosts/distributions.ts";
import { readSourceKubeconfig } from "#migration/objects/source-kubeconfig.ts";
import type { ClusterSnapshot } from "#migration/plan/snapshot.ts";
import { seal, unseal } from "#ops/backup/seal.ts";
import { MigrationError } from "./migration.ts";
import type { Migration } from "./migration.ts";
import { migrationPaths } from "./state.ts";

export async function saveSnapshot(migration: Migration, snapshot: ClusterSnapshot): Promise<void> {
  const sealed = seal(await sealingKeyOf(migration), migration.state.id, snapshot);
  await writeFileAtomic(migrationPaths(migration.dataDir).snapshot, sealed);
}

export async function loadSnapshot(migration: Migration): Promise<ClusterSnapshot> {
  const path = migrationPaths(migration.dataDir).snapshot;
  const json = unseal(await sealingKeyOf(migration), migration.state.id, await readFile(path, "utf8"));
  if (json === undefined)
    throw new MigrationError(
      `failed to decrypt ${path}: the file is corrupt or the credentials have changed, so the migration must be aborted`,
    );
  return parseJson(clusterSnapshotSchema, json, path);
}

export async function sealingKeyOf({ dataDir, state }: Migration): Promise<string> {
  if (!state.isSameMachine) return readAuthorities(dataDir).cluster.key;
  const path = installationOf(state.distribution)!.kubeconfig;
  const { tls, headers } = await readSourceKubeconfig({ path }).credentials();
  const key = typeof tls.key === "string" ? tls.key : headers["authorization"];
  if (!key) throw new MigrationError(`${path} has neither a client key nor a token`);
  return key;
}
