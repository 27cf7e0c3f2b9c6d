/**
 * Compares Trivet's kubelet with the upstream kubelet, on two hosts of one lab with the same containerd, network and
 * control plane. Trivet runs as a whole worker, including its Service proxy and DNS; the upstream kubelet runs with
 * kube-proxy. Idle cost is measured on both simultaneously, and pod startup on one at a time. Takes six minutes;
 * `--quick` uses a tenth of the pods.
 */
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { withApi } from "#lab/drill/cluster.ts";
import { openLab } from "#lab/lab.ts";
import { findContainerd, findNodeProcess } from "#lab/node-process.ts";
import { launcher, must } from "../e2e/harness/harness.ts";
import { TestLab } from "../e2e/harness/lab.ts";
import { hasUpstream } from "../scripts/upstream.ts";
import { replaceWithUpstream } from "./agent/kubelet.ts";
import { Pods } from "./agent/pods.ts";
import { logProgress } from "./datastore/options.ts";
import { memoryOf } from "./datastore/process-memory.ts";
import { cpuMsOf, scheduledMsOf } from "./datastore/process-time.ts";
import { median, printTable } from "./table.ts";

const { values } = parseArgs({ options: { quick: { type: "boolean" } }, strict: false });
const [single, remaining, burst] = values["quick"] ? [2, 5, 10] : [10, 50, 100];
/** The measurement window covers three probe periods. */
const [settleMs, windowMs] = values["quick"] ? [1000, 3000] : [10_000, 30_000];

interface Side {
  name: string;
  pods: Pods;
  agent: number;
  containerd: number;
  proxy?: number;
}

const idleRows: string[][] = [];
const startupRows: string[][] = [];

async function measureIdle(sides: readonly Side[]): Promise<void> {
  await delay(settleMs);
  const pids = sides.flatMap(({ agent, containerd, proxy }) => [
    agent,
    containerd,
    ...(proxy ? [proxy] : []),
  ]);
  const before = new Map(pids.map((pid) => [pid, scheduledMsOf(pid)]));
  await delay(windowMs);
  const cpuPercent = (...processIds: number[]) =>
    `${((100 * sum(processIds.map((pid) => scheduledMsOf(pid) - before.get(pid)!))) / windowMs).toFixed(2)} %`;
  for (const { name, pods, agent, containerd, proxy } of sides) {
    const row = (label: string, ...processIds: number[]) => {
      const memory = processIds.map(memoryOf);
      const mb = (key: keyof (typeof memory)[0]) => `${sum(memory.map((each) => each[key])).toFixed(0)} MB`;
      record(idleRows, [
        `${pods.count}`,
        label,
        mb("residentMb"),
        mb("privateMb"),
        cpuPercent(...processIds),
        cpuPercent(containerd),
      ]);
    };
    row(name, agent);
    if (proxy) row("with kube-proxy", agent, proxy);
  }
}

async function measureStartup({ name, pods, agent }: Side): Promise<void> {
  const singleTimings = [];
  for (let created = 0; created < single; created++) singleTimings.push(await pods.add(1));
  const beforeMs = cpuMsOf(agent);
  const burstTiming = await pods.add(burst);
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
  record(startupRows, [
    name,
    `${median(singleTimings.map((each) => each.startedMs)).toFixed(0)} ms`,
    `${median(singleTimings.map((each) => each.reportedMs)).toFixed(0)} ms`,
    ...[burstTiming.startedMs, burstTiming.reportedMs, cpuMsOf(agent) - beforeMs].map(seconds),
  ]);
}

function record(rows: string[][], row: string[]): void {
  rows.push(row);
  logProgress(row.join(", "));
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0);
}

await TestLab.up(1, hasUpstream ? 2 : 1);
try {
  const lab = await openLab();
  await withApi(lab, async (api) => {
    using stack = new DisposableStack();
    const nodeHandles = (node: string) => ({
      pods: stack.use(new Pods(lab, api, node)),
      containerd: findContainerd(lab.id, node)!.pid,
    });
    const sides: Side[] = [
      { name: "Trivet's worker", agent: findNodeProcess(lab.id, "n2")!.pid, ...nodeHandles("n2") },
    ];
    if (hasUpstream) sides.push({ ...(await replaceWithUpstream(lab, api, "n3")), ...nodeHandles("n3") });
    await measureIdle(sides);
    // Upstream goes first, because the second side is measured while the pods of the first are running.
    for (const side of sides.toReversed()) await measureStartup(side);
    await measureIdle(sides);
    await Promise.all(sides.map(({ pods }) => pods.keep(remaining)));
    await measureIdle(sides);
  });
  printTable(
    "Idle, with one HTTP readiness probe per pod every 10 s",
    ["pods", "system", "resident", "private", "CPU, % of a core", "containerd CPU"],
    idleRows.toSorted(([a], [b]) => Number(a) - Number(b)),
  );
  printTable(
    `Pod startup after binding, image present: median of ${single} single pods, and a burst of ${burst}`,
    [
      "system",
      "one started",
      "Running in the API",
      "all started",
      "Running in the API",
      "CPU time of the burst",
    ],
    startupRows.toReversed(),
  );
} finally {
  await must(launcher, ["lab", "down"]);
}
