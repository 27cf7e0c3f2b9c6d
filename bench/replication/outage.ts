/** Measures how long PostgreSQL acknowledges no write after the node with one of its copies loses power. */
import { sleep } from "#lib/async/wait.ts";
import type { GuestCluster } from "../../e2e/guests/cluster.ts";
import { Database, databaseName, mountPointOnNode } from "../../e2e/guests/database.ts";
import { Ledger } from "../../e2e/guests/ledger.ts";
import { enableReplication, ObservedVolume } from "../../e2e/storage/replicated/volume.ts";
import type { Pair } from "../../e2e/storage/replicated/volume.ts";
import { logProgress } from "../datastore/options.ts";
import { median, printTable } from "../table.ts";

const targetSeconds = { primary: 45, secondary: 8 };
/** Lets the node that has just booted finish starting. */
const settleMs = 10_000;
/** The worst case for a stall: a checkpoint fills DRBD's socket just before DRBD notices that its peer is gone. */
const fillSendBuffer = `sleep 1.5; dd if=/dev/zero of=${mountPointOnNode}/burst bs=8M count=1 oflag=direct`;

export async function measureOutage(cluster: GuestCluster, role: keyof Pair, rounds: number): Promise<void> {
  await enableReplication(cluster);
  const database = new Database(cluster);
  await database.create({ storageClass: "replicated", size: "256Mi" });
  const volume = await ObservedVolume.of(cluster, databaseName);
  using ledger = await Ledger.start(database, cluster.guests);
  const outages: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const pair = await volume.waitUntilHealthy();
    const victim = pair[role];
    await sleep(settleMs);
    const { atMs } = await ledger.waitForWrite();
    await victim.cutPower();
    if (role === "secondary") await pair.primary.must(fillSendBuffer);
    await ledger.waitForWrite();
    outages.push(ledger.longestGapMs(atMs) / 1000);
    logProgress(`power cut of the ${role}, ${victim.name}: ${outages.at(-1)} s`);
    await ledger.verify();
    await victim.powerOn();
    await cluster.waitUntilReady();
  }
  const cells = [median(outages), Math.max(...outages), targetSeconds[role]].map(
    (each) => `${each.toFixed(1)} s`,
  );
  printTable(
    `Time without writes after a power cut of the ${role}`,
    ["rounds", "median", "longest", "target"],
    [[String(rounds), ...cells]],
  );
  await database.remove();
}
