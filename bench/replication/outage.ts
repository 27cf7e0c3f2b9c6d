/** Measures the longest time in which PostgreSQL acknowledges no write, from an event until its volume is Healthy. */
import { sleep } from "#lib/async/wait.ts";
import type { GuestCluster } from "../../e2e/guests/cluster.ts";
import { Database, databaseName } from "../../e2e/guests/database.ts";
import { Ledger } from "../../e2e/guests/ledger.ts";
import { enableReplication, ObservedVolume, replicatedClass } from "../../e2e/storage/replicated/volume.ts";
import { logProgress } from "../datastore/options.ts";
import { median, printTable } from "../table.ts";
import type { OutageEvent, VolumeSetup } from "./events.ts";

/** Lets a node that has just booted finish starting. */
const settleMs = 5000;

export async function measureOutages(
  cluster: GuestCluster,
  events: readonly OutageEvent[],
  rounds: number,
): Promise<void> {
  await enableReplication(cluster);
  const rows: string[][] = [];
  try {
    for (const [setup, group] of Map.groupBy(events, (event) => event.setup)) {
      const database = await createDatabase(cluster, setup);
      const volume = await ObservedVolume.of(cluster, databaseName);
      using ledger = await Ledger.start(database, cluster.guests);
      for (const event of group) {
        const outages: number[] = [];
        while (outages.length < rounds) outages.push(await measureRound(cluster, volume, ledger, event));
        const times = [median(outages), Math.max(...outages)].map((each) => `${each.toFixed(1)} s`);
        rows.push([event.title, ...times, event.target ?? ""]);
      }
      await database.remove();
    }
  } finally {
    printTable("Time without writes", ["event", `median of ${rounds}`, "longest", "target"], rows);
  }
}

async function createDatabase(cluster: GuestCluster, { parameters }: VolumeSetup): Promise<Database> {
  const database = new Database(cluster);
  const storageClass = await replicatedClass(cluster, parameters);
  // On two cores, n3 shares its CPU with n1. Real copies have one each.
  await cluster.kubectl(["cordon", "n3"]);
  await database.create({ storageClass, size: "256Mi" }).finally(() => cluster.kubectl(["uncordon", "n3"]));
  return database;
}

/** Returns seconds. */
async function measureRound(
  cluster: GuestCluster,
  volume: ObservedVolume,
  ledger: Ledger,
  event: OutageEvent,
): Promise<number> {
  const pair = await volume.waitUntilHealthy();
  await sleep(settleMs);
  const { atMs } = await ledger.waitForWrite();
  await event.run(pair, cluster);
  await ledger.waitForWrite();
  await Promise.all(cluster.guests.map((guest) => guest.powerOn()));
  await cluster.waitUntilReady();
  await volume.waitUntilHealthy();
  await ledger.waitForWrite();
  const seconds = ledger.longestGapMs(atMs) / 1000;
  logProgress(`${event.title}, on ${pair.primary.name}+${pair.secondary.name}: ${seconds} s`);
  await ledger.verify();
  return seconds;
}
