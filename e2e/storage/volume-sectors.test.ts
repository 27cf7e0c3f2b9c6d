/** Tests the loop devices that DRBD would get, on real disks with both sector sizes. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { imageOf } from "#storage/local/node/image-files.ts";
import { VolumeStore } from "#storage/local/node/store.ts";
import type { Volume } from "#storage/local/node/volume-records.ts";
import { allocateMetadata, withLoopDevices } from "#storage/replication/node/copy-files.ts";
import { firstSectorBytes } from "#storage/replication/node/sectors.ts";
import { must, skipUnlessRoot } from "../harness/harness.ts";
import { waitForLoopDevices } from "./loop-mounts.ts";

const skip = skipUnlessRoot || (!["mkfs.ext4", "mkfs.xfs"].every(findExecutable) && needs.debianPackages);
/** The formats of releases up to 0.3.0. */
const oldFormats = { ext4: ["-F", "-b", "1024"], xfs: ["-f", "-s", "size=512"] };

for (const diskSectorBytes of [512, 4096])
  test(`new and old volumes work on a disk with ${diskSectorBytes}-byte sectors`, { skip }, async (t) => {
    const store = await storeOnDisk(t, diskSectorBytes);
    const small = diskSectorBytes === 512 ? "512 direct" : "512 synchronous";
    for (const fsType of ["ext4", "xfs"] as const) {
      const placement = { fsType, overcommit: 1 };
      await store.create({ id: fsType, owner: "", placement, sizeBytes: 1, isBlock: false });
      const volume = await store.get(fsType);
      if (fsType === "ext4") assert.match(await must("dumpe2fs", ["-h", imageOf(volume)]), /has_journal/);
      const asNew = (each: Volume) => ({ ...each, sectorBytes: firstSectorBytes(each) });
      assert.equal(await attachAndMount(asNew(volume)), `${diskSectorBytes} direct`);
      assert.equal(await attachAndMount({ ...volume, sectorBytes: 4096 }), "4096 direct");
      assert.equal(await attachAndMount(asNew({ ...volume, isBlock: true })), small);
      await must(`mkfs.${fsType}`, ["-q", ...oldFormats[fsType], imageOf(volume)]);
      assert.equal(await attachAndMount(volume), small);
      await store.remove(fsType);
    }
  });

test("no write is cached if the local volume's loop device still exists", { skip }, async (t) => {
  const store = await storeOnDisk(t, 512);
  const placement = { fsType: "ext4", overcommit: 1 } as const;
  await store.create({ id: "one", owner: "", placement, sizeBytes: 1, isBlock: false });
  const volume = await store.get("one");
  await must("losetup", ["--find", imageOf(volume)]);
  assert.equal(await attachAndMount(volume), "512 synchronous");
});

async function storeOnDisk(t: TestContext, sectorBytes: number): Promise<VolumeStore> {
  const top = fs.mkdtempSync("/var/lib/volume-sectors-");
  const [image, directory] = [join(top, "image"), join(top, "disk")];
  await must("truncate", ["-s", "1G", image]);
  await must("mkfs.ext4", ["-q", image]);
  const disk = (await must("losetup", ["--find", "--show", `--sector-size=${sectorBytes}`, image])).trim();
  t.after(async () => {
    await must("umount", ["--lazy", directory]).finally(() => must("losetup", ["--detach", disk]));
    fs.rmSync(top, { recursive: true });
  });
  await must("mount", ["-o", "X-mount.mkdir", disk, directory]);
  return new VolumeStore({ directory, clock: systemClock, logger: silentLogger });
}

/** Returns the device's sector size, and how it writes. */
async function attachAndMount(volume: Volume): Promise<string> {
  let columns = "";
  await allocateMetadata(volume);
  await withLoopDevices(volume, async (device) => {
    const script = `mkdir "$2"; mount "$1" "$2"; date >"$2/file"; umount "$2"; rmdir "$2"`;
    await must("sh", ["-ec", script, "sh", device, join(volume.directory, "test")]);
    columns = await must("losetup", ["--noheadings", "--raw", "--output", "LOG-SEC,DIO", device]);
  });
  // The next attachment would reuse a remaining device, with its settings.
  await waitForLoopDevices(volume.directory);
  const [sectorBytes, direct] = columns.trim().split(" ");
  const isSynchronous = /^\S*S/.test(await must("lsattr", [imageOf(volume)]));
  return `${sectorBytes} ${direct === "1" ? "direct" : isSynchronous ? "synchronous" : "cached"}`;
}
