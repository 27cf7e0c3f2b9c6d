/**
 * Measures watch latency for 100 watchers at 1,000 writes per second, with the writer on the leader and the watchers on
 * a follower. With separate keys, the watchers receive 1,000 events per second in total; when each watches all keys,
 * they receive 100,000.
 *
 *     npm run bench -- watch-lag [--quick] [--seconds 5] [--rounds 3]
 */
import { monotonicMs } from "#lab/processes.ts";
import { withBothClusters } from "./datastore/cluster.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { Scratch } from "./datastore/scratch.ts";
import { lagOf } from "./datastore/watch-lag.ts";
import type { WatchLag } from "./datastore/watch-lag.ts";
import { median, printTable } from "./table.ts";

const { seconds, rounds } = benchOptions({ seconds: 5, rounds: 3 });
const settings = { watchers: 100, writesPerSecond: 1000, durationMs: seconds * 1000, valueBytes: 1024 };
/** Time for the watches to be established. */
const settleMs = 1000;
const variants = [
  { label: "separate keys, in process", inProcess: true, shared: false, sides: ["Trivet"] },
  { label: "separate keys, gRPC", inProcess: false, shared: false, sides: ["Trivet", "etcd"] },
  { label: "all keys, in process", inProcess: true, shared: true, sides: ["Trivet"] },
  { label: "all keys, gRPC", inProcess: false, shared: true, sides: ["Trivet", "etcd"] },
];
const lags = new Map<string, WatchLag[]>();

await withBothClusters(new Scratch("watch-lag"), async (clusters) => {
  for (let round = 1; round <= rounds; round++) {
    for (const { label, inProcess, shared, sides } of variants) {
      for (const cluster of clusters.filter(({ name }) => sides.includes(name))) {
        const leader = await cluster.leader();
        const follower = (leader + 1) % cluster.size;
        const driver = (member: number) =>
          inProcess ? cluster.directDriver(member) : cluster.grpcDriver(member);
        const startMs = monotonicMs() + settleMs;
        const load = { ...settings, shared, startMs, prefix: `/watched/${Math.round(startMs)}/` };
        const [writes, observations] = await Promise.all([
          driver(leader)("paceWrites", load),
          driver(follower)("observe", load),
        ]);
        const lag = lagOf(load, writes, observations);
        const key = `${cluster.name} ${label}`;
        lags.set(key, [...(lags.get(key) ?? []), lag]);
        logProgress(
          `round ${round}/${rounds} ${key}: p99 ${lag.afterResponse.p99Ms.toFixed(1)} ms after the response`,
        );
      }
    }
  }
});

const rows = variants.flatMap(({ label, sides }) =>
  sides.map((side) => {
    const measured = lags.get(`${side} ${label}`) ?? [];
    const medianOf = (metric: (lag: WatchLag) => number, digits = 1) =>
      median(measured.map(metric)).toFixed(digits);
    return [
      `${side}: ${label}`,
      medianOf((lag) => lag.writesPerSecond, 0),
      `${medianOf((lag) => lag.afterResponse.p50Ms)} / ${medianOf((lag) => lag.afterResponse.p99Ms)}`,
      `${medianOf((lag) => lag.afterSending.p50Ms)} / ${medianOf((lag) => lag.afterSending.p99Ms)}`,
      medianOf((lag) => lag.missed, 0),
      side === "Trivet" ? "10 ms" : "",
    ];
  }),
);
printTable(
  `Watch latency with ${settings.watchers} watchers, three members; medians of ${rounds} rounds of ${seconds} s`,
  [
    "system, watched keys",
    "writes per second",
    "p50 / p99 ms after the write's response",
    "p50 / p99 ms after sending",
    "missed",
    "target (p99)",
  ],
  rows,
);
