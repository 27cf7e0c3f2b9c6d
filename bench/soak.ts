/**
 * Checks that nothing grows without bound. Three nodes create and delete pods, Jobs, Services and volumes for two hours,
 * and the leader changes every five minutes. No process restarts, so each one keeps whatever it leaks.
 *
 *     npm run bench -- soak [--seconds 7200]
 */
import { setTimeout as delay } from "node:timers/promises";
import { readClusterStatus, withApi } from "#lab/drill/cluster.ts";
import { waitFor } from "../e2e/harness/harness.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { launcher, startLab } from "./lab/lab.ts";
import { gauges, sample } from "./soak/gauges.ts";
import { churnOnce } from "./soak/workload.ts";
import { median, printTable } from "./table.ts";

const { seconds } = benchOptions({ seconds: 7200, rounds: 1 });
const periods = 4;
/** A fixed rate keeps the trash and the history at one size, whatever the machine's speed. */
const roundIntervalMs = 15_000;
const leaderChangeIntervalMs = 300_000;
/** From the second period to the last. The first is the warm-up. */
const maxGrowth = 0.1;

const lab = await startLab();
// By default, the trash, the history and the audit log take days to reach their limits.
await lab.mustRun("n1", [launcher, "up", "--volume-trash", "1m", "--undo-history", "10m"]);
for (const { name } of lab.status())
  await lab.mustRun(name, [launcher, "up", "--audit-log-maxsize", "1", "--audit-log-maxbackup", "1"]);
const samples = Array.from({ length: periods }, (): number[][] => []);
const startMs = performance.now();
const periodNow = (): number => Math.floor((periods * (performance.now() - startMs)) / 1000 / seconds);
let rounds = 0;
let leaderChanges = 0;
for (let period = 0; period < periods; period = periodNow()) {
  await Promise.all([withApi(lab, (api) => churnOnce(api, `soak-${++rounds}`)), delay(roundIntervalMs)]);
  samples[period]!.push(await sample(lab));
  logProgress(`round ${rounds}: ${samples[period]!.at(-1)!.map(Math.round).join(", ")}`);
  if (performance.now() - startMs < (leaderChanges + 1) * leaderChangeIntervalMs) continue;
  await changeLeader();
  leaderChanges++;
}

const rows = gauges.map(({ label, maxPerNode }, index) => {
  const medians = samples.map((period) => median(period.map((each) => each[index]!)));
  const limit = maxPerNode === undefined ? medians[1]! * (1 + maxGrowth) : maxPerNode * lab.status().length;
  const last = medians.at(-1)!;
  // No gauge is ever 0 on a running node, so that value means that the gauge is broken.
  if (!(last > 0 && last <= limit)) process.exitCode = 1;
  return [label, ...[...medians, limit].map((each) => each.toFixed(0))];
});
printTable(
  `${rounds} rounds and ${leaderChanges} leader changes in ${seconds} s: the median of each quarter, summed over three nodes`,
  ["metric", "first", "second", "third", "last", "limit for the last"],
  rows,
);

async function changeLeader(): Promise<void> {
  const readLeader = () =>
    withApi(lab, async (api) => (await readClusterStatus(api)).highAvailability.leader);
  const old = await waitFor("a leader", async () => (await readLeader()) || undefined);
  await lab.pause(old);
  await waitFor("another leader", async () => !["", old].includes(await readLeader())).finally(() =>
    lab.resume(old),
  );
  // The old leader learns of its successor with the next heartbeat.
  await delay(2000);
}
