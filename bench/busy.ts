/**
 * Counts false failure detections under CPU load. A three-node lab runs the sample applications with fencing enabled
 * and no fault. Each node runs one busy loop per host core, at Trivet's priority. All counts must be 0.
 *
 *     npm run bench -- busy [--quick] [--seconds 1800]
 */
import { readFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { setTimeout as delay } from "node:timers/promises";
import { DrillClient } from "#lab/drill/client.ts";
import { readSnapshot, withApi } from "#lab/drill/cluster.ts";
import { findStableTargets } from "#lab/drill/drill.ts";
import { countFailed } from "#lab/drill/outages.ts";
import { deploySamples } from "#lab/drill/samples.ts";
import { chooseTargets } from "#lab/drill/targets.ts";
import { nodeService } from "#lab/lab.ts";
import { isAlive, monotonicMs } from "#lab/processes.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { disturbances, watchDisturbances } from "./lab/disturbances.ts";
import { enableFencing, startLab } from "./lab/lab.ts";
import { printTable } from "./table.ts";

const { seconds } = benchOptions({ seconds: 1800, rounds: 1 });
const suspectNodeMessage = "node is unreachable, diverting traffic";
const stepMs = 60_000;

const lab = await startLab();
await enableFencing(lab);
await withApi(lab, async (api) => {
  await deploySamples(api, "n2");
  const { targets } = chooseTargets(await readSnapshot(api));
  const client = await DrillClient.start(lab.host("n3"), targets);
  await findStableTargets(client, targets);
  const seen: string[] = [];
  const stopWatching = await watchDisturbances(api, (event, subject) => {
    seen.push(event);
    logProgress(`${event}: ${subject}`);
  });
  for (const { name } of lab.hosts)
    for (let core = 0; core < availableParallelism(); core++)
      await lab.spawn(name, `load-${core}`, ["sh", "-c", "while :; do :; done"]);

  const fromMs = monotonicMs();
  const idleBeforeMs = idleMs();
  const attempts = () => targets.flatMap((target) => client.attempts(target, fromMs));
  const counts = (): [what: string, count: number][] => [
    ...disturbances.map((event): [string, number] => [event, seen.filter((each) => each === event).length]),
    [`log lines "${suspectNodeMessage}"`, suspectNodeLines().length],
    [
      "nodes that exited or were reset",
      lab.hosts.filter(({ services }) => !isAlive(services[nodeService]?.process)).length,
    ],
    [`failed connections out of ${attempts().length}`, countFailed(attempts())],
  ];
  for (let remainingMs = seconds * 1000; remainingMs > 0; remainingMs -= stepMs) {
    await delay(Math.min(stepMs, remainingMs));
    const alarms = counts().flatMap(([event, count]) => (count > 0 ? [`${event}: ${count}`] : []));
    logProgress(alarms.join("; ") || "no false alarm");
    if (alarms.length > 0) process.exitCode = 1;
  }
  stopWatching();
  client.stop();
  for (const line of suspectNodeLines()) logProgress(line);
  const busyPercent = 100 * (1 - (idleMs() - idleBeforeMs) / (monotonicMs() - fromMs));
  printTable(
    `${seconds} s without a fault, ${cpus().length} cores ${busyPercent.toFixed(0)} % busy`,
    ["event", "count", "target"],
    counts().map(([event, count]) => [event, String(count), "0"]),
  );
});

function suspectNodeLines(): string[] {
  return lab.hosts
    .flatMap(({ services }) => readFileSync(services[nodeService]!.logFile, "utf8").split("\n"))
    .filter((line) => line.includes(suspectNodeMessage));
}

/** Returns the mean idle time per core since boot. */
function idleMs(): number {
  return cpus().reduce((sum, { times }) => sum + times.idle, 0) / cpus().length;
}
