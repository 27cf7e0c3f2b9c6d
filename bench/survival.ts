/**
 * Measures how long connections to Services fail when a node loses power, by repeating `trivet lab drill --samples` in
 * a three-node lab with fencing. The single-replica pods run on the failing node, which is the leader or, with
 * `--worker`, a fourth node. `--seconds 120` keeps the node off for that long, to detect late failures.
 *
 *     npm run bench -- survival [--quick] [--rounds 20] [--worker] [--seconds 120]
 */
import { drill } from "#lab/drill/drill.ts";
import { formatOutage, serviceNotes, seconds } from "#cli/lab/drill-report.ts";
import type { ServiceReport } from "#lab/drill/drill.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { enableFencing, launcher, startLab, waitForFencingReady } from "./lab/lab.ts";
import { median, printTable } from "./table.ts";

const { rounds, worker, seconds: watchSeconds } = benchOptions({ seconds: 0, rounds: 20 });
const rows = [
  { name: "default/kubernetes", label: "the Service `kubernetes`", target: "2 s" },
  { name: "samples/web", label: "a Service with a pod on each node", target: "2 s" },
  { name: "samples/app", label: "a Deployment of one pod", target: "20 s" },
  { name: "samples/db", label: "a StatefulSet of one pod, with fencing", target: "45 s" },
];
const measured: ServiceReport[] = [];

const lab = await startLab({ workers: worker ? 1 : 0 });
await enableFencing(lab);
let completedRounds = 0;
try {
  while (completedRounds < rounds) await runRound();
} finally {
  if (completedRounds > 0)
    printTable(
      `${worker ? "A worker" : "The leader"} loses power: outage duration; ${completedRounds} rounds`,
      ["workload", "median", "maximum", "target", "late failures", "failures on node restart"],
      rows.map(summary),
    );
}

async function runRound(): Promise<void> {
  await waitForFencingReady(lab);
  const { node, wasLeader, services, unmeasured } = await drill(lab, {
    launcher,
    node: worker ? "n4" : undefined,
    samples: true,
    watchMs: watchSeconds * 1000,
    timeoutMs: 60_000,
  });
  if (unmeasured[0] !== undefined) throw new Error(`${unmeasured[0].name}: ${unmeasured[0].reason}`);
  const outages = services.map((service) => `${service.name} ${formatOutage(service)}`).join(", ");
  if (!worker && !wasLeader)
    return logProgress(`round skipped because ${node} was no longer the leader: ${outages}`);
  logProgress(`round ${++completedRounds}/${rounds}, ${node}: ${outages}`);
  for (const line of services.flatMap((service) => serviceNotes(service, node))) logProgress(`  ${line}`);
  measured.push(...services);
  if (services.some(({ outageMs }) => outageMs === null)) process.exitCode = 1;
}

function summary({ name, label, target }: (typeof rows)[number]): string[] {
  const reports = measured.filter((service) => service.name === name);
  const outagesMs = reports.map(({ outageMs }) => outageMs ?? Infinity);
  const times = [median(outagesMs), Math.max(...outagesMs)].map((ms) =>
    ms === Infinity ? "not recovered" : seconds(ms),
  );
  const later = reports.flatMap((report) => report.later).reduce((sum, { failed }) => sum + failed, 0);
  const onReturn = reports.reduce((sum, { failedOnReturn }) => sum + failedOnReturn, 0);
  return [label, ...times, target, String(later), String(onReturn)];
}
