/** Tests the trash on real directories. e2e/storage/volume-images.test.ts tests it on disks that fill up. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { mebibyte } from "../plan/placement.ts";
import { deleteVolumes, describeVolumeRemoval } from "./removal.ts";
import { VolumeStore } from "./store.ts";

const hourMs = 3_600_000;
const id = "one";

/** Trashes a volume for two hours. It is stored outside the data directory. */
async function setUp(t: TestContext) {
  const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "trivet-trash-")));
  t.after(() => fs.rmSync(root, { recursive: true }));
  const [directory, disk] = [join(root, "storage"), join(root, "disk")];
  const time = { wallMs: 0, monotonicMs: 0 };
  async function start(): Promise<VolumeStore> {
    const started = new VolumeStore({
      directory,
      logger: silentLogger,
      clock: {
        nowMs: () => time.wallMs,
        monotonicMs: () => time.monotonicMs,
        setTimer: (_, callback) => systemClock.setTimer(1, callback),
      },
    });
    await started.start();
    return started;
  }
  fs.mkdirSync(disk);
  const store = await start();
  const placement = { directory: disk, fsType: "ext4", overcommit: 1, enforcement: "none" } as const;
  await store.create({ id, owner: "shop/data", placement, sizeBytes: mebibyte, isBlock: false });
  await store.remove(id, 2 * hourMs);
  const files = () => [directory, disk].flatMap((each) => fs.readdirSync(each));
  return { root, directory, disk, time, store, start, files };
}

test("a volume expires by the node's running time, whatever the wall clock does", async (t) => {
  const { time, store, start, files } = await setUp(t);
  Object.assign(time, { wallMs: 1000 * hourMs, monotonicMs: hourMs });
  await store.remove(id, 2 * hourMs);
  await store.trash.sweep();
  Object.assign(time, { wallMs: -1000 * hourMs, monotonicMs: 0 });
  const restarted = await start();
  assert.equal((await restarted.inspect(id))?.expiresInMs, hourMs);
  restarted.trash.startSweeping();
  time.monotonicMs = hourMs;
  await until(() => files().length === 0, "the purge");
});

test("of a purge and a use, the first one wins", async (t) => {
  const { store, files } = await setUp(t);
  await store.open(id, false, []);
  await store.trash.purge(id);
  await assert.rejects(store.remove(id, hourMs), /still in use/);
  await store.close(id);
  await store.remove(id, hourMs);
  await Promise.all([store.trash.purge(id), assert.rejects(store.open(id, false, []), /does not exist/)]);
  assert.deepEqual(files(), []);
});

test("a volume that has been opened since its deletion is not purged", async (t) => {
  const { disk, start } = await setUp(t);
  const modifiedMs = () => fs.statSync(join(disk, id)).mtimeMs;
  const beforeMs = modifiedMs();
  await until(() => {
    fs.mkdirSync(join(disk, id, "mount"));
    fs.rmdirSync(join(disk, id, "mount"));
    return modifiedMs() !== beforeMs;
  }, "the next tick of the file system's clock");
  const restarted = await start();
  await restarted.trash.purge(id);
  assert.ok(await restarted.inspect(id));
});

test("a volume with a corrupt mark is kept", async (t) => {
  const { directory, start } = await setUp(t);
  for (const text of ["", "{", "null", '{"remainingMs":0}']) {
    fs.writeFileSync(join(directory, `${id}.trash`), text);
    const restarted = await start();
    await restarted.trash.purge(id);
    assert.ok(await restarted.inspect(id));
  }
});

test("a volume on an unmounted disk is not reported, and expires once the disk is back", async (t) => {
  const { disk, time, start, files } = await setUp(t);
  fs.renameSync(disk, `${disk}.away`);
  const store = await start();
  time.monotonicMs += 2 * hourMs;
  await store.trash.sweep();
  assert.deepEqual(await store.inventory(), { volumes: [], unreadable: [] });
  fs.renameSync(`${disk}.away`, disk);
  time.monotonicMs += hourMs;
  await store.trash.sweep();
  assert.deepEqual(files(), []);
});

test("a reset empties the trash on every disk", async (t) => {
  const { root, files } = await setUp(t);
  assert.deepEqual(await describeVolumeRemoval(root, "is deleted"), [
    "trashed volume of PVC shop/data (1Mi) is deleted",
  ]);
  await deleteVolumes(root);
  assert.deepEqual(files(), []);
});
