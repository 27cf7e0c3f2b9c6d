/** Tests the commands and guards of replicated volumes against the real API server and controllers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { describeReplication, isReplicated, reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import { listReplicatedVolumesOn } from "#kube/client/replicated-volumes.ts";
import { replicatedVolume } from "#kube/kinds/storage/replicated-volume.test-support.ts";
import {
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  storageClasses,
} from "#kube/kinds/resources.ts";
import { takeInventory } from "#storage/local/inventory.ts";
import { adoptOrphan, removeOrphan } from "#storage/local/orphans.ts";
import { readVolumeProblems } from "#storage/local/problems.ts";
import { usesReplication } from "#network/storage-ports/guard.ts";
import { ReplicationTestCluster } from "../cluster.test-support.ts";
import { replicatedVolumes } from "../plan/resources.ts";
import { readClaimedVolume, waitUntilHealthy } from "./claims.ts";
import { requestMove } from "./move.ts";
import { promoteStaleCopy } from "./promote.ts";
import { checkConversion, convertToFirstCopy } from "./replicate.ts";
import { removeCopies } from "./end-replication.ts";
import { findLastReplicas } from "./last-copies.ts";

const progress = { timeoutMs: 60_000, report() {} };

/** The PVC "data" has a pod on n1. A replicated volume has its second copy on n2. */
async function setUp(t: TestContext, storageClass = "replicated") {
  const cluster = await ReplicationTestCluster.of(t, 2);
  const client = cluster.clientWithNodes;
  const id = await cluster.provision("data", "n1", storageClass);
  await cluster.waitFor(pods, "data", ({ spec }) => spec.nodeName);
  const volume = await readClaimedVolume(client, { namespace: "default", name: "data" });
  async function outdateSecondary(): Promise<void> {
    await cluster.setPower("n2", false);
    await cluster.waitForState(id, /^Degraded n1:/);
    await cluster.waitFor(
      replicatedVolumes,
      id,
      ({ status }) => status?.degradedSince && reportOf(status, "n1")?.epoch === status.epoch,
    );
  }
  async function orphan(): Promise<void> {
    await cluster.patch(persistentVolumes, id, { spec: { persistentVolumeReclaimPolicy: "Retain" } });
    if (await cluster.find(pods, "data")) await cluster.delete(pods, "data");
    await cluster.delete(persistentVolumeClaims, "data");
    await cluster.delete(persistentVolumes, id);
    await cluster.waitUntilDeleted(persistentVolumes, id);
  }
  const inventory = async () =>
    (await takeInventory(client)).entries.map(({ node, state, copy }) => `${node} ${state} ${copy}`).sort();
  return { cluster, client, id, volume, outdateSecondary, orphan, inventory };
}

test("move checks the node and the pods, and rebuilds the copy elsewhere", async (t) => {
  const { cluster, client, volume } = await setUp(t);
  await assert.rejects(requestMove(client, volume, "n3"), /no copy on node "n3", only on n1 and n2/);
  await assert.rejects(requestMove(client, volume, "n1"), /in use on node "n1" by default\/data/);
  await assert.rejects(requestMove(client, volume, "n2"), /no other node/);
  await cluster.addNode("n3");
  await requestMove(client, volume, "n2");
  assert.deepEqual(await waitUntilHealthy(client, volume, progress), ["n1", "n3"]);
});

test("promote needs the current copy to be unavailable before and after the confirmation", async (t) => {
  const { cluster, client, id, volume, outdateSecondary } = await setUp(t);
  const promote = promoteStaleCopy.bind(undefined, client, volume, undefined);
  await assert.rejects(
    promote(() => assert.fail()),
    /current copy on node "n1" is available/,
  );
  await outdateSecondary();
  await cluster.setPower("n1", false);
  await assert.rejects(
    promote(() => assert.fail()),
    /no ready node has a usable copy/,
  );
  cluster.node("n2").report = { state: "Idle" };
  await cluster.setPower("n2", true);
  await cluster.waitFor(replicatedVolumes, id, ({ status }) => status?.copies[1]?.state === "Idle");
  await assert.rejects(
    promote(() => cluster.setPower("n1", true)),
    /is available/,
  );
  await cluster.setPower("n1", false);
  await promote(async ({ consequences }) =>
    assert.match(consequences.join(), /since about 2.*write cache.*inconsistent.*n1 must be powered off/),
  );
  const status = await cluster.waitForState(id, /^\w+ n2:/);
  assert.equal(status.forcedEpoch, status.epoch);
});

