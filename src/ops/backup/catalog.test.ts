import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Readable } from "node:stream";
import { test } from "node:test";
import { createAuthorities, createSuccessor } from "#cluster/pki/authorities.ts";
import type { Authorities } from "#cluster/pki/authorities.ts";
import { writeAuthorities } from "#cluster/pki/key-state.ts";
import { writeBackup } from "#datastore/replica/backup/backup-file.ts";
import { writeReplicaIdentity } from "#datastore/replica/identity-file.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { findBackup } from "./catalog.ts";
import { backupFileName, nameBackup } from "./names.ts";

test("latest follows a cluster through restores, but never chooses an unrelated cluster's backup", async (t) => {
  const dataDir = temporaryDirectory(t);
  for (const name of ["backups", "replica"]) mkdirSync(join(dataDir, name));
  const become = (clusterId: string): void =>
    writeReplicaIdentity(join(dataDir, "replica"), { format: 1, clusterId, memberId: "1", peers: [] });
  let timeMs = 0;
  async function backUp(clusterId: string, authorities: Authorities): Promise<void> {
    const header = {
      trivet: "",
      node: "n1",
      timeMs,
      clusterId,
      revision: 1,
      compactRevision: 0,
      index: 1,
      term: 1,
      members: [],
      confirmed: true,
      settings: {},
    };
    const file = backupFileName(nameBackup("manual", (timeMs += 1000), clusterId));
    await writeFile(join(dataDir, "backups", file), writeBackup(header, { authorities }, Readable.from([])));
  }
  const latest = async () => (await findBackup("latest", { dataDir })).cluster;
  const first = await createAuthorities();
  const second = await createSuccessor(first, 0);
  writeAuthorities(dataDir, second);

  await backUp("11111111", second);
  await backUp("22222222", first);
  become("1111111100000000");
  assert.equal(await latest(), "11111111");
  become("3333333300000000");
  assert.equal(await latest(), "22222222");
  writeFileSync(join(dataDir, "replica/replica.json"), "corrupt");
  assert.equal(await latest(), "22222222");
  await backUp("44444444", await createAuthorities());
  await assert.rejects(latest(), /matches backups of 3 clusters/);
});
