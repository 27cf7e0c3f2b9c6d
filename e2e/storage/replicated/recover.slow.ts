/** Tests `trivet recover` with a replicated volume, in three guests without a witness. It replaces the datastore. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import { postgresPrograms } from "../../../scripts/test-programs/clients.ts";
import { GuestCluster } from "../../guests/cluster.ts";
import { heal, partition } from "../../guests/network.ts";
import { skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { Scenario } from "./scenario.ts";
import { enableReplication } from "./volume.ts";

const skip = skipUnlessRoot || (!postgresPrograms.isInstalled && needs.condaForge);

test("recover does not promote the survivor's stale copy", { skip }, async () => {
  const cluster = new GuestCluster();
  await cluster.use(async () => {
    await enableReplication(cluster);
    await new Scenario(cluster).run(recoverOnStaleSurvivor);
  });
});

async function recoverOnStaleSurvivor(app: Scenario): Promise<void> {
  await app.start();
  const { primary, secondary: survivor, third } = await app.healthy();
  await waitFor("three voters", async () =>
    (await survivor.run("trivet status")).stdout.includes("high availability: enabled"),
  );
  // The survivor keeps running, so neither its kernel nor its datastore learns that its copy is stale.
  await partition(survivor.name);
  try {
    await app.waitForStatus(({ current }) => current.length === 1);
    await app.write("second");
    await Promise.all([primary.cutPower(), third.cutPower()]);
  } finally {
    await heal();
  }

  await waitFor("the loss of quorum", () => survivor.must("trivet recover --dry-run"));
  const output = await survivor.must("trivet recover --yes");
  assert.match(output, new RegExp(`wait until their nodes have confirmed.*${app.namespace}/data`, "s"));
  const status = await app.waitForStatus(
    (each) => each.phase === "Verifying" && reportOf(each, survivor.name)?.lastKnown !== undefined,
  );
  assert.deepEqual(status.current, [primary.name, survivor.name]);
  await assert.rejects(survivor.must(`trivet remove-node ${primary.name} --force`), /last current copy/);
  assert.doesNotMatch(await survivor.must("cat /proc/mounts"), new RegExp(await app.volumeId()));

  await primary.powerOn();
  await app.healthy();
  // The pod is listed as ready before its container has started again.
  assert.equal(await waitFor("the application", () => app.read()), "second");
}
