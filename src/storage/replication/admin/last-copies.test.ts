import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { copyFilesOf } from "#storage/local/node/image-files.ts";
import { VolumeStore } from "#storage/local/node/store.ts";
import { writeCopyFile } from "../node/copy-files.ts";
import { findOwnLastReplicas, readOwnLastReplicas } from "./last-copies.ts";

test("without the cluster, only a copy that is known to be stale may be deleted", async (t) => {
  const dataDir = temporaryDirectory(t);
  const store = new VolumeStore({
    directory: join(dataDir, "storage"),
    clock: systemClock,
    logger: silentLogger,
  });
  await store.start();
  const placement = { enforcement: "none", fsType: "ext4", overcommit: 1 } as const;
  await store.create({ id: "a", owner: "shop/data", placement, sizeBytes: 1, isBlock: false });
  const volume = await store.get("a");
  const describe = async () => (await readOwnLastReplicas(dataDir, assert.fail)).join();
  assert.equal(await describe(), "");

  for (const [current, sync, count] of [
    [["n1"], "none", 1],
    [["n1", "n2"], "none", 1],
    [["n2"], "complete", 1],
    [["n2"], "started", 0],
  ] as const) {
    const known = { epoch: 1, primary: current[0], current: [...current] };
    await writeCopyFile(volume, { secret: "", known, sync, isAbandoned: false });
    assert.equal(
      (await findOwnLastReplicas(dataDir, "n1", undefined)).length,
      count,
      `${current.join()} ${sync}`,
    );
  }
  assert.match(await describe(), /shop\/data/);
  writeFileSync(copyFilesOf(volume).state, "{");
  assert.match(await describe(), /copy.json/);
});
