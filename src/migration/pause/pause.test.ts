import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, ResourceName } from "#kube/client/types.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { valueAt } from "#ops/undo/plan/content.ts";
import { persistentVolumes } from "#kube/kinds/resources.ts";
import { nameOf } from "#migration/plan/inventory.ts";
import { make, ownedBy, snapshot } from "#migration/plan/objects.test-support.ts";
import { planPause, withoutPause } from "./pause-plan.ts";
import { resumeWorkloads, stopApplications } from "./pause.ts";

test("a network volume is detached before the pods of its storage system stop", async () => {
  const storage = { server: { hostPath: { path: "/srv" } }, app: { csi: { driver: "disks.example.com" } } };
  const cluster = snapshot(
    ...Object.entries(storage).flatMap(([name, spec]) => [
      make(`PersistentVolume ${name}`, { spec }),
      make(`PersistentVolumeClaim a/${name}`, { spec: { volumeName: name } }),
      make(`ReplicaSet a/${name}`),
      make(
        `Pod a/${name}`,
        { spec: { containers: [], volumes: [{ persistentVolumeClaim: { claimName: name } }] } },
        ownedBy(`ReplicaSet a/${name}`),
      ),
    ]),
  );
  const events: string[] = [];
  const attachments = [{ spec: { source: { persistentVolumeName: "app" } } }];
  const source = {
    delete: (_resource: ResourceName, _namespace: string, name: string) => Promise.resolve(events.push(name)),
    list({ plural }: ResourceName) {
      const pods = cluster.objects.filter((each) => each.kind === "Pod" && !events.includes(nameOf(each)));
      if (plural === "pods") return Promise.resolve({ items: pods });
      if (attachments.length === 0) events.push("detached");
      return Promise.resolve({ items: attachments.splice(0) });
    },
  };
  await stopApplications(source as unknown as Client, planPause(cluster), "id", {
    timeoutMs: 60_000,
    onProgress() {},
  });
  assert.deepEqual(events, ["app", "detached", "server"]);
});

test("the source retains the volumes that it shares with Trivet, until it resumes with their PVCs", async () => {
  const api = new TestApi();
  const nfs = { nfs: { server: "nas", path: "/data" } };
  const storage = { copied: { hostPath: { path: "/srv" } }, deleted: nfs, ephemeral: nfs, shared: nfs };
  for (const [name, source] of Object.entries(storage)) {
    const spec = {
      ...source,
      capacity: { storage: "1Gi" },
      accessModes: ["ReadWriteOnce"],
      claimRef: { namespace: "a", name },
      persistentVolumeReclaimPolicy: "Delete",
    };
    await api.client.create<KubeObject>(persistentVolumes, { metadata: { name }, spec });
  }
  const volumes = async () =>
    (await api.client.list(persistentVolumes)).items.map((each) => ({
      ...each,
      apiVersion: "v1",
      kind: "PersistentVolume",
    }));
  const policies = (objects: readonly KubeObject[]) =>
    objects.map((each) => valueAt(each, ["spec", "persistentVolumeReclaimPolicy"])).join();
  const claims = Object.keys(storage).map((name) =>
    make(`PersistentVolumeClaim a/${name}`, { spec: {} }, name === "ephemeral" ? ownedBy("Pod a/web") : {}),
  );
  const options = { timeoutMs: 60_000, onProgress() {} };
  await stopApplications(api.client, planPause(snapshot(...(await volumes()), ...claims)), "id", options);
  const paused = await volumes();
  assert.equal(policies(paused), "Delete,Retain,Delete,Retain");
  assert.equal(policies(withoutPause(snapshot(...paused), []).objects), "Delete,Delete,Delete,Delete");
  api.put("persistentvolumes", { ...paused[1]!, status: { phase: "Released" } });
  await resumeWorkloads(api.client, options);
  assert.equal(policies(await volumes()), "Delete,Retain,Delete,Delete");
});
