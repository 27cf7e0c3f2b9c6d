/**
 * Tests the features and commands of replicated volumes in three guests without a witness. Each test runs alone with
 * --test-name-pattern. The last ones cut power and replace the datastore.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { postgresPrograms } from "../../../scripts/test-programs/clients.ts";
import { GuestCluster } from "../../guests/cluster.ts";
import type { Guest } from "../../guests/guest.ts";
import { heal, partition } from "../../guests/network.ts";
import { skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { Scenario } from "./scenario.ts";
import { enableReplication } from "./volume.ts";

const skip = skipUnlessRoot || (!postgresPrograms.isInstalled && needs.condaForge);
const cluster = new GuestCluster();
const trivet = (args: string): Promise<string> => cluster.running[0]!.must(`trivet ${args}`);

describe("replicated volumes", { skip }, () => {
  const finished = Promise.withResolvers<void>();
  let session: Promise<void> | undefined;
  before(async () => {
    await new Promise<void>((resolve, reject) => {
      session = cluster.use(() => {
        resolve();
        return finished.promise;
      });
      session.catch(reject);
    });
    await enableReplication(cluster);
  });
  after(async () => {
    finished.resolve();
    await session;
  });
  describe("workloads", workloadTests);
  describe("commands", commandTests);
  describe("faults", faultTests);
});

function workloadTests(): void {
  scenario("expansion grows both copies", async (app) => {
    await app.start();
    await app.claim("data", { resources: { requests: { storage: "64Mi" } } });
    await waitFor(
      "the expansion",
      async () => (await app.readClaim()).status.capacity?.["storage"] === "64Mi",
    );
    const checksum = await app.shell("yes | head -c 50000000 >/data/large; sync; md5sum /data/large");
    await app.switchOver();
    assert.equal(await app.shell("md5sum /data/large"), checksum);
  });

  scenario("a snapshot and a clone become replicated volumes", async (app) => {
    const [apiGroup, kind] = ["snapshot.storage.k8s.io", "VolumeSnapshot"];
    await app.start();
    await app.apply(`${apiGroup}/v1`, kind, "early", { source: { persistentVolumeClaimName: "data" } });
    await waitFor(
      "the snapshot",
      async () => (await app.kubectl("get volumesnapshot early -o jsonpath={.status.readyToUse}")) === "true",
    );
    await app.write("second");
    await app.stop();
    await app.claim("restored", { dataSource: { apiGroup, kind, name: "early" } });
    await app.claim("clone", { dataSource: { kind: "PersistentVolumeClaim", name: "data" } });
    await app.deploy(["clone", "restored"]);
    await app.pod();
    await app.switchOver("clone");
    assert.deepEqual([await app.read("restored"), await app.read("clone")], ["first", "second"]);
  });

  scenario("block mode", async (app) => {
    await app.claim("data", { volumeMode: "Block" });
    await app.deploy(["data"], { isBlock: true });
    await app.shell("echo first | dd of=/dev/data conv=fsync");
    await app.switchOver();
    assert.equal(await app.shell("head -c 5 /dev/data"), "first");
  });

  scenario("a drain moves a pod with two volumes", async (app) => {
    for (const name of ["data", "logs"]) await app.claim(name);
    await app.deploy(["data", "logs"]);
    for (const name of ["data", "logs"]) await app.write(name, name);
    await app.switchOver();
    for (const name of ["data", "logs"]) assert.equal(await app.read(name), name);
    assert.equal((await app.healthy("logs")).secondary.name, (await app.healthy()).secondary.name);
  });

  scenario("a rolling update completes", async (app) => {
    await app.start();
    const old = await app.pod();
    await app.kubectl("rollout restart deployment/app");
    await app.kubectl("rollout status deployment/app --timeout=120s");
    assert.notEqual((await app.pod()).metadata.uid, old.metadata.uid);
    assert.equal(await app.read(), "first");
  });
}

function commandTests(): void {
  for (const enforcement of ["image", "none"])
    scenario(`conversion of a local volume with enforcement ${enforcement}`, async (app) => {
      const name = `local-${enforcement}`;
      await cluster.apply({
        apiVersion: "storage.k8s.io/v1",
        kind: "StorageClass",
        metadata: { name },
        provisioner: "local.trivet.dev",
        volumeBindingMode: "WaitForFirstConsumer",
        parameters: { enforcement },
      });
      await app.start({ storageClassName: name });
      const command = `volumes replicate data -n ${app.namespace}`;
      await assert.rejects(trivet(command), /this restarts/);
      assert.match(await trivet(`${command} --yes`), /has current copies on n\d and n\d/);
      assert.equal(await app.read(), "first");
      await app.switchOver();
      assert.equal(await app.read(), "first");
    });

  scenario("move rebuilds a copy on the third node", async (app) => {
    await app.start();
    const { primary, secondary, third } = await app.healthy();
    const command = `volumes move data -n ${app.namespace} --wait --from`;
    await assert.rejects(trivet(`${command} ${primary.name}`), /is in use on node/);
    await trivet(`${command} ${secondary.name}`);
    const id = await app.volumeId();
    assert.match(await trivet("volumes"), new RegExp(`${third.name}/${id} .* ok: secondary copy`));
    await waitFor("the old copy to be removed", () =>
      secondary.must(`test ! -e /var/lib/trivet/storage/${id}`),
    );
    await app.switchOver();
    assert.equal(await app.read(), "first");
  });

  scenario("undelete restores the data and the second copy", async (app) => {
    await trivet("settings set volume-trash=1h");
    await app.start();
    const id = await app.volumeId();
    await app.stop();
    await app.kubectl("delete pvc data");
    await waitFor("the trash", async () => new RegExp(`${id} .* trashed`).test(await trivet("volumes")));
    await trivet(`undelete pvc data -n ${app.namespace} --yes`);
    await app.kubectl(`patch pv ${id} -p {"spec":{"persistentVolumeReclaimPolicy":"Delete"}}`);
    await app.deploy(["data"]);
    await app.pod();
    await app.switchOver();
    assert.equal(await app.read(), "first");
  });

  scenario("a volume backup is restored as a replicated volume", async (app) => {
    await app.start();
    const source = await app.backUp();
    await app.write("second");
    await app.stop();
    await trivet(
      `backups restore-volumes latest ${source} --pvc ${app.namespace}/data --as ${app.namespace}/copy`,
    );
    await app.deploy(["copy"]);
    await app.pod();
    await app.switchOver("copy");
    assert.equal(await app.read("copy"), "first");
  });
}

function faultTests(): void {
  scenario("a foreign DRBD resource is named, and the PVC is not bound with one copy", async (app) => {
    const others = cluster.guests.slice(1);
    try {
      for (const guest of others) await drbdsetup(guest, "new-resource foreign", "new-minor foreign 900 0");
      await app.claim("data");
      await app.deploy(["data"]);
      await app.waitForEvent("data", /DRBD.*foreign/);
      assert.equal((await app.readClaim()).status.phase, "Pending");
    } finally {
      for (const guest of others) await drbdsetup(guest, "down foreign");
    }
    await app.healthy();
  });

  scenario("the guards keep the last current copy", async (app) => {
    await app.start();
    const { primary, secondary, third } = await app.healthy();
    await app.outdateSecondary({ primary, secondary });
    const refusal = new RegExp(`last current copy.*PVC ${app.namespace}/data`, "s");
    await assert.rejects(
      app.kubectl(`drain ${primary.name} --pod-selector=app=app --timeout=8s`),
      /last current copy/,
    );
    await assert.rejects(third.must(`trivet remove-node ${primary.name} --force`), refusal);
    for (const command of ["leave --yes", "reset --yes"])
      await assert.rejects(primary.must(`trivet ${command}`), refusal);
    await assert.rejects(
      trivet(`volumes promote data -n ${app.namespace} --yes`),
      /current copy .* is available/,
    );
    await secondary.powerOn();
    await app.switchOver();
    assert.equal(await app.read(), "second");
  });

  scenario("forced promotion loses later writes, and overwrites the returning copy", async (app) => {
    await app.start();
    const { primary, secondary } = await app.healthy();
    // The secondary stays up: after a loss of quorum, the pod would keep its node for five minutes.
    await partition(primary.name, secondary.name);
    try {
      await app.waitForStatus(({ current }) => current.length === 1);
      await primary.must(
        `echo second >/var/lib/trivet/storage/${await app.volumeId()}/mount/data/file; sync`,
      );
      await primary.cutPower();
    } finally {
      await heal();
    }
    await app.waitForStatus(({ phase }) => phase === "Unavailable");
    const command = `trivet volumes promote data -n ${app.namespace}`;
    await waitFor("the stale copy to be offered", () =>
      assert.rejects(secondary.must(command), /writes since .* are lost.*--yes/s).then(() => true),
    );
    await secondary.must(`${command} --yes`);
    await app.pod(secondary);
    assert.equal(await app.read(), "first");
    await primary.powerOn();
    await app.switchOver();
    assert.equal(await app.read(), "first");
  });

  scenario("a datastore restored from before a takeover does not promote the stale copy", async (app) => {
    await app.start();
    const { primary: stale, secondary: newest, third } = await app.healthy();
    const backup = `/var/tmp/${app.namespace}.backup`;
    await third.must(`trivet backup ${backup}`);
    await stale.cutPower();
    await app.pod(newest);
    await app.write("second");
    await newest.cutPower();
    const output = await third.must(`trivet restore ${backup} --yes --take-over`);
    assert.match(output, new RegExp(`wait until their nodes have confirmed.*${app.namespace}/data`, "s"));
    await stale.powerOn();
    const { phase } = await app.waitForStatus(({ copies }) =>
      copies.some(({ node, lastKnown }) => node === stale.name && lastKnown),
    );
    assert.equal(phase, "Verifying");
    assert.doesNotMatch(await stale.must("cat /proc/mounts"), new RegExp(await app.volumeId()));
    await newest.powerOn();
    await app.healthy();
    // The restored pod is listed as ready before its container has started again.
    assert.equal(await waitFor("the application", () => app.read()), "second");
  });
}

function scenario(name: string, work: (app: Scenario) => Promise<void>): void {
  test(name, () => new Scenario(cluster).run(work));
}

/** Uses the program that the node has unpacked. */
async function drbdsetup(guest: Guest, ...commands: string[]): Promise<void> {
  const find = "program=$(find /var/lib/trivet/replication -name drbdsetup-84 -print -quit)";
  await guest.must([find, ...commands.map((each) => `"$program" ${each}`)].join("\n"));
}
