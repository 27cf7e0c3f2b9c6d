/** Tests loop images on small real file systems, without a cluster: reservation, usable size, checks and health. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { dirname, join } from "node:path";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { shutDownImage } from "#lab/disk-shutdown.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { VolumeStore } from "#storage/local/node/store.ts";
import { hostTools } from "#storage/local/node/tools.ts";
import type { Tools } from "#storage/local/node/tools.ts";
import type { NewVolume, Placement } from "#storage/local/plan/calls.ts";
import { bytesPerFile, mebibyte } from "#storage/local/plan/placement.ts";
import { must, run, skipUnlessRoot } from "../harness/harness.ts";
import { removeWithMounts, waitForLoopDevices } from "./loop-mounts.ts";

const skip = skipUnlessRoot || (!["mkfs.ext4", "mkfs.xfs"].every(findExecutable) && needs.debianPackages);

/** The test disk is itself a sparse image, so reservations use no space on the real host. */
async function setUp(t: TestContext, hostType: Placement["fsType"], hostSize: string) {
  const top = fs.mkdtempSync("/var/lib/volume-images-");
  const disk = join(top, "disk");
  const start = async (tools = hostTools) => {
    const started = new VolumeStore({
      directory: join(top, "storage"),
      clock: systemClock,
      logger: silentLogger,
      tools,
    });
    await started.start();
    return started;
  };
  const store = await start();
  t.after(() => store.closeAll(() => true).finally(() => removeWithMounts(top)));
  fs.mkdirSync(disk);
  await must("truncate", ["-s", hostSize, `${disk}.img`]);
  await must(`mkfs.${hostType}`, ["-q", ...(hostType === "ext4" ? ["-m0"] : []), `${disk}.img`]);
  await must("mount", ["-o", "loop", `${disk}.img`, disk]);
  const placement: Placement = { directory: disk, fsType: "ext4", overcommit: 1 };
  const imageOf = (id: string) => join(disk, id, "image");
  return {
    store,
    start,
    disk,
    placement,
    imageOf,
    create: (
      id: string,
      mebibytes: number,
      parameters: Partial<Placement> = {},
      more: Partial<NewVolume> = {},
    ) =>
      store.create({
        id,
        owner: id,
        sizeBytes: mebibytes * mebibyte,
        isBlock: false,
        placement: { ...placement, ...parameters },
        ...more,
      }),
    /** The store neither checks nor resizes offline a file system whose device still exists. */
    release: (id: string) => store.close(id).then(() => waitForLoopDevices(imageOf(id))),
    isReserved: (id: string) => fs.statSync(imageOf(id)).blocks * 512 >= fs.statSync(imageOf(id)).size,
    fillDisk: async () => {
      await run("fallocate", ["-l", String(freeBytes(disk) - mebibyte), join(disk, "filler")]);
      await run("sh", ["-c", `dd if=/dev/zero bs=1k >> ${disk}/filler; sync -f ${disk}`]);
    },
    freeDisk: () => fs.truncateSync(join(disk, "filler")),
  };
}

function freeBytes(path: string): number {
  const { bavail, bsize } = fs.statfsSync(path);
  return bavail * bsize;
}

function overwrite(directory: string, mebibytes: number): Promise<string> {
  return must("dd", [
    "if=/dev/urandom",
    `of=${directory}/file`,
    "bs=1M",
    `count=${mebibytes}`,
    "conv=fsync,notrunc",
  ]);
}

