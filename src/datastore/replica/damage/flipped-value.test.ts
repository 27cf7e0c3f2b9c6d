/** Tests that a replica detects a bit flip in a stored value, stops, and fetches a new copy. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { TestCluster } from "../cluster.test-support.ts";

test("a corrupt value is never served, and its replica rejoins with a new copy", async () => {
  const cluster = await TestCluster.start(3);
  try {
    const value = Buffer.from("whole");
    await cluster.handle(0).backend.transact(putTransaction("/k", value));
    const victim = ((await cluster.leader()) + 1) % 3;
    const { memberId: old } = cluster.handle(victim);
    const read = async () =>
      (await cluster.handle(victim).backend.range({ key: "/k", serializable: true })).kvs[0];
    const isIntact = async () =>
      Buffer.from((await read().catch(() => undefined))?.value ?? []).equals(value);
    await until(isIntact, "the value");
    await cluster.handle(victim).stop();
    const database = new DatabaseSync(join(cluster.dataDir(victim), "state.db"));
    database.prepare("UPDATE history SET value = ? WHERE key = '/k'").run(Buffer.from("whale"));
    database.close();
    await cluster.restart(victim);
    const isDetected = async () =>
      /^trivet_replica_scrub_damage_total 1$/m.test(await cluster.handle(victim).metrics());
    await until(isDetected, "the scrubber to find the corruption");
    await until(isIntact, "the value from another member");
    await until(
      () => Promise.resolve(existsSync(join(cluster.dataDir(victim), "damage.txt"))),
      "the corruption marker",
    );
    await cluster.handle(victim).kill();
    await cluster.restart(victim);
    assert.notEqual(cluster.handle(victim).memberId, old);
    await until(isIntact, "a new copy");
  } finally {
    await cluster.close();
  }
});
