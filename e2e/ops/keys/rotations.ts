/** The key rotations that every kind of cluster must pass. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import type { Cluster } from "./cluster.ts";
import { assertKeysReplaced, readKeys } from "./inventory.ts";
import { readDisturbances, waitForWorkloads } from "./workloads.ts";

/** Runs a routine rotation under writes. It must replace every key, and the workloads must not notice it. */
export async function rotateUnnoticed(t: TestContext, cluster: Cluster): Promise<void> {
  const keys = await readKeys(cluster);
  const disturbances = await readDisturbances(cluster);
  const startedMs = Date.now();
  let endedMs = startedMs;
  const writer = await cluster.underWrites(async () => {
    await cluster.trivet("n1", "rotate-keys", "--yes");
    endedMs = Date.now();
  });
  t.diagnostic(`the rotation of ${Object.keys(keys).length} keys took ${endedMs - startedMs} ms`);
  t.diagnostic(
    `${writer.count} writes, with a longest pause of ${writer.longestGapMs(startedMs, endedMs)} ms`,
  );
  await assertKeysReplaced(cluster, keys);
  await waitForWorkloads(cluster);
  assert.deepEqual(await readDisturbances(cluster), disturbances);
  assert.deepEqual(writer.errorResponses, []);
}

/** Runs an immediate rotation while these nodes are off. They must get new keys when they are switched on. */
export async function rotateWithout(t: TestContext, cluster: Cluster, offline: string[]): Promise<void> {
  const keys = await readKeys(cluster);
  const { generation } = (await cluster.rotation()).position;
  const startedMs = Date.now();
  try {
    for (const node of offline) await cluster.lab.kill(node, { power: true });
    await cluster.trivet("n1", "rotate-keys", "--yes", "--immediate");
  } finally {
    for (const node of offline) await cluster.lab.start(node);
  }
  const endedMs = Date.now();
  await cluster.waitForGeneration(generation + 1);
  t.diagnostic(
    `the rotation took ${endedMs - startedMs} ms, and the nodes' return ${Date.now() - endedMs} ms`,
  );
  await assertKeysReplaced(cluster, keys);
}
