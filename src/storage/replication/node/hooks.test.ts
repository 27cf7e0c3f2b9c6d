/** Tests a node's storage together with replication. /proc/drbd and the host's programs are fakes. */
import assert from "node:assert/strict";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { systemClock } from "#lib/async/system-clock.ts";
import { createClient } from "#kube/client/client.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { primaryAnnotation } from "#kube/kinds/storage/replicated-volume.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { VolumeLayout } from "#node/volumes/layout.ts";
import { imageOf } from "#storage/local/node/image-files.ts";
import { startNodeStorage } from "#storage/local/node/node-storage.ts";
import { storeOf } from "#storage/local/node/removal.ts";
import { ReplicationTestCluster } from "../cluster.test-support.ts";
import { readCopyFile, writeCopyFile } from "./copy-files.ts";
import { Copy } from "./copy.ts";
import type { CopyContext } from "./copy.ts";
import { nodeHooks } from "./hooks.ts";
import { shutDownCopies } from "./shut-down.ts";

const replicated = { metadata: { annotations: { [primaryAnnotation]: "n1" } } };
const placement = { enforcement: "none", fsType: "ext4", overcommit: 2 } as const;

/** Minor 0 is a primary, and the image of the volume "live" has a loop device. */
function fakeHost(
  t: TestContext,
  packageDir: string,
): { isFrozen: boolean; link: string; hasDrbd9: boolean; disk: string } {
  const device = { isFrozen: false, link: "StandAlone", hasDrbd9: false, disk: "UpToDate" };
  const { readFileSync, existsSync } = fs;
  const { PATH } = process.env;
  const scripts = {
    "lib/drbd/drbdsetup-84": "",
    "sbin/drbdmeta": "",
    "sbin/losetup": 'case "$*" in */live/image) echo /dev/fake; esac',
  };
  for (const [name, script] of Object.entries(scripts)) {
    const path = join(packageDir, "package", name);
    fs.mkdirSync(dirname(path), { recursive: true });
    fs.writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
  process.env["PATH"] = `${packageDir}/package/sbin:${PATH}`;
  const status = () =>
    device.hasDrbd9
      ? "version: 9.2.0\n"
      : `version: 8.4.11\n 0: cs:${device.link} ro:Primary/Unknown ds:${device.disk}/DUnknown   ${device.isFrozen ? "s" : "r"}-----\n ns:0 oos:0\n`;
  t.mock.method(fs, "readFileSync", (path: string, encoding: "utf8") =>
    path === "/proc/drbd" ? status() : readFileSync(path, encoding),
  );
  t.mock.method(fs, "existsSync", (path: string) => !/^(\/usr)?\/\w+\/drbd/.test(path) && existsSync(path));
  syncBuiltinESMExports();
  t.after(() => {
    process.env["PATH"] = PATH;
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  return device;
}

async function setUp(t: TestContext, client?: ApiClient) {
  const dataDir = fs.mkdtempSync(join(tmpdir(), "trivet-hooks-"));
  const paths = nodePaths(dataDir);
  const common = { clock: systemClock, logger: silentLogger };
  const transport = t.mock.fn(async () => ({ status: 404, headers: {}, body: Buffer.from("") }));
  const hooks = nodeHooks({
    ...common,
    nodeName: "n1",
    nodeAddress: "192.0.2.1",
    failureDomain: "",
    client:
      client ??
      createClient({
        userAgent: "test",
        transport,
      }),
    packageDir: paths.replication,
    layout: new VolumeLayout(paths.agent, paths.agent),
    fencing: { expiredPods: [] },
  });
  t.after(() => hooks.close().finally(() => fs.rmSync(dataDir, { recursive: true })));
  const offline = storeOf(dataDir);
  await offline.start();
  async function addCopy(id: string, drbdMinor: number): Promise<void> {
    await offline.create({ id, owner: "shop/data", placement, sizeBytes: 1, isBlock: false });
    const copy = await offline.update(id, async (volume) => ({ ...volume, isBlock: true, drbdMinor }));
    fs.rmdirSync(join(copy.directory, "data"));
    fs.writeFileSync(imageOf(copy), "");
    await writeCopyFile(copy, { secret: "00", sync: "none", isAbandoned: false });
  }
  const start = () => startNodeStorage({ ...common, directory: paths.storage }, hooks);
  return { dataDir, hooks, offline, addCopy, start, transport, device: fakeHost(t, paths.replication) };
}

test("a copy is opened only through a device that serves it, and never enters the trash", async (t) => {
  const { offline, addCopy, start, device } = await setUp(t);
  await addCopy("a", 0);
  await assert.rejects(offline.open("a", true, []), /does not serve/);
  const node = await start();
  assert.equal(await node.store.open("a", true, []), "/dev/drbd0");
  device.isFrozen = true;
  await assert.rejects(node.store.open("a", true, []), /does not serve/);
  await node.store.close("a");
  assert.deepEqual(await node.handleCall("remove", { id: "a", keepForMs: 1000 }), {
    state: "done",
    result: null,
  });
  assert.equal(node.store.trash.has("a"), false);
  assert.match(JSON.stringify(await node.handleCall("describeCopy", { id: "a" })), /"secret":"00"/);
  await assert.rejects(node.handleCall("describeCopy", { id: "../a" }), { code: 400 });
  await assert.rejects(node.handleCall("constructor", {}), { code: 404 });
});

test("a copy whose disk was missing does not share the device of a newer copy", async (t) => {
  const { addCopy, start } = await setUp(t);
  for (const id of ["absent", "live"]) await addCopy(id, 0);
  const { store } = await start();
  assert.equal(await store.open("live", true, []), "/dev/drbd0");
  await assert.rejects(store.open("absent", true, []), /does not serve/);
});

test("a copy whose disk is mounted after the start can be used", async (t) => {
  const { hooks, addCopy, start } = await setUp(t);
  await addCopy("early", 1);
  const { store } = await start();
  await addCopy("late", 0);
  await hooks.beforeMount("late", replicated);
  assert.equal(await store.open("late", true, []), "/dev/drbd0");
});

test("the protocol starts only once all copies are loaded, because it would report the others as missing", async (t) => {
  const { hooks, offline, addCopy, transport } = await setUp(t);
  for (const minor of [1, 2, 3]) await addCopy(`copy-${minor}`, minor);
  const get = offline.get.bind(offline);
  const requestCounts: number[] = [];
  t.mock.method(offline, "get", (id: string) =>
    get(id).finally(() => requestCounts.push(transport.mock.callCount())),
  );
  await hooks.start(offline);
  assert.deepEqual(requestCounts, [0, 0, 0]);
});

test("a failure to load the copies is not permanent", async (t) => {
  const node = await (await setUp(t)).start();
  t.mock.method(node.store, "list", () => Promise.reject(new Error("too many open files")), { times: 1 });
  const call = () => node.handleCall("removeCopy", { id: "a" });
  assert.deepEqual(await call(), { state: "failed", message: "too many open files" });
  assert.deepEqual(await call(), { state: "done", result: null });
});

test("a reset records that it has abandoned a frozen device, which would otherwise pass for a disk error", async (t) => {
  const { dataDir, offline, addCopy, device } = await setUp(t);
  await addCopy("a", 0);
  device.isFrozen = true;
  await shutDownCopies(dataDir);
  assert.equal((await readCopyFile(await offline.get("a"))).isAbandoned, true);
});

test("a shutdown records a disk error, which DRBD would forget", async (t) => {
  const { dataDir, offline, addCopy, device } = await setUp(t);
  await addCopy("a", 0);
  device.disk = "Diskless";
  await shutDownCopies(dataDir);
  assert.equal((await readCopyFile(await offline.get("a"))).hasMissedWrites, true);
});

test("a key rotation disconnects only a device that waits for its peer", async (t) => {
  const { dataDir, offline, addCopy, device } = await setUp(t);
  await addCopy("a", 0);
  const context = {
    nodeAddress: "192.0.2.1",
    packageDir: dataDir,
    programs: async () => ({}),
  } as CopyContext;
  const copy = new Copy(context, await offline.get("a"), 0);
  t.mock.method(await copy.drbd(), "disconnect", async () => void (device.link = "StandAlone"));
  for (const [generation, before, after] of [
    [undefined, "WFConnection", "WFConnection"],
    ["2", "Connected", "Connected"],
    ["2", "SyncSource", "SyncSource"],
    ["2", "WFConnection", "StandAlone"],
  ] as const) {
    device.link = before;
    await copy.dropOutdatedSecret(generation);
    assert.equal(device.link, after);
  }
});

test("on a host with DRBD 9, the primary's copy becomes a local volume, and another copy can be removed", async (t) => {
  const cluster = await ReplicationTestCluster.of(t, 2);
  const id = await cluster.provision("data");
  await cluster.setPower("n2", false);
  await cluster.waitForState(id, /^Degraded n1:/);
  cluster.node("n1").isUp = false;
  const { addCopy, start, device } = await setUp(t, cluster.clientOfNode("n1"));
  device.hasDrbd9 = true;
  await addCopy(id, 0);
  await addCopy("leftover", 1);
  const node = await start();
  await cluster.waitForState(id, /^Unavailable n1: .*version 9/);
  async function call(name: string, request: object): Promise<void> {
    let response = await node.handleCall(name, request);
    while (isDeepStrictEqual(response, { state: "working" })) response = await node.handleCall(name, request);
    assert.deepEqual(response, { state: "done", result: null });
  }
  await call("unreplicate", { id, dropPeer: true });
  await call("removeCopy", { id: "leftover" });
  assert.deepEqual(
    (await node.store.list()).map((each) => [each.id, each.isCopy]),
    [[id, undefined]],
  );
  await cluster.waitForState(id, /"n1" has lost its copy/);
});
