/**
 * Tests the volume store on real directories and a fake LVM. Images need root, and are tested in
 * e2e/storage/volume-images.test.ts.
 */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import * as v from "valibot";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { parseHandle, storageCalls } from "../plan/calls.ts";
import type { NewVolume } from "../plan/calls.ts";
import { mebibyte, parsePlacement, remainingCapacity } from "../plan/placement.ts";
import { FakeQuotas } from "./fakes.test-support.ts";
import { StorageCallHandler } from "./call-handler.ts";
import { deleteVolumes, describeVolumeRemoval } from "./removal.ts";
import { VolumeStore } from "./store.ts";
import type { StoreOptions } from "./store.ts";
import { hostTools } from "./tools.ts";
import type { Tools } from "./tools.ts";

const plain = { fsType: "ext4", overcommit: 1 } as const;
const noQuotas = Object.assign(new FakeQuotas(), { areEnforced: () => false });

async function setUp(t: TestContext, overrides: Partial<StoreOptions> = {}) {
  const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "trivet-store-")));
  t.after(() => fs.rmSync(root, { recursive: true }));
  const directory = join(root, "storage");
  const start = async () => {
    const store = new VolumeStore({
      directory,
      clock: systemClock,
      logger: silentLogger,
      quotas: noQuotas,
      ...overrides,
    });
    await store.start();
    return store;
  };
  return { top: root, directory, store: await start(), start };
}

function newVolume(id: string, mebibytes: number, overrides: Partial<NewVolume> = {}): NewVolume {
  return {
    id,
    owner: `shop/${id}`,
    placement: plain,
    sizeBytes: mebibytes * mebibyte,
    isBlock: false,
    ...overrides,
  };
}

/** Fakes a 100 MiB volume group named "disks". The content of each logical volume is a string. */
class FakeLvm implements Tools {
  readonly volumes = new Map<string, { sizeBytes: number; content: string }>();
  readonly freedContents: string[] = [];
  failing: string[] = [];
  has = (): boolean => true;

  async run(argv: readonly string[]): Promise<string> {
    const [command = "", ...args] = argv[0] === "lvm" ? argv.slice(1) : argv;
    if (this.failing.includes(command)) throw new Error(`${command}: broken`);
    // With uutils, the first would hide a failed flush, and the second would fail.
    assert.doesNotMatch(argv.join(" "), /^sync [^-]|^dd .*flag=\S*direct/);
    const flag = (name: string): string => args[args.indexOf(name) + 1] ?? "";
    const volumeAt = (path = ""): { sizeBytes: number; content: string } =>
      this.volumes.get(path.split("/").at(-1)!) ?? assert.fail(`${command}: ${path} not found`);
    const last = args.at(-1);
    const usedBytes = [...this.volumes.values()].reduce((sum, each) => sum + each.sizeBytes, 0);
    if (command === "vgs") return last === "disks" ? String(100 * mebibyte - usedBytes) : "";
    if (command === "lvs") {
      const name = flag("--select").replace("lv_name=", "");
      const found = this.volumes.get(name);
      return found ? ({ lv_name: name, lv_size: String(found.sizeBytes) }[flag("--options")] ?? "") : "";
    }
    if (command === "lvcreate") {
      assert.ok(!this.volumes.has(flag("--name")));
      const created = args.includes("--snapshot")
        ? { ...volumeAt(last) }
        : { sizeBytes: parseInt(flag("--size")), content: "" };
      this.volumes.set(flag("--name"), created);
    } else if (command === "lvextend") volumeAt(last).sizeBytes = parseInt(flag("--size"));
    else if (command === "dd") volumeAt(args[1]).content = volumeAt(args[0]).content;
    else if (command === "blkdiscard") volumeAt(last).content = "";
    else if (command === "lvremove") {
      if (!last?.endsWith("-source")) this.freedContents.push(volumeAt(last).content);
      this.volumes.delete(last!.split("/")[1]!);
    } else volumeAt(last);
    return "";
  }
}