describe("volume images", { skip }, () => {
  for (const [fsType, ...sizes] of [
    ["ext4", 4, 5, 100],
    ["ext4", 16, 520, 2048],
    ["ext4", 118, 124],
    ["ext4", 500, 501],
    ["ext4", 8192, 20_480],
    ["xfs", 300, 301, 8192],
  ] as const)
    test(`${fsType} holds what was requested, and little more, at ${sizes.join(", then ")} MiB`, async (t) => {
      const { store, create, release, isReserved } = await setUp(t, "ext4", "24G");
      await create("one", sizes[0], { fsType });
      for (const size of sizes) {
        assert.equal((await store.grow("one", size * mebibyte)).sizeBytes, size * mebibyte);
        assert.ok(isReserved("one"));
        const data = await store.open("one", false, []);
        const free = freeBytes(data) / mebibyte;
        assert.ok(free >= size && free < size * 1.05 + 1, `${free} MiB for ${size}`);
        const { ffree } = fs.statfsSync(data);
        assert.ok(ffree + 12 >= (size * mebibyte) / bytesPerFile, `${ffree} inodes for ${size}`);
        await must("fallocate", ["-l", `${size}M`, join(data, "file")]);
        fs.rmSync(join(data, "file"));
        await release("one");
      }
    });

  for (const hostType of ["ext4", "xfs"] as const)
    test(`a volume, its clone and its restored snapshot stay writable on a full ${hostType} disk`, async (t) => {
      const { store, create, isReserved, fillDisk } = await setUp(t, hostType, "300M");
      await create("one", 16);
      const source = await store.open("one", false, ["discard"]);
      await overwrite(source, 6);
      await store.snapshot({ id: "snap", owner: "snap", source: "one" });
      await create("clone", 16, {}, { source: "one" });
      await create("restored", 24, {}, { source: "snap" });
      const ids = ["one", "clone", "restored"];
      const paths = await Promise.all(ids.map((id) => store.open(id, false, [])));
      for (const path of paths) {
        await must("cmp", [join(source, "file"), join(path, "file")]);
        await run("fstrim", [dirname(path)]);
      }
      assert.deepEqual([...ids, "snap"].map(isReserved), [true, true, true, false]);
      await fillDisk();
      for (const path of paths) await overwrite(path, 16);
      for (const id of ids) assert.equal(await store.checkHealth(id, []), undefined);
    });

  test("neither mkfs nor a zeroing request frees the space of an expanded block volume", async (t) => {
    const { store, create, isReserved } = await setUp(t, "ext4", "64M");
    await create("raw", 4, {}, { isBlock: true });
    const device = await store.open("raw", true, []);
    await store.grow("raw", 8 * mebibyte);
    await must("mkfs.ext4", ["-q", device]);
    await run("fallocate", ["--punch-hole", "-l", "4M", device]);
    assert.ok(isReserved("raw"));
  });

  test("a start leaves the modification time of a replicated volume's copy, which dates its last write", async (t) => {
    const { store, start, create, imageOf, isReserved } = await setUp(t, "ext4", "64M");
    await create("copy", 4, {}, { isBlock: true });
    await store.update("copy", async (volume) => ({ ...volume, drbdMinor: 0 }));
    fs.utimesSync(imageOf("copy"), 1000, 1000);
    // `untrash` waits for the lock that the recovery holds.
    const restart = async () => (await start()).untrash("copy");
    await restart();
    assert.equal(fs.statSync(imageOf("copy")).mtimeMs, 1_000_000);
    await must("fallocate", ["--punch-hole", "-l", "1M", imageOf("copy")]);
    await restart();
    assert.ok(isReserved("copy"));
  });

  test("reserved space is counted once, and the published capacity can be claimed", async (t) => {
    const { store, create, placement, disk, imageOf } = await setUp(t, "ext4", "1G");
    await create("one", 600);
    const unenforced = { ...placement, enforcement: "none" } as const;
    for (const overcommit of [1, 2])
      assert.ok(
        Math.abs((await store.capacity({ ...unenforced, overcommit })) - overcommit * freeBytes(disk)) <=
          mebibyte,
      );
    await store.snapshot({ id: "snap", owner: "snap", source: "one" });
    await create("rest", (await store.capacity(placement)) / mebibyte);
    await store.remove("rest");
    await create("sparse", 100, { overcommit: 2 });
    const capacityBytes = await store.capacity(placement);
    fs.writeFileSync(join(dirname(imageOf("sparse")), "volume.json"), "{");
    assert.equal(await store.capacity(placement), capacityBytes, "an unreadable record frees nothing");
  });

  test("existing sparse and reflinked images are reserved at start, or as soon as they fit", async (t) => {
    const { store, start, create, disk, imageOf, isReserved, fillDisk, freeDisk } = await setUp(
      t,
      "xfs",
      "300M",
    );
    for (const id of ["idle", "busy"]) {
      await create(id, 16, { overcommit: 2 });
      await overwrite(await store.open(id, false, []), 8);
      await store.snapshot({ id: `snap-${id}`, owner: id, source: id });
      await must("sed", ["-i", 's/"overcommit": 2/"overcommit": 1/', join(disk, id, "volume.json")]);
    }
    await store.close("idle");
    await fillDisk();
    const upgraded = await start();
    assert.equal((await upgraded.checkHealth("busy", []))?.type, "VolumeNotReserved");
    await upgraded.close("idle");
    freeDisk();
    assert.equal(await upgraded.checkHealth("busy", []), undefined);
    assert.deepEqual(["idle", "busy"].map(isReserved), [false, true]);
    const restarted = await start();
    for (const id of ["idle", "busy"]) {
      // Closing waits for the background work that `start` began.
      await restarted.close(id);
      assert.ok(isReserved(id));
      assert.doesNotMatch(await must("filefrag", ["-v", imageOf(id)]), /shared/);
    }
  });

  test("a file system is repaired before it is mounted, or rejected if the repair is not safe", async (t) => {
    const { store, create, release, imageOf } = await setUp(t, "ext4", "64M");
    const corrupt = async (command: string) => {
      for (const each of [command, "ssv state 2"]) await must("debugfs", ["-w", "-R", each, imageOf("one")]);
    };
    await create("one", 8);
    await corrupt("sif data links_count 7");
    assert.equal(fs.statSync(await store.open("one", false, ["ro"])).nlink, 2);
    assert.equal(await store.checkHealth("one", ["ro"]), undefined);
    await release("one");
    await corrupt("clri <2>");
    await assert.rejects(store.open("one", false, []), /check failed: .* run "e2fsck -fy .*one\/image"/);
  });

  for (const fsType of ["ext4", "xfs"] as const)
    test(`a failed ${fsType} is reported, and works again after the next mount`, async (t) => {
      const { store, create, release, imageOf } = await setUp(t, "ext4", "1G");
      await create("one", 8, { fsType });
      const data = await store.open("one", false, []);
      await overwrite(data, 1);
      if (fsType === "xfs") await shutDownImage(imageOf("one"), dirname(data));
      else await run("mount", ["-o", "remount,abort", dirname(data)]);
      await assert.rejects(overwrite(data, 1));
      assert.equal((await store.checkHealth("one", []))?.type, "VolumeReadOnly");
      await release("one");
      await store.open("one", false, []);
      assert.equal(fs.statSync(join(data, "file")).size, mebibyte);
      await overwrite(data, 2);
      assert.equal(await store.checkHealth("one", []), undefined);
    });
});

