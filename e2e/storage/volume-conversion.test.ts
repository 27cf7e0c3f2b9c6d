/** Converts local volumes to preallocated images, as replication does, on a small real file system without a cluster. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { FakeQuotas } from "#storage/local/node/fakes.test-support.ts";
import { holeBytes } from "#storage/local/node/image-files.ts";
import { VolumeStore } from "#storage/local/node/store.ts";
import { hostTools } from "#storage/local/node/tools.ts";
import type { Tools } from "#storage/local/node/tools.ts";
import type { Placement } from "#storage/local/plan/calls.ts";
import { mebibyte } from "#storage/local/plan/placement.ts";
import { must, skipUnlessRoot as skip } from "../harness/harness.ts";
import { removeWithMounts } from "./loop-mounts.ts";

/** Creates the volume "a" with one file. */
async function setUp(t: TestContext, parameters: Partial<Placement>) {
  const top = fs.mkdtempSync("/var/lib/volume-conversion-");
  const [disk, logicalVolume] = [join(top, "disk"), join(top, "lv")];
  fs.mkdirSync(disk);
  await must("mkfs.ext4", ["-q", "-m0", `${disk}.img`, "200M"]);
  await must("mount", ["-o", "loop", `${disk}.img`, disk]);
  const quotas = new FakeQuotas();
  async function start(tools = lvmOnFile(logicalVolume)): Promise<VolumeStore> {
    const started = new VolumeStore({
      directory: disk,
      clock: systemClock,
      logger: silentLogger,
      quotas,
      tools,
    });
    await started.start();
    return started;
  }
  const store = await start();
  t.after(() => store.closeAll(() => true).finally(() => removeWithMounts(top)));
  const placement: Placement = { fsType: "ext4", overcommit: 1, ...parameters };
  await store.create({ id: "a", owner: "a", sizeBytes: 16 * mebibyte, isBlock: false, placement });
  const file = join(await store.open("a", false, []), "file");
  fs.writeFileSync(file, "content", { mode: 0o600 });
  fs.chownSync(file, 999, 999);
  await store.close("a");
  async function assertIntact(storedAs: "image" | "data", from = store): Promise<void> {
    const path = join(await from.open("a", false, []), "file");
    const { uid, mode } = fs.statSync(path);
    assert.deepEqual([fs.readFileSync(path, "utf8"), uid, mode & 0o777], ["content", 999, 0o600]);
    await from.close("a");
    assert.deepEqual(fs.readdirSync(join(disk, "a")).sort(), [storedAs, "volume.json"]);
  }
  return { store, start, disk, logicalVolume, quotas, assertIntact };
}

/** Stores the logical volume disks/a in a file, because not every test kernel has the device mapper. */
function lvmOnFile(path: string): Tools {
  return {
    has: () => true,
    async run(argv, options) {
      const [program, command] = argv;
      if (program !== "lvm" && program !== "blkdiscard")
        return hostTools.run(
          argv.map((each) => each.replace("/dev/disks/a", path)),
          options,
        );
      if (command === "vgs") return String(100 * mebibyte);
      if (command === "lvs")
        return argv.includes("lv_name=a") && fs.existsSync(path) ? String(fs.statSync(path).size) : "";
      if (command === "lvremove") fs.rmSync(path);
      if (argv.includes("--size"))
        await must("truncate", ["-s", argv[argv.indexOf("--size") + 1]!.slice(0, -1), path]);
      return "";
    },
  };
}

for (const parameters of [
  { enforcement: "none" },
  { enforcement: "quota" },
  { enforcement: "image", overcommit: 2 },
  { volumeGroup: "disks" },
] as const)
  test(`converts ${JSON.stringify(parameters)} once there is space`, { skip }, async (t) => {
    const { store, disk, logicalVolume, quotas, assertIntact } = await setUp(t, parameters);
    const { bavail, bsize } = fs.statfsSync(disk);
    await must("fallocate", ["-l", String(bavail * bsize - 4 * mebibyte), join(disk, ".filler")]);
    await assert.rejects(store.checkConversion("a"), /is required|too little free space/);
    await assert.rejects(store.convertToImage("a"), /is required|too little free space/);
    fs.rmSync(join(disk, ".filler"));
    await store.open("a", false, []);
    await store.checkConversion("a");
    await assert.rejects(store.convertToImage("a"), /in use/);
    await store.close("a");
    await store.convertToImage("a");
    assert.equal(await holeBytes(await store.get("a")), 0);
    assert.deepEqual([quotas.limits.size, fs.existsSync(logicalVolume)], [0, false]);
    await assertIntact("image");
  });

test("a directory that exceeds its size is converted only after an expansion", { skip }, async (t) => {
  const { store, disk, assertIntact } = await setUp(t, { enforcement: "none" });
  fs.writeFileSync(join(disk, "a/data/large"), Buffer.alloc(20 * mebibyte, 1));
  await assert.rejects(store.convertToImage("a"), /expand the PVC first/);
  await store.grow("a", 24 * mebibyte);
  await store.convertToImage("a");
  await assertIntact("image");
});

test(
  "a directory with more files than its image would hold is refused before its pods stop",
  { skip },
  async (t) => {
    const { store, disk } = await setUp(t, { enforcement: "none" });
    await must("sh", ["-ec", 'cd "$0"; seq 16384 | xargs touch', join(disk, "a/data")]);
    await assert.rejects(store.checkConversion("a"), /has 16386 files, .* expand the PVC first/);
  },
);

for (const [stage, program, survivor] of [
  ["formatting", "mkfs.ext4", "data"],
  ["copying", "bash", "data"],
  ["removing the old data", "true", "image"],
] as const)
  test(`a crash while ${stage} leaves only the ${survivor}`, { skip }, async (t) => {
    const { start, assertIntact } = await setUp(t, { enforcement: "quota" });
    const crashed = Promise.withResolvers<void>();
    const crashing = await start({
      ...hostTools,
      run: (argv, options) =>
        argv[0] === program ? new Promise(() => crashed.resolve()) : hostTools.run(argv, options),
    });
    await Promise.race([crashing.convertToImage("a").then(() => assert.fail("no crash")), crashed.promise]);
    await assertIntact(survivor, await start());
  });
