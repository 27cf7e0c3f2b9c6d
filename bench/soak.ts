/**
 * Checks that nothing grows without bound. Three nodes create and delete pods, Jobs, Services and volumes for three
 * hours, and the leader changes every five minutes. No process restarts, so each one keeps whatever it leaks.
 *
 *     npm run bench -- soak [--seconds 10800] [--rounds 720]
 *
 * By default, a round starts every 15 s. With more rounds than that, several run at the same time.
 */
import { setTimeout as delay } from "node:timers/promises";
import { readClusterStatus, withApi } from "#lab/drill/cluster.ts";
import { waitFor } from "../e2e/harness/harness.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { launcher, startLab } from "./lab/lab.ts";
import { gauges, sample } from "./soak/gauges.ts";
import { judge, periods } from "./soak/verdict.ts";
import { churnOnce } from "./soak/workload.ts";
import { median, printTable } from "./table.ts";

const options = benchOptions({ seconds: 10_800, rounds: 0 });
/** A fixed rate keeps the trash and the history at one size, whatever the machine's speed. */
const stepMs = 15_000;
const roundsPerLeader = 20;
const steps = Math.max(periods, Math.round((options.seconds * 1000) / stepMs));
const rounds = options.rounds || steps;

const lab = await startLab();
// By default, the trash, the history and the audit log take days to reach their limits.
await lab.mustRun("n1", [launcher, "up", "--volume-trash", "1m", "--undo-history", "10m"]);
for (const { name } of lab.status())
  await lab.mustRun(name, [launcher, "up", "--audit-log-maxsize", "1", "--audit-log-maxbackup", "1"]);
const samples = Array.from({ length: periods }, (): number[][] => []);
const startMs = performance.now();
let started = 0;
let leaderChanges = 0;
for (let step = 0; step < steps; step++) {
  const length = Math.ceil((rounds * (step + 1)) / steps) - started;
  const namespaces = Array.from({ length }, () => `soak-${++started}`);
  await Promise.all([
    ...namespaces.map((namespace) => withApi(lab, (api) => churnOnce(api, namespace))),
    delay(stepMs),
  ]);
  const values = await sample(lab);
  samples[Math.floor((periods * step) / steps)]!.push(values);
  logProgress(`round ${started}: ${values.map(Math.round).join(", ")}`);
  if (started < (leaderChanges + 1) * roundsPerLeader) continue;
  await changeLeader();
  leaderChanges++;
}

const rows = gauges.map((gauge, index) => {
  const medians = samples.map((period) => median(period.map((each) => each[index]!)));
  const { limit, lastHourGrowth, hasPassed } = judge(medians, gauge, lab.status().length);
  if (!hasPassed) process.exitCode = 1;
  const figures = [...medians, limit].map((each) => each.toFixed(0));
  return [gauge.label, ...figures, `${(100 * lastHourGrowth).toFixed(1)} %`, hasPassed ? "passed" : "failed"];
});
const tookSeconds = Math.round((performance.now() - startMs) / 1000);
printTable(
  `${rounds} rounds and ${leaderChanges} leader changes in ${tookSeconds} s: the median of each sixth, summed over three nodes`,
  [
    "metric",
    "first",
    "second",
    "third",
    "fourth",
    "fifth",
    "last",
    "limit for the last",
    "fourth to last",
    "result",
  ],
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
