/** Upgrades three guests while PostgreSQL writes to a replicated volume. Afterwards, they no longer run the checkout. */
import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { postgresPrograms } from "../../../scripts/test-programs/clients.ts";
import { GuestCluster } from "../../guests/cluster.ts";
import { Database, databaseName } from "../../guests/database.ts";
import { Ledger } from "../../guests/ledger.ts";
import { skipUnlessRoot } from "../../harness/harness.ts";
import { nextVersion, packNextRelease } from "../../ops/upgrade/releases.ts";
import { enableReplication, ObservedVolume } from "./volume.ts";

const skip = skipUnlessRoot || (!postgresPrograms.isInstalled && needs.condaForge);
const cluster = new GuestCluster();

test("PostgreSQL keeps running during an upgrade, and fails over afterwards", { skip }, () =>
  cluster.use(async () => {
    await enableReplication(cluster);
    const database = new Database(cluster);
    await database.create({ storageClass: "replicated", size: "256Mi" });
    const volume = await ObservedVolume.of(cluster, databaseName);
    using ledger = await Ledger.start(database, cluster.guests);
    const startTime = () => database.query("SELECT pg_postmaster_start_time()");
    const startedAt = await startTime();

    await upgradeToNextRelease();
    assert.equal(await startTime(), startedAt);

    const { primary } = await volume.waitUntilHealthy();
    await primary.cutPower();
    await ledger.waitForWrite();
    await ledger.verify();
    await primary.powerOn();
    await volume.waitUntilHealthy();
    for (const guest of cluster.guests) assert.ok((await guest.must("trivet version")).includes(nextVersion));
    await database.remove();
  }),
);

async function upgradeToNextRelease(): Promise<void> {
  using directory = mkdtempDisposableSync("/var/tmp/trivet-release-");
  await cluster.guest("n1").must("cat >next.tgz; trivet upgrade ./next.tgz --cluster", {
    input: readFileSync(await packNextRelease(directory.path)),
    timeoutMs: 900_000,
  });
}
