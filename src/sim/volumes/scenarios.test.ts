/** Tests how undo, restore and adoption affect volumes and snapshots, with the real controllers running. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { readVolumeProblems } from "#storage/local/problems.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import {
  configMaps,
  deployments,
  namespaces,
  persistentVolumeClaims as claims,
  persistentVolumes,
  statefulSets,
} from "#kube/kinds/resources.ts";
import { adoptOrphan, removeOrphan } from "#storage/local/orphans.ts";
import { snapshotContents, snapshots } from "#storage/local/plan/snapshot-api.ts";
import { VolumeCluster } from "./cluster.test-support.ts";
import { claim, deployment, namespace, snapshot, statefulSet } from "./manifests.test-support.ts";

const retain = { spec: { persistentVolumeReclaimPolicy: "Retain" } };

async function start(t: TestContext) {
  const cluster = await new VolumeCluster(1).start();
  t.after(() => cluster[Symbol.asyncDispose]());
  const { client } = cluster;
  const create = (resource: Resource, object: KubeObject) =>
    client.create(resource, object).finally(() => cluster.settle());
  await create(namespaces, { metadata: { name: namespace } });
  return {
    cluster,
    client,
    create,
    patchAll: async (resource: Resource, patch: object) => {
      for (const { metadata } of await cluster.list(resource))
        await client.patch(resource, metadata.namespace, metadata.name!, "merge", patch);
      await cluster.settle();
    },
    deleteAll: (resource: Resource) =>
      client
        .deleteCollection(resource, resource.namespaced ? { namespace } : {})
        .then(() => cluster.settle()),
    ids: async () => (await cluster.store.list()).map(({ id }) => id),
    problems: async () => (await readVolumeProblems(client, client)).map(({ title }) => title),
  };
}

test("a rollback keeps the policy Retain, and binds the PVC to its data again", async (t) => {
  const { cluster, create, patchAll, deleteAll, ids } = await start(t);
  await create(claims, claim("data"));
  await create(snapshots, snapshot("monday", "data"));
  const [to, before] = [String(await cluster.revision()), await ids()];
  await patchAll(persistentVolumes, retain);
  await patchAll(snapshotContents, { spec: { deletionPolicy: "Retain" } });
  await deleteAll(claims);
  assert.match(await cluster.undo("rollback pv"), /ReclaimPolicy stays Retain/);
  assert.match(await cluster.undo("rollback all", { to }), /deletionPolicy stays Retain/);
  const [{ spec, status } = assert.fail()] = await cluster.list(claims);
  assert.deepEqual([spec.volumeName, status.phase, await ids()], [before[0], "Bound", before]);
});

test("pruning spares snapshots and the owners of PVCs", async (t) => {
  const { cluster, create, ids } = await start(t);
  const to = String(await cluster.revision());
  await create(claims, claim("data", await create(configMaps, { metadata: { namespace, name: "owner" } })));
  await create(snapshots, snapshot("monday", "data"));
  await create(statefulSets, statefulSet("db"));
  await create(deployments, deployment("web"));
  assert.equal((await cluster.undo("rollback all", { to, prune: true })).match(/not deleted: /g)?.length, 3);
  assert.equal((await ids()).length, 4);
});

test("undoing a scale-up keeps the PVCs of a StatefulSet and retains ephemeral volumes", async (t) => {
  const { cluster, create, patchAll, ids } = await start(t);
  await create(statefulSets, statefulSet("db"));
  await create(deployments, deployment("web"));
  for (const resource of [statefulSets, deployments]) await patchAll(resource, { spec: { replicas: 2 } });
  assert.match(await cluster.undo("rollback sts db"), /^replicas stays 2[^\n]*$/);
  assert.match(await cluster.undo("rollback deploy web"), /is set to Retain/);
  assert.deepEqual([(await cluster.list(claims)).length, (await ids()).length], [3, 4]);
});

test("a forced replacement of a StatefulSet keeps its data", async (t) => {
  const { cluster, create, deleteAll, ids } = await start(t);
  const set = statefulSet("db");
  await create(statefulSets, set);
  const to = String(await cluster.revision());
  await deleteAll(statefulSets);
  await create(statefulSets, {
    ...set,
    spec: { ...(set["spec"] as object), serviceName: "db", replicas: 2 },
  });
  const before = await ids();
  assert.match(
    await cluster.undo("rollback sts db", { to, force: true }),
    /deleted and recreated\nreplicas stays 2/,
  );
  assert.deepEqual([(await cluster.list(claims)).length, await ids()], [2, before]);
});

test("a restore does not resume a deletion, but later deletions work", async (t) => {
  const { cluster, create, deleteAll, ids } = await start(t);
  await create(claims, claim("data"));
  await create(snapshots, snapshot("monday", "data"));
  const before = await ids();
  await create(claims, claim("other"));
  await cluster.setReady(false);
  await cluster.client.delete(claims, namespace, "data");
  await deleteAll(snapshots);
  await cluster.restore(await cluster.backup(), false);
  await cluster.settle();
  await deleteAll(claims);
  assert.deepEqual(await ids(), before);
});

test("a volume that was retained after the backup stays retained on a new machine", async (t) => {
  const { cluster, create, patchAll, deleteAll, ids } = await start(t);
  await create(claims, claim("data"));
  const [backup, before] = [await cluster.backup(), await ids()];
  await patchAll(persistentVolumes, retain);
  await cluster.restore(backup, true);
  await deleteAll(claims);
  assert.deepEqual(await ids(), before);
});

test("data that is newer than a restored backup is reported, and can be adopted or removed", async (t) => {
  const { cluster, client, create, deleteAll, ids, problems } = await start(t);
  await create(claims, claim("data"));
  const backup = await cluster.backup();
  await deleteAll(claims);
  await create(claims, claim("data"));
  await create(snapshots, snapshot("monday", "data"));
  await cluster.restore(backup, false);
  await cluster.settle();
  assert.deepEqual(await problems(), [
    "has a volume without an object",
    "has a snapshot without an object",
    "has no data",
  ]);
  const [volume = "", copy = ""] = await ids();
  await assert.rejects(adoptOrphan(client, volume), /shop\/data already exists/);
  for (const resource of [claims, persistentVolumes]) await deleteAll(resource);
  for (const id of [volume, copy]) await adoptOrphan(client, id);
  await cluster.settle();
  assert.deepEqual(await problems(), []);
  assert.equal((await cluster.list(claims))[0]?.status.phase, "Bound");
  assert.equal((await cluster.list(snapshots))[0]?.status?.readyToUse, true);
  await assert.rejects(removeOrphan(client, volume), /is not orphaned/);
  for (const resource of [claims, persistentVolumes]) await deleteAll(resource);
  await removeOrphan(client, `a/${volume}`);
  assert.deepEqual(await ids(), [copy]);
});

test("the volumes and snapshots of a renamed node are adopted by their existing objects", async (t) => {
  const { cluster, client, create, ids, problems } = await start(t);
  await create(claims, claim("data"));
  await create(snapshots, snapshot("monday", "data"));
  await cluster.rejoin("b");
  assert.deepEqual(await problems(), ["names the wrong node", "names the wrong node"]);
  for (const id of await ids()) {
    await assert.rejects(removeOrphan(client, id), /adopt it/);
    await adoptOrphan(client, id);
  }
  await cluster.settle();
  assert.deepEqual(await problems(), []);
  assert.equal((await cluster.list(claims))[0]?.status.phase, "Bound");
  assert.equal((await cluster.list(snapshots))[0]?.status?.readyToUse, true);
});
