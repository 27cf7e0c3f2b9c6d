/** Tests how undo, restore and adoption get volumes back from the trash, with the real controllers running. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { takeInventory } from "#storage/local/inventory.ts";
import { adoptOrphan } from "#storage/local/orphans.ts";

import { reclaimFinalizer } from "#storage/local/plan/objects.ts";
import { readVolumeProblems } from "#storage/local/problems.ts";
import { findTrashed, purgeVolume } from "#storage/local/trash.ts";
import { primaryAnnotation } from "#kube/kinds/storage/replicated-volume.ts";
import {
  deployments,
  namespaces,
  persistentVolumeClaims as claims,
  persistentVolumes,
  pods,
  statefulSets,
} from "#kube/kinds/resources.ts";
import { VolumeCluster } from "./cluster.test-support.ts";
import { claim, deployment, namespace, statefulSet } from "./manifests.test-support.ts";

/** Starts a cluster with an object that has one volume, `id`. */
async function start(t: TestContext, resource: Resource = claims, object: KubeObject = claim("data")) {
  const cluster = await new VolumeCluster(1).start();
  t.after(() => cluster[Symbol.asyncDispose]());
  const { client } = cluster;
  await client.create(namespaces, { metadata: { name: namespace } });
  await cluster.enableTrash();
  await client.create(resource, object);
  await cluster.settle();
  const { id } = (await cluster.store.list())[0]!;
  const states = async () => (await takeInventory(client)).entries.map(({ state }) => state).sort();
  const bindings = async () =>
    (await cluster.list(claims)).map(
      ({ spec, status }) => `${status.phase} to the ${spec.volumeName === id ? "old" : "new"} volume`,
    );
  async function remove(each: Resource, name: string): Promise<void> {
    await client.delete(each, each.namespaced ? namespace : undefined, name);
    await cluster.settle();
  }
  async function assertRestored(): Promise<void> {
    await cluster.settle();
    await cluster.expireTrash();
    assert.deepEqual([await bindings(), await states()], [["Bound to the old volume"], ["ok"]]);
  }
  return { cluster, client, id, states, bindings, remove, assertRestored };
}

for (const command of ["undelete pvc data", "undelete all", "rollback pvc data", "rollback all"])
  test(`"${command}" restores a PVC with its data`, async (t) => {
    const { cluster, client, states, remove, assertRestored } = await start(t);
    const to = String(await cluster.revision());
    await remove(claims, "data");
    assert.deepEqual([await cluster.list(persistentVolumes), await states()], [[], ["trashed"]]);
    assert.deepEqual(await readVolumeProblems(client, client), []);
    const notes = await cluster.undo(command, command === "rollback all" ? { to } : {});
    assert.match(notes, /its data is still on node a, in the trash for another 23h/);
    assert.doesNotMatch(notes, /cannot be restored/);
    await assertRestored();
    assert.ok((await cluster.list(persistentVolumes))[0]?.metadata.finalizers?.includes(reclaimFinalizer));
  });

for (const [resource, name] of [
  [namespaces, namespace],
  [statefulSets, "db"],
] as const)
  test(`an undeleted ${resource.kind} gets its data back`, async (t) => {
    const { cluster, states, remove, assertRestored } = await start(t, statefulSets, statefulSet("db"));
    await remove(resource, name);
    while ((await states())[0] === "ok") await cluster.settle();
    await cluster.undo(`undelete ${resource.plural} ${name}`);
    await assertRestored();
  });

for (const source of ["restore", "undelete --from", "adopt"])
  test(`${source} takes a volume out of the trash`, async (t) => {
    const { cluster, client, id, remove, assertRestored } = await start(t);
    const backup = await cluster.backup();
    await remove(claims, "data");
    const { entries } = await findTrashed(client, id);
    if (source === "restore") await cluster.restore(backup, false);
    else if (source === "adopt") await adoptOrphan(client, id);
    else await cluster.undo("undelete pvc data", {}, backup);
    await assertRestored();
    await assert.rejects(purgeVolume(client, entries[0]!), /restored in the meantime/);
  });

test("an adopted volume keeps its access modes", async (t) => {
  const accessModes = ["ReadWriteMany", "ReadOnlyMany"];
  const { metadata, spec } = claim("data");
  const { cluster, client, id, remove, assertRestored } = await start(t, claims, {
    metadata,
    spec: { ...(spec as object), accessModes },
  });
  await remove(claims, "data");
  await adoptOrphan(client, id);
  await assertRestored();
  assert.deepEqual((await cluster.list(claims))[0]?.spec.accessModes, accessModes);
});

test("a purge after the plan stops the run, and the next plan says that the data is gone", async (t) => {
  const { cluster, states, bindings, remove } = await start(t);
  await remove(claims, "data");
  cluster.beforeExecution = () => cluster.expireTrash();
  await assert.rejects(cluster.undo("undelete all"), /was purged after the plan was made/);
  assert.deepEqual([await bindings(), await states()], [[], []]);
  assert.match(await cluster.undo("undelete all"), /cannot be restored \(node a no longer has it\)/);
  assert.deepEqual([await bindings(), await states()], [["Bound to the new volume"], ["ok"]]);
});

test("a volume that is reclaimed after the plan is restored", async (t) => {
  const { cluster, client, states, assertRestored } = await start(t);
  await client.delete(claims, namespace, "data");
  cluster.beforeExecution = async () => {
    await cluster.settle();
    assert.deepEqual(await states(), ["trashed"]);
  };
  assert.match(await cluster.undo("undelete pvc data"), /is set to Retain/);
  await assertRestored();
});

test("a PVC waits for a node that is down, and a second run completes it", async (t) => {
  const { cluster, bindings, remove, assertRestored } = await start(t);
  await remove(claims, "data");
  await cluster.setReady(false);
  assert.match(await cluster.undo("undelete pvc data"), /could not be checked \(node a is not ready\)/);
  assert.deepEqual(await bindings(), ["Pending to the old volume"]);
  await cluster.setReady(true);
  assert.match(await cluster.undo("undelete pvc data"), /the existing PVC binds to volume/);
  await assertRestored();
});

test("a PVC that its StatefulSet has recreated gets its data by following the note", async (t) => {
  const { cluster, bindings, remove, assertRestored } = await start(t, statefulSets, statefulSet("db"));
  await remove(claims, "data-db-0");
  for (const run of ["first", "repeated"])
    assert.match(
      await cluster.undo("undelete pvc data-db-0"),
      /afterwards, run "kubectl -n shop delete pvc data-db-0 /,
      run,
    );
  await cluster.expireTrash();
  assert.deepEqual(await bindings(), ["Bound to the new volume"]);
  await remove(claims, "data-db-0");
  await remove(pods, "db-0");
  await assertRestored();
});

test("the data is found on the node that served the volume last", async (t) => {
  const { cluster, client, id, remove, assertRestored } = await start(t);
  const to = String(await cluster.revision());
  await cluster.rejoin("b");
  const metadata = { annotations: { [primaryAnnotation]: "b" } };
  await client.patch(persistentVolumes, undefined, id, "merge", { metadata });
  await remove(claims, "data");
  assert.match(await cluster.undo("rollback all", { to }), /still on node b/);
  await assertRestored();
});

test("an ephemeral volume skips the trash", async (t) => {
  const { states, remove } = await start(t, deployments, deployment("web"));
  await remove(deployments, "web");
  assert.deepEqual(await states(), []);
});