test("after a restore, a silent node counts as the last copy, and promote can give it up", async (t) => {
  const { cluster, client, id, volume } = await setUp(t);
  cluster.node("n2").isUp = false;
  cluster.datastoreId = "restored";
  await cluster.waitForState(id, /^Verifying n1,n2: .*, and node "n2" must/);
  assert.equal((await findLastReplicas(client, "n2")).length, 1);
  await assert.rejects(
    promoteStaleCopy(client, volume, "n1", () => assert.fail()),
    /has yet to report/,
  );
  await cluster.setPower("n2", false);
  assert.equal(await promoteStaleCopy(client, volume, undefined, async () => {}), "n1");
  await cluster.waitForState(id, /^Degraded n1:/);
});

test("replicate checks first, reverts a failure, and restarts the pods", async (t) => {
  const { cluster, client, id, volume } = await setUp(t, "local");
  await assert.rejects(checkConversion(client, volume), /no controller would recreate it/);
  await cluster.delete(pods, "data");
  cluster.node("n2").errors.set("room", "no DRBD");
  await assert.rejects(checkConversion(client, volume), /no other node can store a copy: node "n2": no DRBD/);
  cluster.node("n2").errors.clear();

  cluster.node("n1").errors.set("replicate", "disk error");
  await assert.rejects(
    convertToFirstCopy(client, volume, { ...progress, timeoutMs: 5000 }),
    /disk error. It remains a local volume/,
  );
  await cluster.waitUntilQuiet(id);
  assert.equal(isReplicated(await cluster.find(persistentVolumes, id)), false);
  assert.equal(await cluster.find(replicatedVolumes, id), undefined);
  cluster.node("n1").errors.clear();

  const { uid } = (await cluster.waitFor(nodes, "n1")).metadata;
  const ownerReferences = [{ apiVersion: "v1", kind: "Node", name: "n1", uid, controller: true }];
  await cluster.createPod("data", { nodeName: "n1", terminationGracePeriodSeconds: 0 });
  await cluster.patch(pods, "data", { metadata: { ownerReferences } });
  assert.deepEqual(await checkConversion(client, volume), ["default/data"]);
  await convertToFirstCopy(client, volume, progress);
  assert.equal(await cluster.find(pods, "data"), undefined);
  assert.deepEqual(await waitUntilHealthy(client, volume, progress), ["n1", "n2"]);
  assert.equal(await checkConversion(client, volume), undefined);
});

test("a volume without a PV is one orphan, which can be adopted or removed with its copies", async (t) => {
  const { cluster, client, id, orphan, inventory } = await setUp(t);
  assert.deepEqual(await inventory(), ["n1 ok primary", "n2 ok secondary"]);
  assert.deepEqual(await readVolumeProblems(client, client), []);
  await orphan();
  assert.deepEqual(await inventory(), ["n1 orphaned primary", "n2 ok secondary"]);
  await assert.rejects(removeOrphan(client, `n2/${id}`, removeCopies), /it is a copy of n1/);
  await adoptOrphan(client, id, "default/data");
  await cluster.waitUntilBound("data");
  assert.ok(isReplicated(await cluster.find(persistentVolumes, id)));
  await orphan();
  await removeOrphan(client, id, removeCopies);
  assert.deepEqual(cluster.nodesWithData(id), []);
  assert.equal(await cluster.find(replicatedVolumes, id), undefined);
});

test("adopting a stale copy does not promote it", async (t) => {
  const { cluster, client, id, outdateSecondary, orphan, inventory } = await setUp(t);
  await outdateSecondary();
  await orphan();
  await cluster.setPower("n1", false);
  await cluster.setPower("n2", true);
  await adoptOrphan(client, `n2/${id}`, "default/data");
  await cluster.waitUntilBound("data");
  await cluster.waitForState(id, /^Unavailable n1:/);
  assert.deepEqual(await inventory(), ["n1 unknown undefined", "n2 ok stale"]);
});

test("a leftover copy is removed alone, and cannot be adopted", async (t) => {
  const { cluster, client, id } = await setUp(t);
  await cluster.addNode("n3");
  cluster.node("n3").volumes.set(id, { isCopy: true });
  await assert.rejects(adoptOrphan(client, `n3/${id}`), /stale copy/);
  await removeOrphan(client, `n3/${id}`, removeCopies);
  assert.deepEqual(cluster.nodesWithData(id), ["n1", "n2"]);
});