for (const [hostType, enforcement] of [
  ["xfs", "image"],
  ["ext4", "none"],
] as const)
  test(`on ${hostType}, the trash gives way to a new volume and to a full disk`, { skip }, async (t) => {
    const { store, disk, placement, create } = await setUp(t, hostType, "400M");
    const ids = async () => (await store.list()).map(({ id }) => id).join();
    const freeMebibytes = () =>
      Math.floor((fs.statfsSync(disk).bavail * fs.statfsSync(disk).bsize) / mebibyte);
    const emptyBytes = await store.capacity(placement);
    for (const id of ["c", "b", "a"]) {
      const { location } = await create(id, 40, { enforcement });
      if (enforcement === "none") await must("fallocate", ["-l", "40M", join(location, "file")]);
      await store.remove(id, 3_600_000);
    }
    assert.ok(Math.abs((await store.capacity(placement)) - emptyBytes) <= mebibyte);
    // A directory's size stays committed in the trash, so that it can still be filled after an undelete.
    const committed = enforcement === "none" ? 3 * 40 : 0;
    await create("new", freeMebibytes() - committed + 10, {}, { isBlock: true });
    await store.trash.sweep();
    assert.equal(await ids(), "a,b,new");
    await must("fallocate", ["-l", `${freeMebibytes() - 5}M`, join(disk, "filler")]);
    await store.trash.sweep();
    assert.equal(await ids(), "a,new");
  });

