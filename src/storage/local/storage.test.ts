/**
 * Tests local storage from PVCs and snapshots down to the nodes' disks. The tests share one cluster, and each builds on
 * the previous one.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { until } from "#lib/testing/until.test-support.ts";
import { isDefaultStorageClass } from "#kube/kinds/default-class.ts";
import {
  csiDrivers,
  customResourceDefinitions,
  nodes,
  persistentVolumeClaims as claims,
  persistentVolumes,
  pods,
  serviceAccounts,
  storageClasses,
} from "#kube/kinds/resources.ts";
import type { PersistentVolume } from "#kube/kinds/resources.ts";
import { snapshotClasses, snapshotContents, snapshots } from "./plan/snapshot-api.ts";
import { selectedNodeAnnotation } from "./plan/objects.ts";
import { snapshotCrdFor } from "./plan/snapshot-crds.ts";
import { StorageTestCluster } from "./cluster.test-support.ts";

const cluster = new StorageTestCluster();
const onNode = (name: string) => ({ nodeSelector: { "kubernetes.io/hostname": name } });
const defaultAnnotation = { "storageclass.kubernetes.io/is-default-class": "true" };

before(async () => {
  await cluster.start();
  for (const name of ["a", "b"]) await cluster.addNode(name);
  await cluster.waitFor(serviceAccounts, "default");
});

after(async () => {
  await cluster.close();
  assert.deepEqual(cluster.loggedErrors, []);
});

async function volumeOf(claim: string): Promise<PersistentVolume> {
  return cluster.waitFor(persistentVolumes, (await cluster.waitUntilBound(claim)).spec.volumeName!);
}

async function fileIn(claim: string): Promise<string> {
  return `${(await volumeOf(claim)).spec.csi!.volumeAttributes!["location"]}/file`;
}

async function addClass(name: string, more: object = {}): Promise<void> {
  await cluster.client.create(storageClasses, {
    metadata: { name },
    provisioner: "local.trivet.dev",
    ...more,
  });
}

async function snapshot(name: string, source: object): Promise<void> {
  const type = { apiVersion: "snapshot.storage.k8s.io/v1", kind: "VolumeSnapshot" };
  await cluster.client.create(snapshots, {
    ...type,
    metadata: { name, namespace: "default" },
    spec: { source },
  });
}

function resize(claim: string, storage: string): Promise<void> {
  return cluster.patch(claims, claim, { spec: { resources: { requests: { storage } } } });
}

function from(kind: string, name: string): object {
  return { dataSource: { kind, name, ...(kind === "VolumeSnapshot" && { apiGroup: snapshots.group }) } };
}

test("a pending PVC is provisioned on its pod's node once the add-on is enabled", async () => {
  await cluster.createClaim("first", "10M");
  await cluster.createPod("first", onNode("b"));
  await cluster.setEnabled(true);
  const { metadata, spec } = await volumeOf("first");
  assert.equal(spec.capacity?.["storage"], "10Mi");
  assert.equal(spec.csi?.volumeHandle, `b/${metadata.name}`);
  assert.equal(spec.csi?.volumeAttributes?.["enforcement"], "quota");
  assert.deepEqual(spec.nodeAffinity?.required?.nodeSelectorTerms[0]?.matchExpressions?.[0]?.values, ["b"]);
  assert.match(
    await cluster.waitForEvent("first", "SizeEnforced"),
    /^The size of 10Mi is enforced by a project quota: \/.* on node "b"$/,
  );
  await cluster.waitFor(pods, "first", (pod) => pod.spec.nodeName === "b");
  await cluster.waitFor(claims, "first", ({ metadata: { finalizers } }) => finalizers?.length === 1);
  writeFileSync(await fileIn("first"), "one");
});

test("the scheduler reports that no node has enough capacity for a PVC", async () => {
  await cluster.createClaim("huge", "900Ti");
  await cluster.createPod("huge");
  assert.match(
    await cluster.waitForEvent("huge", "FailedScheduling"),
    /2 node\(s\) did not have enough free storage/,
  );
});

test("the StorageClass yields to another default, and becomes the default again afterwards", async () => {
  await addClass("other", {
    metadata: { name: "other", annotations: defaultAnnotation },
    provisioner: "example.com/other",
  });
  await cluster.waitFor(storageClasses, "local", (each) => !isDefaultStorageClass(each));
  await cluster.delete(storageClasses, "other");
  await cluster.waitFor(storageClasses, "local", isDefaultStorageClass);
});

test("an expansion that does not fit is reported, and a smaller request then succeeds", async () => {
  await resize("first", "900Ti");
  assert.match(
    await cluster.waitForEvent("first", "VolumeResizeFailed"),
    /node "b": directory .* has only .* available/,
  );
  const failed = await cluster.waitFor(claims, "first", ({ status }) =>
    status.conditions?.some(({ type }) => type === "ControllerResizeError"),
  );
  assert.deepEqual(failed.status.allocatedResources, { storage: "900Ti" });
  assert.deepEqual(failed.status.allocatedResourceStatuses, { storage: "ControllerResizeInfeasible" });
  await resize("first", "20Mi");
  const { status } = await cluster.waitFor(
    claims,
    "first",
    (claim) => claim.status.capacity?.["storage"] === "20Mi",
  );
  assert.deepEqual(
    status.conditions?.map(({ type }) => type),
    ["Unused"],
  );
  assert.deepEqual(status.allocatedResources, { storage: "20Mi" });
  assert.equal(status.allocatedResourceStatuses, undefined);
  assert.equal((await volumeOf("first")).spec.capacity?.["storage"], "20Mi");
});

test("a snapshot is a point-in-time copy, and clones and restored volumes are created on the source's node", async () => {
  await cluster.waitFor(snapshotClasses, "local");
  await snapshot("moment", { persistentVolumeClaimName: "first" });
  const { status } = await cluster.waitFor(snapshots, "moment", (each) => each.status?.readyToUse);
  assert.equal(status?.restoreSize, "20Mi");
  writeFileSync(await fileIn("first"), "two");
  await cluster.createClaim("restored", "30Mi", from("VolumeSnapshot", "moment"));
  await cluster.createClaim("clone", "20Mi", from("PersistentVolumeClaim", "first"));
  await cluster.createClaim("small", "5Mi", from("PersistentVolumeClaim", "first"));
  assert.equal(readFileSync(await fileIn("restored"), "utf8"), "one");
  assert.equal(readFileSync(await fileIn("clone"), "utf8"), "two");
  assert.match(
    await cluster.waitForEvent("small", "ProvisioningFailed"),
    /less than the size 20971520 of the source/,
  );
  assert.deepEqual(await cluster.owners("a"), []);
  await cluster.waitFor(claims, "first", ({ metadata }) => metadata.finalizers?.length === 1);
});

test("a content cannot be bound by another snapshot, and is deleted with its own snapshot", async () => {
  const content = (await cluster.waitFor(snapshots, "moment")).status!.boundVolumeSnapshotContentName!;
  await snapshot("thief", { volumeSnapshotContentName: content });
  await cluster.createClaim("stolen", "20Mi", from("VolumeSnapshot", "thief"));
  assert.match(await cluster.waitForEvent("thief", "SnapshotMisbound"), /bound to a different snapshot/);
  assert.match(await cluster.waitForEvent("stolen", "ProvisioningFailed"), /snapshot thief is not Ready/);
  for (const name of ["thief", "moment"]) await cluster.delete(snapshots, name);
  for (const name of ["stolen", "small", "clone", "restored"]) await cluster.delete(claims, name);
  await cluster.waitUntilDeleted(snapshots, "moment");
  assert.equal(await cluster.find(snapshotContents, content), undefined);
  await until(async () => (await cluster.owners("b")).join() === "default/first", "only the first is left");
});

test("upstream's CRDs can be applied over the built-in ones without a conflict", async () => {
  const upstreamCrd = snapshotCrdFor(snapshotClasses) as { metadata: { name: string } } & Record<
    string,
    never
  >;
  const changed: unknown = JSON.parse(
    JSON.stringify(upstreamCrd).replace("Driver-specific parameters.", "Upstream."),
  );
  await cluster.client.patch(
    customResourceDefinitions,
    undefined,
    upstreamCrd.metadata.name,
    "apply",
    changed,
    {
      fieldManager: "flux",
    },
  );
  assert.match(
    JSON.stringify(await cluster.find(customResourceDefinitions, upstreamCrd.metadata.name)),
    /Upstream\./,
  );
});

test("a volume with the policy Retain outlives its PVC until the policy is changed to Delete", async () => {
  await addClass("kept", {
    reclaimPolicy: "Retain",
    allowedTopologies: [{ matchLabelExpressions: [{ key: "kubernetes.io/hostname", values: ["a"] }] }],
  });
  await cluster.createClaim("kept", "1Mi", { storageClassName: "kept" });
  const name = (await volumeOf("kept")).metadata.name;
  await cluster.delete(claims, "kept");
  await cluster.waitFor(persistentVolumes, name, ({ status }) => status.phase === "Released");
  assert.deepEqual(await cluster.owners("a"), ["default/kept"]);
  await cluster.patch(persistentVolumes, name, { spec: { persistentVolumeReclaimPolicy: "Delete" } });
  await cluster.waitUntilDeleted(persistentVolumes, name);
  assert.deepEqual(await cluster.owners("a"), []);
});

test("a volume is removed if its PVC is deleted before the node's response arrives", async () => {
  cluster.droppingResponses.add("a");
  await cluster.createClaim("hasty", "1Mi");
  await cluster.createPod("hasty", onNode("a"));
  assert.match(await cluster.waitForEvent("hasty", "ProvisioningFailed"), /node "a": no response/);
  assert.deepEqual(await cluster.owners("a"), ["default/hasty"]);
  await cluster.delete(claims, "hasty");
  await cluster.waitUntilDeleted(claims, "hasty");
  assert.deepEqual(await cluster.owners("a"), []);
  cluster.droppingResponses.clear();
});

test("a clone is bound although its source was deleted during the copy", async () => {
  await cluster.createClaim("old-name", "1Mi");
  await cluster.createPod("old-name", onNode("a"));
  writeFileSync(await fileIn("old-name"), "kept");
  cluster.droppingResponses.add("a");
  await cluster.createClaim("new-name", "1Mi", from("PersistentVolumeClaim", "old-name"));
  await until(async () => (await cluster.owners("a")).includes("default/new-name"), "the copy");
  for (const resource of [pods, claims]) await cluster.delete(resource, "old-name");
  await cluster.waitUntilDeleted(claims, "old-name");
  cluster.droppingResponses.clear();
  assert.equal(readFileSync(await fileIn("new-name"), "utf8"), "kept");
  await cluster.delete(claims, "new-name");
  await until(async () => (await cluster.owners("a")).length === 0, "the removal of both volumes");
});

test("a request that is lowered while the volume grows frees no quota", async () => {
  await cluster.createClaim("greedy", "1Mi");
  await cluster.createPod("greedy", onNode("a"));
  await cluster.waitUntilBound("greedy");
  cluster.droppingResponses.add("a");
  await resize("greedy", "50Mi");
  assert.match(await cluster.waitForEvent("greedy", "VolumeResizeFailed"), /no response/);
  await resize("greedy", "2Mi");
  const pending = await cluster.waitFor(claims, "greedy");
  cluster.droppingResponses.clear();
  const grown = await cluster.waitFor(
    claims,
    "greedy",
    ({ status }) => status.capacity?.["storage"] === "50Mi",
  );
  for (const resource of [pods, claims]) await cluster.delete(resource, "greedy");
  assert.deepEqual(pending.status.allocatedResourceStatuses, { storage: "ControllerResizeInProgress" });
  for (const { status } of [pending, grown]) assert.deepEqual(status.allocatedResources, { storage: "50Mi" });
});

test("a pod's new volume is created on the node of the snapshot that the pod also restores", async () => {
  await cluster.createClaim("new", "1Mi");
  await cluster.createClaim("old", "30Mi", from("VolumeSnapshot", "late"));
  const preference = { matchFields: [{ key: "metadata.name", operator: "In", values: ["a"] }] };
  await cluster.createPod("both", {
    volumes: ["new", "old"].map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
    affinity: {
      nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, preference }] },
    },
  });
  await cluster.waitFor(pods, "both", ({ status }) => status.nominatedNodeName ?? status.conditions);
  await snapshot("late", { persistentVolumeClaimName: "first" });
  assert.match((await volumeOf("new")).spec.csi!.volumeHandle, /^b\//);
  await cluster.waitFor(pods, "both", ({ spec }) => spec.nodeName === "b");
  await cluster.delete(pods, "both");
  await cluster.delete(snapshots, "late");
  for (const name of ["new", "old"]) await cluster.delete(claims, name);
});

test("a pod can be the first user of both a PVC and its clone", async () => {
  await cluster.createClaim("one", "1Mi");
  await cluster.createClaim("two", "2Mi", from("PersistentVolumeClaim", "one"));
  const volumes = ["one", "two"].map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
  await cluster.createPod("twins", { volumes });
  await cluster.waitFor(pods, "twins", ({ spec }) => spec.nodeName);
  await cluster.delete(pods, "twins");
  for (const name of ["one", "two"]) await cluster.delete(claims, name);
});

test("a PVC with Immediate binding leaves a node whose space another PVC has taken", async () => {
  await addClass("immediate");
  const size = String(
    Math.floor(0.7 * (await cluster.stores.get("a")!.capacity({ fsType: "ext4", overcommit: 1 }))),
  );
  const spec = { storageClassName: "immediate" };
  await cluster.createClaim("winner", size, spec);
  const {
    metadata,
    spec: { accessModes, resources },
  } = await cluster.waitUntilBound("winner");
  const annotations = { [selectedNodeAnnotation]: metadata.annotations![selectedNodeAnnotation]! };
  await cluster.client.create(claims, {
    metadata: { name: "loser", namespace: "default", annotations },
    spec: { ...spec, accessModes, resources },
  });
  await cluster.waitUntilBound("loser");
  for (const name of ["winner", "loser"]) await cluster.delete(claims, name);
});

test("a PVC with a data source of another kind is left to its populator", async () => {
  const dataSourceRef = { apiGroup: "example.com", kind: "Dataset", name: "a" };
  await cluster.createClaim("filled", "1Mi", { dataSourceRef });
  await cluster.createPod("filled");
  assert.match(await cluster.waitForEvent("filled", "Provisioning"), /external populator/);
  assert.equal((await cluster.waitFor(claims, "filled")).spec.volumeName, undefined);
  await cluster.delete(pods, "filled");
  await cluster.delete(claims, "filled");
});

test("an invalid StorageClass is reported in events on its PVCs", async () => {
  await addClass("wrong", { parameters: { directry: "/srv" } });
  await cluster.createClaim("wrong", "1Mi", { storageClassName: "wrong" });
  assert.match(
    await cluster.waitForEvent("wrong", "ProvisioningFailed"),
    /"wrong": unknown parameter "directry"/,
  );
  await addClass("absent", {
    parameters: { directory: "/no/such/disk" },
    volumeBindingMode: "WaitForFirstConsumer",
  });
  await cluster.createClaim("absent", "1Mi", { storageClassName: "absent" });
  assert.match(
    await cluster.waitForEvent("absent", "StorageUnavailable"),
    /node ".": directory \/no\/such\/disk does not exist/,
  );
});

test("disabling the add-on deletes the StorageClass, but keeps volumes and modified CRDs", async () => {
  await cluster.setEnabled(false);
  await cluster.waitUntilDeleted(storageClasses, "local");
  await cluster.waitFor(
    csiDrivers,
    "local.trivet.dev",
    ({ metadata }) => !metadata.annotations?.["local.trivet.dev/set-up"],
  );
  assert.ok(await cluster.find(customResourceDefinitions, "volumesnapshots.snapshot.storage.k8s.io"));
  assert.equal(readFileSync(await fileIn("first"), "utf8"), "two");
});

test("a PVC gets an event if its node is removed or rejoins without the data, and can still be deleted", async () => {
  const name = (await volumeOf("first")).metadata.name;
  await cluster.delete(pods, "first");
  await cluster.delete(nodes, "b");
  assert.match(
    await cluster.waitForEvent("first", "VolumeNodeGone"),
    /no longer in the cluster.*kubectl -n default delete pvc first/,
  );
  await cluster.addNode("b");
  assert.match(await cluster.waitForEvent("first", "VolumeLost"), /rejoined the cluster without the data/);
  await cluster.delete(nodes, "b");
  await cluster.delete(claims, "first");
  await cluster.waitUntilDeleted(persistentVolumes, name);
  await cluster.waitUntilDeleted(csiDrivers, "local.trivet.dev");
});

test("an existing StorageClass named local is left unchanged", async () => {
  await addClass("local", { provisioner: "kubernetes.io/no-provisioner" });
  await cluster.setEnabled(true);
  await cluster.waitFor(storageClasses, "trivet-local", isDefaultStorageClass);
  await cluster.setEnabled(false);
  await cluster.waitUntilDeleted(storageClasses, "trivet-local");
  assert.ok(await cluster.find(storageClasses, "local"));
});