test("a quota tracks its volume's size, and is removed with the volume", async (t) => {
  const quotas = new FakeQuotas();
  const { store, directory } = await setUp(t, { quotas });
  for (const id of ["one", "two", "two"]) await store.create(newVolume(id, 2));
  await store.grow("two", 3 * mebibyte);
  await store.grow("two", mebibyte);
  assert.deepEqual([...quotas.limits.values()], [2 * mebibyte, 3 * mebibyte]);
  assert.equal(fs.statSync(await store.open("one", false, [])).mode & 0o777, 0o777);
  await assert.rejects(store.remove("one"), /volume one is still in use by a pod/);
  await store.close("one");
  for (const id of ["one", "two", "two"]) await store.remove(id);
  assert.deepEqual([quotas.limits.size, fs.readdirSync(directory)], [0, []]);
});

test("without quotas or images, a volume falls back to a plain directory and reports why, unless its class requires enforcement", async (t) => {
  const { store, directory } = await setUp(t, {
    tools: { ...hostTools, has: (name) => name !== "mkfs.ext4" },
  });
  const reason = `the file system of ${directory} is not mounted with project quotas, and mkfs.ext4 is not installed (package e2fsprogs)`;
  const { enforcement, whyUnenforced } = await store.create(newVolume("loose", 1));
  assert.deepEqual([enforcement, whyUnenforced], ["none", reason]);
  await assert.rejects(
    store.create(newVolume("strict", 1, { placement: { ...plain, enforcement: "image" } })),
    /mkfs.ext4 is not/,
  );
  await assert.rejects(
    store.create(newVolume("raw", 1, { isBlock: true, placement: { ...plain, enforcement: "none" } })),
    /needs an image/,
  );
  assert.deepEqual(fs.readdirSync(directory), ["loose"]);
});

test("a copy preserves modes, symlinks and hard links, and does not follow symlinks", async (t) => {
  const { store, top: root } = await setUp(t, { quotas: new FakeQuotas() });
  const { location } = await store.create(newVolume("source", 1));
  fs.writeFileSync(join(location, "file"), "text", { mode: 0o604 });
  fs.linkSync(join(location, "file"), join(location, "twin"));
  fs.symlinkSync(root, join(location, "out"));
  await store.snapshot({ id: "snap-1", owner: "shop/snap", source: "source" });
  await store.remove("source");
  const copy = (await store.create(newVolume("copy", 2, { source: "snap-1" }))).location;
  const { mode, nlink } = fs.statSync(join(copy, "file"));
  assert.deepEqual([mode & 0o777, nlink, fs.readlinkSync(join(copy, "out"))], [0o604, 2, root]);
  await assert.rejects(store.open("snap-1", false, []), /is not a volume/);
  await assert.rejects(store.create(newVolume("self", 1, { source: "self" })), /self does not exist/);
});

test("a restart removes partially created volumes and keeps complete ones", async (t) => {
  const quotas = new FakeQuotas();
  const { store, start, directory } = await setUp(t, { quotas });
  for (const id of ["half", "whole"]) await store.create(newVolume(id, 1));
  const record = join(directory, "half", "volume.json");
  fs.writeFileSync(record, fs.readFileSync(record, "utf8").replace("ready", "making"));
  await (await start()).close("half");
  assert.deepEqual([fs.readdirSync(directory), quotas.limits.size], [["whole"], 1]);
});

test("removing a node lists its volumes, and keeps those on other disks", async (t) => {
  const { store, top: root, directory } = await setUp(t);
  const disk = join(root, "disk");
  const unenforced = { ...plain, enforcement: "none" } as const;
  const outside = newVolume("outside", 1, { placement: { ...unenforced, directory: disk } });
  await assert.rejects(store.create(outside), /directory .*disk does not exist/);
  fs.mkdirSync(disk);
  await store.create(outside);
  await store.create(newVolume("inside", 1, { placement: unenforced }));
  assert.deepEqual(await describeVolumeRemoval(root, "is deleted"), [
    "volume of PVC shop/inside (1Mi) is deleted",
    `volume of PVC shop/outside (1Mi) stays in ${disk}/outside`,
  ]);
  await deleteVolumes(root);
  assert.deepEqual([fs.readdirSync(directory), fs.readdirSync(disk)], [["outside"], ["outside"]]);
  fs.rmSync(join(directory, "outside"));
  await assert.rejects(store.create(outside), /already exists, but was not created by this node/);
  assert.ok(fs.existsSync(join(disk, "outside", "data")));
});