test("a worker's credentials list the volumes that its upgrade waits for", async (t) => {
  const { cluster, id } = await setUp(t);
  const idsOn = async (node: string) =>
    (await listReplicatedVolumesOn(cluster.clientOfNode(node), node)).map(({ metadata }) => metadata.name);
  assert.deepEqual([await idsOn("n2"), await idsOn("n3")], [[id], []]);
});

test("the node with the last current copy can be neither drained nor removed", async (t) => {
  const { cluster, client, id, outdateSecondary } = await setUp(t);
  const eviction = {
    apiVersion: "policy/v1",
    kind: "Eviction",
    metadata: { name: "data" },
    deleteOptions: { dryRun: ["All"] },
  };
  const evict = () => client.post(pods, "default", "data", "eviction", eviction);
  await client.patch(
    pods,
    "default",
    "data",
    "merge",
    { status: { phase: "Running" } },
    { subresource: "status" },
  );
  await outdateSecondary();
  await evict();
  await cluster.patch(nodes, "n1", { spec: { unschedulable: true } });
  await assert.rejects(evict(), {
    code: 429,
    message: /last current copy of PVC default\/data .*"n2" is not ready/,
  });
  assert.match((await findLastReplicas(client, "n1")).join(), /PVC default\/data/);
  assert.deepEqual(await findLastReplicas(client, "n2"), []);
  await cluster.setPower("n2", true);
  await cluster.waitForState(id, /^Healthy n1,n2/);
  await evict();
  assert.deepEqual(await findLastReplicas(client, "n1"), []);
  await outdateSecondary();
  await cluster.delete(nodes, "n2");
  await evict();
});

test("replicate and move refuse a node that the leader would not choose", async (t) => {
  const cluster = await ReplicationTestCluster.of(t, 3, (each) => {
    each.node("n1").failureDomain = each.node("n2").failureDomain = "a";
    each.node("n3").failureDomain = "b";
  });
  const client = cluster.clientWithNodes;
  await cluster.provision("mirrored");
  await cluster.provision("plain", "n1", "local");
  await cluster.delete(pods, "plain");
  await cluster.patch(nodes, "n3", { spec: { unschedulable: true } });
  const read = (name: string) => readClaimedVolume(client, { namespace: "default", name });
  const reason = /"n2" is in the same failure domain/;
  await assert.rejects(checkConversion(client, await read("plain")), reason);
  await assert.rejects(requestMove(client, await read("mirrored"), "n3"), reason);
});

test("replicate refuses a block volume for many nodes, as provisioning does", async (t) => {
  const { cluster, client, volume } = await setUp(t, "local");
  await cluster.delete(pods, "data");
  Object.assign(volume.persistentVolume.spec, { volumeMode: "Block", accessModes: ["ReadWriteMany"] });
  await assert.rejects(checkConversion(client, volume), /only one node at a time/);
});

test("move refuses a volume that would follow another one back", async (t) => {
  const { cluster, client, volume } = await setUp(t);
  const id = await cluster.provision("logs");
  const volumes = ["data", "logs"].map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
  await cluster.createPod("both", { volumes });
  await cluster.addNode("n3");
  const logs = await readClaimedVolume(client, { namespace: "default", name: "logs" });
  await assert.rejects(requestMove(client, logs, "n2"), /follows PVC default\/data/);
  await requestMove(client, volume, "n2");
  await cluster.waitForState(id, /^Healthy n1,n3/);
});

test("the ports of an orphan's copies stay protected after the add-on is disabled", async (t) => {
  const { cluster, client, id, orphan } = await setUp(t);
  await orphan();
  await cluster.setReplication(false);
  await cluster.waitUntilDeleted(storageClasses, "replicated");
  await cluster.waitUntilQuiet(id);
  assert.ok(usesReplication(await cluster.find(nodes, "n1")));
  await removeOrphan(client, id, removeCopies);
  await cluster.waitFor(nodes, "n1", (node) => !usesReplication(node));
});

test("a volume that has just lost a copy is not described as Healthy", () => {
  assert.equal(describeReplication(replicatedVolume("db", { current: ["n1"] })), "PVC default/db (Degraded)");
});
