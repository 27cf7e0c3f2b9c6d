import assert from "node:assert/strict";
import { test } from "node:test";
import { createAuthorities, createSuccessor } from "#cluster/pki/authorities.ts";
import { writeAuthorities } from "#cluster/pki/key-state.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import type { ClusterSnapshot } from "#migration/plan/snapshot.ts";
import { seal } from "#ops/backup/seal.ts";
import type { Migration } from "./migration.ts";
import { loadSnapshot, saveSnapshot } from "./sealed-snapshot.ts";
import { resealSnapshot } from "./seal-migration.ts";
import { migrationPaths, saveState } from "./state.ts";
import type { MigrationState } from "./state.ts";

test("a migration resumes after a key rotation, even if the CA key sealed its objects", async (t) => {
  const dataDir = temporaryDirectory(t);
  const state: MigrationState = {
    id: "1",
    phase: "write",
    kubeconfig: "",
    sourceId: "source",
    distribution: "k3s",
    isSameMachine: false,
    options: { node: {}, volumeParameter: {} },
    volumes: [],
    images: [],
    serving: [],
  };
  const migration = { dataDir, state } as Migration;
  const snapshot: ClusterSnapshot = { id: "source", version: "v1.36.0", enforcesRbac: true, objects: [] };
  const first = await createAuthorities();
  writeAuthorities(dataDir, first);
  await writeFileAtomic(migrationPaths(dataDir).snapshot, seal(first.cluster.key, "1", snapshot));
  saveState(migration);
  await resealSnapshot(dataDir);
  await saveSnapshot(migration, await loadSnapshot(migration));
  writeAuthorities(dataDir, await createSuccessor(first, 0));
  assert.deepEqual(await loadSnapshot(migration), snapshot);
});