test("a volume whose disk is not mounted can be closed, and is not treated as removed", async (t) => {
  const { store, top: root, directory } = await setUp(t);
  const disk = join(root, "disk");
  fs.mkdirSync(disk);
  const outside = newVolume("one", 1, { placement: { ...plain, enforcement: "none", directory: disk } });
  await store.create(outside);
  await store.open("one", false, []);
  // Simulate an unmounted disk, which leaves an empty mount point.
  fs.renameSync(disk, `${disk}.away`);
  fs.mkdirSync(disk);
  for (const work of [() => store.remove("one"), () => store.inspect("one"), () => store.create(outside)])
    await assert.rejects(
      work,
      /disk\/one does not exist: mount its disk, or remove the symlink .*storage\/one/,
    );
  await store.close("one");
  assert.deepEqual(await describeVolumeRemoval(root, "is deleted"), [
    `${disk}/one stays on its disk, which is not mounted`,
  ]);
  fs.renameSync(`${disk}.away`, disk);
  await store.remove("one");
  assert.deepEqual([fs.readdirSync(directory), fs.readdirSync(disk)], [[], []]);
});

test("a volume with an unreadable record is listed and kept, and its space is not offered again", async (t) => {
  const { store, start, top: root, directory } = await setUp(t, { quotas: new FakeQuotas() });
  const { location } = await store.create(newVolume("one", 1));
  const record = join(directory, "one", "volume.json");
  const valid = fs.readFileSync(record, "utf8");
  for (const text of ["", "null", "{}", valid.replace("ready", "reaby"), undefined]) {
    if (text === undefined) fs.rmSync(record);
    else fs.writeFileSync(record, text);
    await assert.rejects((await start()).remove("one"));
    await assert.rejects(store.capacity(plain), /failed to compute the free capacity: .*one\/volume.json is/);
    assert.match(
      (await describeVolumeRemoval(root, "is deleted")).join(),
      /one holds a volume or snapshot of unknown owner/,
    );
    assert.ok(fs.existsSync(location));
  }
});

test("a crash between creating a symlink and its directory leaves nothing behind", async (t) => {
  const { store, top: root, directory } = await setUp(t);
  const disk = join(root, "disk");
  fs.mkdirSync(join(disk, "made"), { recursive: true });
  for (const id of ["made", "unmade"]) fs.symlinkSync(join(disk, id), join(directory, `${id}.passing`));
  await store.create(newVolume("made", 1, { placement: { ...plain, enforcement: "none", directory: disk } }));
  for (const id of ["made", "unmade"]) await store.remove(id);
  assert.deepEqual([fs.readdirSync(directory), fs.readdirSync(disk)], [[], []]);
});

test("logical volumes are created, copied, expanded, and erased before their space is released", async (t) => {
  const lvm = new FakeLvm();
  const { store } = await setUp(t, { tools: lvm });
  const inGroup = { isBlock: true, placement: { ...plain, volumeGroup: "disks" } };
  await assert.rejects(
    store.capacity({ ...plain, volumeGroup: "other" }),
    /volume group other does not exist/,
  );
  assert.equal((await store.create(newVolume("one", 20, inGroup))).location, "/dev/disks/one");
  lvm.volumes.get("one")!.content = "secret";
  await store.snapshot({ id: "snap-1", owner: "shop/snap", source: "one" });
  await store.create(newVolume("two", 24, { ...inGroup, source: "snap-1" }));
  await store.grow("two", 28 * mebibyte);
  assert.deepEqual(lvm.volumes.get("two"), { sizeBytes: 28 * mebibyte, content: "secret" });
  await assert.rejects(
    store.create(newVolume("big", 40, inGroup)),
    /volume group disks has only 32Mi available, but 40Mi is required/,
  );
  lvm.failing = ["dd"];
  await assert.rejects(store.create(newVolume("three", 20, { ...inGroup, source: "one" })), /dd: broken/);
  assert.deepEqual([...lvm.volumes.keys()], ["one", "snap-1", "two"]);
  for (const id of ["one", "snap-1", "two"]) await store.remove(id);
  assert.deepEqual([lvm.volumes.size, lvm.freedContents.join("")], [0, ""]);
});

