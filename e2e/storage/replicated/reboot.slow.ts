/** Reboots three guests in turn while PostgreSQL writes to a replicated volume. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import type { Reboot } from "#ops/reboot/record.ts";
import { postgresPrograms } from "../../../scripts/test-programs/clients.ts";
import { GuestCluster } from "../../guests/cluster.ts";
import { Database, databaseName } from "../../guests/database.ts";
import { Ledger } from "../../guests/ledger.ts";
import { skipUnlessRoot } from "../../harness/harness.ts";
import { enableReplication, ObservedVolume } from "./volume.ts";

const skip = skipUnlessRoot || (!postgresPrograms.isInstalled && needs.condaForge);
const cluster = new GuestCluster();
const database = new Database(cluster);

// One ledger must survive every step.
test("rolling reboots lose no write", { skip }, (t) =>
  cluster.use(async () => {
    await enableReplication(cluster);
    await database.create({ storageClass: "replicated", size: "256Mi" });
    const volume = await ObservedVolume.of(cluster, databaseName);
    await volume.waitUntilHealthy();
    using ledger = await Ledger.start(database, cluster.guests);
    const [n1, n2, n3] = [cluster.guest("n1"), cluster.guest("n2"), cluster.guest("n3")];

    await t.test("each node reboots once, including the one that ran the command", async () => {
      const { atMs } = await ledger.waitForWrite();
      assert.deepEqual(
        await rebootsOf("done", () => n1.run("trivet reboot --cluster", { timeoutMs: 1_800_000 })),
        [1, 1, 1],
      );
      assert.doesNotMatch(await cluster.kubectl(["get", "nodes"]), /NotReady|SchedulingDisabled/);
      console.log(`writes paused for at most ${ledger.longestGapMs(atMs)} ms`);
    });

    await t.test("a budget stops the reboot", async () => {
      const primary = await database.node();
      await cluster.kubectl([
        "create",
        "pdb",
        "database",
        `--selector=app=${databaseName}`,
        "--min-available=1",
      ]);
      const command = () =>
        assert.rejects(
          primary.must("touch /run/reboot-required; trivet reboot --cluster --required --timeout 20s"),
          /cannot be evicted: The disruption budget database/,
        );
      assert.deepEqual(await rebootsOf("failed", command), [0, 0, 0]);
      await primary.must("rm /run/reboot-required; trivet reboot --cancel");
      await cluster.kubectl(["delete", "pdb", "database"]);
    });

    await t.test("a maintenance window reboots the node that asks", async () => {
      const open = () => n2.must("touch /run/reboot-required; trivet settings set reboot-window=00:00-00:00");
      assert.deepEqual(await rebootsOf("done", open), [0, 1, 0]);
      await n1.must("trivet settings unset reboot-window");
    });

    await t.test("a node that does not return stops the reboot", async () => {
      const { resets } = n3;
      async function rebootAndLose(): Promise<void> {
        await n3.must("touch /run/reboot-required");
        const command = n1.run("trivet reboot --cluster --required --timeout 90s", { timeoutMs: 900_000 });
        await until(() => n3.resets > resets, "n3 to reboot", { timeoutMs: 600_000 });
        await n3.cutPower();
        assert.equal((await command).code, 1);
      }
      await rebootsOf("failed", rebootAndLose);
      assert.match(
        (await n1.run("trivet status")).stdout,
        /rolling reboot: stopped, because n3 has not returned/,
      );
      await n1.must("trivet reboot --cancel");
      await n3.powerOn();
    });

    await volume.waitUntilHealthy();
    await ledger.waitForWrite();
    console.log(`all ${await ledger.verify()} rows exist`);
    await database.remove();
  }),
);

/** Waits for the rolling reboot that `begin` causes, and returns how often each guest has rebooted. */
async function rebootsOf(expected: Reboot["state"], begin: () => Promise<unknown>): Promise<number[]> {
  const read = async () => (await cluster.get<{ reboot?: Reboot }>("/trivet/v1/reboot")).reboot;
  const [last, before] = [await read(), cluster.guests.map(({ resets }) => resets)];
  await begin();
  const { state, reason } = await until(
    async () => {
      const reboot = await read().catch(() => undefined);
      return (
        reboot !== undefined && reboot.revision !== last?.revision && reboot.state !== "running" && reboot
      );
    },
    "the rolling reboot to end",
    { timeoutMs: 1_800_000, intervalMs: 2_000 },
  );
  assert.equal(state, expected, String(reason));
  return cluster.guests.map(({ resets }, index) => resets - before[index]!);
}
