/**
 * Checks that random operations delete volume data only on request. The code under test is the data guard, which keeps
 * `trivet rollback`, `undelete` and `restore` from deleting volume data. Even seeds enable the volume trash.
 * `VOLUME_SEEDS=200` runs more seeds.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { VolumeCluster } from "./cluster.test-support.ts";
import type { Unguarded } from "./cluster.test-support.ts";
import { RandomUser } from "./random-user.test-support.ts";

const seeds = Number(process.env["VOLUME_SEEDS"] ?? 4);
const operations = 50;
const searchedSeedsMax = 100;

/** Resolves with the operations that led to a loss, if there was one. */
async function findLoss(seed: number, unguarded?: Unguarded): Promise<string | undefined> {
  await using cluster = await new VolumeCluster(seed, unguarded).start();
  if (unguarded === undefined ? seed % 2 === 0 : unguarded === "trash") await cluster.enableTrash();
  const user = new RandomUser(cluster, seed);
  for (let count = 0; count < operations; count++) {
    const lost = await user.step();
    assert.deepEqual(cluster.errors, [], user.trace.join("\n"));
    if (lost.length > 0) return [...user.trace, `lost ${lost.join(", ")}`].join("\n");
  }
  return undefined;
}

for (let seed = 1; seed <= seeds; seed++)
  test(`seed ${seed}: no data is deleted without a request`, async () =>
    assert.ifError(await findLoss(seed)));

// A seed takes seconds, so each search starts at one that is known to lose data.
for (const [unguarded, firstSeed] of [
  ["undo", 3],
  ["restore", 2],
  ["trash", 4],
] as const)
  test(`a loss is found when ${unguarded} bypasses the guard`, async (t) => {
    let seed: number = firstSeed;
    while ((await findLoss(seed, unguarded)) === undefined)
      assert.ok(++seed <= searchedSeedsMax, "no seed lost data");
    t.diagnostic(`found by seed ${seed}`);
  });