test("a creation is reported as failed only if it left nothing behind", async (t) => {
  const lvm = new FakeLvm();
  const handler = new StorageCallHandler((await setUp(t, { tools: lvm })).store, systemClock);
  const request = newVolume("one", 20, { isBlock: true, placement: { ...plain, volumeGroup: "disks" } });
  const create = async (failing: string[]) => {
    lvm.failing = failing;
    for (;;) {
      const response = await handler.handle("create", request);
      if (response.state !== "working") return response;
    }
  };
  await assert.rejects(create(["sync", "lvremove"]), {
    code: 503,
    message: "sync: broken; cleanup also failed: lvremove: broken",
  });
  await assert.rejects(create(["lvremove"]), { code: 503, message: "lvremove: broken" });
  assert.deepEqual(await create(["sync"]), { state: "failed", message: "sync: broken" });
  assert.equal(lvm.volumes.size, 0);
});

test("a call cannot inject a path or a command-line option", async (t) => {
  const handler = new StorageCallHandler((await setUp(t)).store, systemClock);
  for (const id of ["../pki", "", "-f", "a/b", 7])
    await assert.rejects(handler.handle("remove", { id }), /not a valid volume id/);
  await assert.rejects(
    handler.handle("room", { placement: { volumeGroup: "--all" } }),
    /not a valid volume group name/,
  );
  await assert.rejects(handler.handle("grow", { id: "one", sizeBytes: "1" }), /must be a positive number/);
  assert.deepEqual(await handler.handle("inspect", { id: "one" }), { state: "done", result: null });
  assert.match(JSON.stringify(parsePlacement({ directory: "srv" })), /absolute path/);
  assert.match(
    JSON.stringify(parsePlacement({ volumeGroup: "disks", overcommit: "2" })),
    /are mutually exclusive/,
  );
});

test("no name or parameter of a volume leads outside the directory of its class", async (t) => {
  const { top, store } = await setUp(t);
  const [disk, outside] = [join(top, "disk"), join(top, "outside")];
  for (const each of [disk, join(outside, "data")]) fs.mkdirSync(each, { recursive: true });
  const handler = new StorageCallHandler(store, systemClock);
  const placement = { ...plain, directory: disk, enforcement: "none" };
  const escapes = [
    "../outside",
    "x/../../outside",
    "..",
    ".",
    "x\n/../../outside",
    "{{ .PVC.Name }}/../../new",
  ];
  let count = 0;
  for (const text of escapes) {
    const parameters = ["pathPattern", "nodePath", "volumeGroup", "enforcement", "fsType", "directory"];
    const changes = [
      ...["id", "source", "owner"].map((field) => ({ [field]: text })),
      ...parameters.map((name) => ({ placement: { ...placement, [name]: text } })),
    ];
    for (const change of changes) {
      const request = { ...newVolume(`v${count++}`, 1), placement, ...change };
      // The owner, which is the PVC's name, is only recorded.
      if ("owner" in change) assert.equal((await handler.handle("create", request)).state, "done");
      else await assert.rejects(handler.handle("create", request), { reason: "BadRequest" });
    }
    for (const [call, { request }] of Object.entries(storageCalls))
      if ("id" in request.entries) assert.ok(!v.is(request.entries.id, text), call);
    assert.equal(parseHandle(`node/${text}`), undefined);
  }
  assert.deepEqual(fs.readdirSync(top), ["disk", "outside", "storage"]);
  assert.deepEqual(fs.readdirSync(outside, { recursive: true }), ["data"]);
  assert.equal(fs.readdirSync(disk).filter((name) => /^v\d+$/.test(name)).length, escapes.length);
});

