/** Tests behaviour that takes minutes on a real node, with a fake plugin. `e2e/storage/csi` covers the rest. */
import assert from "node:assert/strict";
import { mkdir, readdir, rm, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { VolumeLayout } from "./layout.ts";
import { MountedVolume } from "./mounted-volume.ts";
import type { MountedVolumeContext } from "./mounted-volume.ts";
import type { Claim } from "./objects.ts";
import { FinalError } from "./plugin.ts";
import type { MountRequest, PublishResult, VolumePlugin } from "./plugin.ts";
import { readRecords } from "./records.ts";

test("republishes a volume every minute, and keeps the mount if that fails", async (t) => {
  const { volume, world, addPod, reconcile } = await setUp(t);
  world.isRepublished = true;
  addPod("a");
  assert.deepEqual(await reconcile(), ["stage", "publish a"]);
  world.nowMs = 59_000;
  assert.equal(await volume.reconcile(), 1000);
  world.nowMs = 60_000;
  world.failures.set("publish a", new FinalError("no"));
  assert.deepEqual(await reconcile(), ["publish a", "failed"]);
  assert.deepEqual(Object.keys(volume.record.users), ["a"]);
  assert.deepEqual(await reconcile(), ["publish a"]);
  assert.deepEqual(await reconcile(), []);
});

test("republishes a volume early to pass new tokens to its driver", async (t) => {
  const { volume, world, addPod, reconcile } = await setUp(t);
  world.isRepublished = true;
  addPod("a");
  await reconcile();
  world.nowMs = 1000;
  assert.equal(volume.requestRepublish("a", 1000), true);
  assert.deepEqual(await reconcile(), ["publish a"]);
  assert.equal(volume.requestRepublish("a", 1000), false);
});

test("undoes a call with an uncertain outcome, unless a final error followed it", async (t) => {
  for (const [errors, cleanup] of [
    [[new Error("late")], ["unstage"]],
    [[new Error("late"), new FinalError("no")], []],
  ] as const) {
    const { volume, world, addPod, removePod, reconcile, layout } = await setUp(t);
    addPod("a");
    for (const error of errors) {
      world.failures.set("stage", error);
      assert.deepEqual(await reconcile(), ["stage", "failed"]);
    }
    removePod("a");
    assert.deepEqual(await reconcile(), cleanup);
    assert.ok(volume.isGone);
    assert.deepEqual(await readRecords(layout.records), []);
  }
});

test("releases a pod that is removed during a call that then fails with a final error", async (t) => {
  const { volume, world, addPod, removePod, reconcile } = await setUp(t);
  addPod("a");
  world.failures.set("publish a", new FinalError("no"));
  world.onCall = (call) => call === "publish a" && removePod("a");
  assert.deepEqual(await reconcile(), ["stage", "publish a", "unstage", "failed"]);
  assert.ok(!volume.isGone);
  assert.deepEqual(await reconcile(), []);
  assert.ok(volume.isGone);
});

test("a full disk blocks mounts but not unmounts", async (t) => {
  const { volume, addPod, removePod, reconcile, layout } = await setUp(t);
  for (const uid of ["a", "b"]) addPod(uid);
  await reconcile();
  const [record] = await readdir(layout.records);
  await symlink("/dev/full", join(layout.records, `${record}.new`));
  addPod("c");
  assert.deepEqual(await reconcile(), ["failed"]);
  removePod("a");
  volume.desiredMounts.delete("c");
  assert.deepEqual(await reconcile(), ["unpublish a"]);
  assert.deepEqual([...volume.releasing], []);
});

test("restages the volume for a pod with another SELinux label", async (t) => {
  const { addPod, removePod, reconcile } = await setUp(t);
  addPod("a", ["context=a"]);
  await reconcile();
  removePod("a");
  addPod("b", ["context=b"]);
  assert.deepEqual(await reconcile(), ["unpublish a", "unstage", "stage", "publish b"]);
});

test("expands a ReadWriteMany volume once on this node, even if another node has updated the PVC", async (t) => {
  const { world, addPod, reconcile } = await setUp(t);
  for (const uid of ["a", "b"]) addPod(uid);
  await reconcile();
  world.claim.status = { capacity: { storage: "2Ki" } };
  assert.deepEqual(await reconcile(), ["expand 2048"]);
  assert.deepEqual(await reconcile(), []);
  world.claim.metadata.annotations = { "volume.kubernetes.io/node-expansion-not-required": "true" };
  world.claim.status = { capacity: { storage: "3Ki" } };
  assert.deepEqual(await reconcile(), []);
});

test("stops reporting a volume as in use if its driver turns out to need no attachment", async (t) => {
  const { volume, world, addPod, reconcile } = await setUp(t);
  world.needsAttachment = true;
  addPod("a");
  assert.deepEqual(await reconcile(), []);
  assert.ok(volume.record.isInUse);
  world.needsAttachment = false;
  assert.deepEqual(await reconcile(), ["stage", "publish a"]);
  assert.ok(!volume.record.isInUse);
});

test("keeps reporting a volume as in use if it was mounted while attached", async (t) => {
  const { volume, world, addPod, reconcile } = await setUp(t);
  world.needsAttachment = world.isAttached = true;
  addPod("a");
  await reconcile();
  world.needsAttachment = false;
  addPod("b");
  assert.deepEqual(await reconcile(), ["publish b"]);
  assert.ok(volume.record.isInUse);
});

test("a pod's fsGroup is not applied to a local volume that another pod has mounted", async (t) => {
  const { volume, world, addPod, reconcile, layout } = await setUp(t);
  world.needsFsGroup = "ifUnused";
  const start = async (uid: string, otherPath: string): Promise<number> => {
    volume.record.users = { other: { name: "v", path: otherPath, isBlock: false, isMounted: true } };
    addPod(uid);
    const { pod, description } = volume.desiredMounts.get(uid)!;
    pod.spec.securityContext = { fsGroup: process.getgid!() };
    await mkdir(description.path, 0o700);
    assert.ok(!(await reconcile()).includes("failed"));
    return (await stat(description.path)).mode & 0o7777;
  };
  assert.equal(await start("second", "/proc"), 0o700);
  assert.deepEqual(world.events, ["AlreadyMountedVolume"]);
  assert.equal(await start("after-reboot", layout.records), 0o2770);
});

test("fsGroup is applied again to an inline CSI volume that its driver recreates after a reboot", async (t) => {
  const { volume, reconcile, path } = await publishInline(t);
  await rm(path, { recursive: true });
  await mkdir(path, 0o700);
  volume.desiredMounts.get("a")!.isReady = false;
  assert.deepEqual(await reconcile(), ["publish a"]);
  assert.equal(((await stat(path)).mode & 0o7777).toString(8), "2770");
});

test("fsGroup is applied to the files that a CSI driver writes when it republishes", async (t) => {
  const { world, reconcile, path } = await publishInline(t);
  await writeFile(join(path, "rotated.key"), "", { mode: 0o600 });
  world.nowMs = 60_000;
  assert.deepEqual(await reconcile(), ["publish a"]);
  assert.equal(((await stat(join(path, "rotated.key"))).mode & 0o777).toString(8), "660");
});

/** Publishes an inline CSI volume to the pod "a", which has an fsGroup. */
async function publishInline(t: TestContext) {
  const { volume, world, addPod, reconcile } = await setUp(t);
  world.needsFsGroup = world.isRepublished = true;
  addPod("a");
  const desired = volume.desiredMounts.get("a")!;
  const { path } = desired.description;
  desired.spec = {
    name: "v",
    isBlock: false,
    readOnly: false,
    inline: { name: "v", csi: { driver: "test" } },
  };
  desired.pod.spec.securityContext = { fsGroup: process.getgid!() };
  await mkdir(path, 0o700);
  await reconcile();
  assert.equal((await stat(path)).mode & 0o7777, 0o2770);
  return { volume, world, reconcile, path };
}

async function setUp(t: TestContext) {
  const directory = temporaryDirectory(t);
  const claim: Claim = {
    metadata: { name: "web", uid: "1", namespace: "default" },
    spec: { accessModes: ["ReadWriteMany"] },
    status: { capacity: { storage: "1Ki" } },
  };
  const world = {
    nowMs: 0,
    isRepublished: false,
    needsFsGroup: false as PublishResult["needsFsGroup"],
    events: [] as string[],
    needsAttachment: false,
    isAttached: false,
    claim,
    failures: new Map<string, Error>(),
    onCall: (_call: string): unknown => undefined,
  };
  const calls: string[] = [];
  const recordCall = async (call: string, request?: MountRequest) => {
    await request?.begin();
    calls.push(call);
    world.onCall(call);
    const failure = world.failures.get(call);
    world.failures.delete(call);
    if (failure) throw failure;
  };
  const plugin: VolumePlugin = {
    name: "test",
    describe: async () => undefined,
    stage: (request) => recordCall("stage", request),
    publish: (request) =>
      recordCall(`publish ${request.uid}`, request).then(() => ({
        needsFsGroup: world.needsFsGroup,
        isRepublished: world.isRepublished,
      })),
    unpublish: ({ uid }) => recordCall(`unpublish ${uid}`),
    unstage: () => recordCall("unstage"),
    expand: (_, sizeBytes) => recordCall(`expand ${sizeBytes}`),
    measure: async () => undefined,
  };
  const layout = new VolumeLayout(directory, directory);
  const context = {
    layout,
    client: { get: async () => claim },
    clock: { monotonicMs: () => world.nowMs },
    recorder: { event: (_target: object, _type: string, reason: string) => world.events.push(reason) },
    inUse: { node: { metadata: {} }, async report() {}, isAttached: async () => world.isAttached },
    signal: t.signal,
    meter: () => () => undefined,
    onReady() {},
    onUnpublished() {},
  } as unknown as MountedVolumeContext;
  const record = {
    uniqueName: "test/v",
    plugin: "test",
    handle: null,
    isInUse: false,
    mayBeStaged: false,
    users: {},
  };
  const volume = new MountedVolume(context, plugin, record);
  const spec = {
    name: "v",
    isBlock: false,
    readOnly: false,
    persistent: { claim, volume: { metadata: { name: "pv", uid: "2" }, spec: {} } },
  };
  return {
    volume,
    world,
    layout,
    addPod: (uid: string, mountOptions: string[] = []) => {
      const pod = { metadata: { name: "web", namespace: "default", uid }, spec: { containers: [] } };
      const description = {
        uniqueName: record.uniqueName,
        handle: null,
        path: join(directory, uid),
        needsAttachment: async () => world.needsAttachment,
      };
      volume.desiredMounts.set(uid, {
        pod,
        volumeName: "v",
        spec,
        description,
        mountOptions,
        isReady: false,
      });
    },
    removePod: (uid: string) => {
      volume.desiredMounts.delete(uid);
      volume.releasing.add(uid);
    },
    reconcile: async () => {
      await volume.reconcile().catch(() => calls.push("failed"));
      return calls.splice(0);
    },
  };
}
