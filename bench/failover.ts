/**
 * Measures how long writes pause after kill -9 of the leader: the time until a client of another member has a write
 * acknowledged. The killed member restarts before the next round. At the end, every acknowledged write is verified.
 *
 *     npm run bench -- failover [--quick] [--rounds 15]
 */
import type { FailoverCluster } from "./datastore/cluster-interface.ts";
import { startBoth } from "./datastore/cluster.ts";
import { DqliteCluster } from "./datastore/dqlite-cluster.ts";
import { countLost, interruptLeader } from "./datastore/interrupt.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { installPeer } from "./datastore/peers.ts";
import { percentile } from "./datastore/percentile.ts";
import { Scratch } from "./datastore/scratch.ts";
import { pauseAfter } from "./datastore/steady-writes.ts";
import type { Acknowledged } from "./datastore/steady-writes.ts";
import { median, printTable } from "./table.ts";

const { rounds } = benchOptions({ seconds: 0, rounds: 15 });
/** How long writes continue after the kill. etcd needs 1 to 2 s for each attempt at an election, and dqlite 3 to 6 s. */
const observeMs = { Trivet: 3000, etcd: 7000, dqlite: 15_000 };
const rows: string[][] = [];

const scratch = new Scratch("failover");
const clusters: FailoverCluster[] = await startBoth(scratch);
if (await installPeer("dqlite")) clusters.push(await DqliteCluster.start(scratch, 3));
const pausesMs = new Map<FailoverCluster, number[]>(clusters.map((cluster) => [cluster, []]));
const written = new Map<FailoverCluster, Acknowledged[]>(clusters.map((cluster) => [cluster, []]));
for (let round = 1; round <= rounds; round++) {
  for (const cluster of clusters) {
    const { writes, faultMs } = await interruptLeader(cluster, 4, observeMs[cluster.name], (leader) =>
      cluster.kill(leader),
    );
    const pauseMs = pauseAfter(writes, faultMs);
    pausesMs.get(cluster)?.push(pauseMs);
    written.get(cluster)?.push(...writes);
    logProgress(`kill ${round}/${rounds} ${cluster.name}: ${pauseMs.toFixed(0)} ms`);
  }
}
for (const cluster of clusters) {
  const pauses = pausesMs.get(cluster) ?? [];
  const acknowledged = written.get(cluster) ?? [];
  const lost = await countLost(cluster, acknowledged);
  const cells = [median(pauses), percentile(pauses, 0.99)].map((pauseMs) => `${pauseMs.toFixed(0)} ms`);
  rows.push([cluster.name, ...cells, `${lost} of ${acknowledged.length}`]);
  if (lost > 0) process.exitCode = 1;
  await cluster.close();
}
printTable(
  `kill -9 of the leader until the next acknowledged write (target 800 ms, p99 1.5 s); ${rounds} kills`,
  ["system", "median", "p99", "acknowledged writes lost"],
  rows,
);