test("the capacity is the space that remains if every volume fills up", () => {
  const capacity = (available: number, isNodeDisk: boolean, overcommit: number) => {
    const [totalBytes, availableBytes, committedBytes, usedBytes] = [1000, available, 300, 100].map(
      (each) => each * mebibyte,
    ) as [number, number, number, number];
    return (
      remainingCapacity({ totalBytes, availableBytes, committedBytes, usedBytes, isNodeDisk }, overcommit) /
      mebibyte
    );
  };
  assert.deepEqual(
    [capacity(600, false, 1), capacity(600, true, 1), capacity(600, true, 2), capacity(100, true, 9)],
    [400, 300, 900, 0],
  );
});

test("the trash counts as free, and gives way oldest first to volumes, expansions and snapshots", async (t) => {
  const lvm = new FakeLvm();
  const { store } = await setUp(t, { tools: lvm });
  const inGroup = { isBlock: true, placement: { ...plain, volumeGroup: "disks" } };
  const names = () => [...lvm.volumes.keys()].join();
  for (const id of ["e", "d", "c", "b", "a"]) {
    await store.create(newVolume(id, 20, inGroup));
    await store.remove(id, 3_600_000);
  }
  assert.equal(await store.trash.capacity(inGroup.placement), 100 * mebibyte);
  await assert.rejects(store.create(newVolume("huge", 104, inGroup)), /has only 100Mi available/);
  await store.create(newVolume("new", 20, inGroup));
  assert.equal(names(), "d,c,b,a,new");
  await store.grow("new", 24 * mebibyte);
  assert.equal(names(), "c,b,a,new");
  await store.snapshot({ id: "snap", owner: "shop/snap", source: "new" });
  assert.equal(names(), "b,a,new,snap");
});

test("the trash also gives way to the temporary LVM snapshot of a copy", async (t) => {
  const lvm = new FakeLvm();
  const { store } = await setUp(t, { tools: lvm });
  const inGroup = { isBlock: true, placement: { ...plain, volumeGroup: "disks" } };
  await store.create(newVolume("one", 40, inGroup));
  for (const copy of [
    () => store.snapshot({ id: "copy", owner: "shop/copy", source: "one" }),
    () => store.create(newVolume("copy", 40, { ...inGroup, source: "one" })),
  ]) {
    await store.create(newVolume("old", 20, inGroup));
    await store.remove("old", 3_600_000);
    await copy();
    assert.deepEqual([...lvm.volumes.keys()], ["one", "copy"]);
    await store.remove("copy");
  }
});

test("a copy that fails late is not repeated immediately, because it freezes its source", async (t) => {
  const lvm = new FakeLvm();
  let [nowMs, attempts] = [0, 0];
  function run(argv: readonly string[]): Promise<string> {
    if (argv[0] === "dd") [nowMs, attempts] = [nowMs + 50_000, attempts + 1];
    return lvm.run(argv);
  }
  const { store } = await setUp(t, { tools: { has: lvm.has, run } });
  const clock = { nowMs: () => nowMs, monotonicMs: () => nowMs, setTimer: () => ({ cancel() {} }) };
  const handler = new StorageCallHandler(store, clock);
  const snapshot = async () => (await handler.handle("snapshot", { id: "snap", source: "one" })).state;
  await store.create(newVolume("one", 20, { isBlock: true, placement: { ...plain, volumeGroup: "disks" } }));
  lvm.failing = ["dd"];
  assert.equal(await snapshot(), "failed");
  nowMs += 400_000;
  assert.deepEqual([await snapshot(), attempts], ["failed", 1]);
  lvm.failing = [];
  nowMs += 100_000;
  assert.equal(await snapshot(), "done");
});