for (const parameters of [{ overcommit: 10 }, { enforcement: "none" }] as const)
  test(`with ${JSON.stringify(parameters)}, a copy starts only if its data fits`, { skip }, async (t) => {
    const { store, create } = await setUp(t, "ext4", "64M");
    await create("one", "overcommit" in parameters ? 40 : 1, parameters);
    await overwrite(await store.open("one", false, []), 36);
    const { sizeBytes } = await store.get("one");
    await assert.rejects(store.snapshot({ id: "snap", owner: "snap", source: "one" }), /has only/);
    await assert.rejects(create("clone", sizeBytes / mebibyte, parameters, { source: "one" }), /has only/);
  });

for (const isBlock of [false, true])
  test(
    `a ${isBlock ? "block image" : "directory"} that changes during a copy yields no snapshot or clone`,
    { skip },
    async (t) => {
      const { store, start, create, placement } = await setUp(t, "ext4", "64M");
      const parameters = { overcommit: 2, ...(!isBlock && ({ enforcement: "none" } as const)) };
      await create("one", 4, parameters, { isBlock });
      const path = await store.open("one", isBlock, []);
      const run: Tools["run"] = async (argv, options) => {
        const output = await hostTools.run(argv, options);
        if (argv.includes("cp") || argv.includes("copy"))
          fs.writeFileSync(isBlock ? path : join(path, "file"), "new");
        return output;
      };
      const busy = await start({ ...hostTools, run });
      const request = { id: "copy", owner: "copy", source: "one" };
      const clone = {
        ...request,
        isBlock,
        sizeBytes: 4 * mebibyte,
        placement: { ...placement, ...parameters },
      };
      await assert.rejects(busy.snapshot(request), /PVC one was written to during the copy/);
      await assert.rejects(busy.create(clone), /PVC one was written to during the copy/);
      await store.snapshot(request);
    },
  );

test("a reflink copy needs no free space for its data", { skip }, async (t) => {
  const { store, create, disk } = await setUp(t, "xfs", "300M");
  await create("one", 20, { overcommit: 10 });
  await overwrite(await store.open("one", false, []), 16);
  await must("fallocate", ["-l", String(freeBytes(disk) - 8 * mebibyte), join(disk, "filler")]);
  await store.snapshot({ id: "snap", owner: "snap", source: "one" });
  await create("clone", 20, { overcommit: 10 }, { source: "one" });
});

test("concurrent snapshots do not count on the same free space", { skip }, async (t) => {
  const { store, create, disk } = await setUp(t, "ext4", "128M");
  const ids = ["a", "b"];
  for (const id of ids) {
    await create(id, 16);
    await overwrite(await store.open(id, false, []), 16);
  }
  await must("fallocate", ["-l", String(freeBytes(disk) - 24 * mebibyte), join(disk, "filler")]);
  const snapshots = ids.map((id) => store.snapshot({ id: `snap-${id}`, owner: id, source: id }));
  const outcomes = await Promise.all(snapshots.map((each) => each.then(() => "done", String)));
  assert.match(outcomes.sort().join(), /has only .*,done$/);
});

for (const keepForMs of [0, 3_600_000])
  test(
    `a power cut does not undo a volume's ${keepForMs ? "move to the trash" : "removal"}`,
    { skip },
    async (t) => {
      const { store, start, create, release, disk, imageOf } = await setUp(t, "ext4", "64M");
      await create("one", 8);
      await store.open("one", false, []);
      await must("sync", ["-f", disk]);
      await release("one");
      await store.remove("one", keepForMs);
      await shutDownImage(`${disk}.img`, disk);
      await must("umount", [disk]);
      await waitForLoopDevices(`${disk}.img`);
      await must("mount", ["-o", "loop", `${disk}.img`, disk]);
      await (await start()).trash.purge("one");
      assert.ok(!fs.existsSync(imageOf("one")));
    },
  );
