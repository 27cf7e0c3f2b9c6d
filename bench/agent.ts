/**
 * The node agent beside upstream's kubelet, one after the other on the same host of a lab, with the same containerd, network
 * and control plane. Trivet's side is a whole worker, with its Service proxy and DNS. Five minutes; `--quick` has a tenth of the pods.
 */
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { withApi } from "#lab/drill/cluster.ts";
import { openLab } from "#lab/lab.ts";
import { findContainerd, findNodeProcess } from "#lab/node-process.ts";
import { launcher, must } from "../e2e/harness.ts";
import { TestLab } from "../e2e/lab.ts";
import { hasUpstream } from "../scripts/upstream.ts";
import { replaceByKubelet } from "./agent/kubelet.ts";
import { Pods } from "./agent/pods.ts";
import { processorMsOf, residentMb } from "./datastore/process-time.ts";
import { median, printTable } from "./table.ts";

const { values } = parseArgs({ options: { quick: { type: "boolean" } }, strict: false });
const node = "n2";
const [single, some, burst] = values["quick"] ? [2, 5, 10] : [10, 50, 100];
/** The window has two rounds of probes, and of the kubelet's housekeeping. */
const [settleMs, windowMs] = values["quick"] ? [1000, 3000] : [5000, 20_000];

/** What was measured, and its value. */
type Figures = [string, string][];

async function measure(
  pods: Pods,
  pids: { agent: number; containerd: number },
  isLast: boolean,
): Promise<Figures> {
  const figures: Figures = [];
  async function atRest(): Promise<void> {
    await delay(settleMs);
    const before = [pids.agent, pids.containerd].map((pid) => processorMsOf(pid));
    await delay(windowMs);
    const [own, runtime] = [pids.agent, pids.containerd].map((pid, at) =>
      ((100 * (processorMsOf(pid) - before[at]!)) / windowMs).toFixed(1),
    );
    figures.push([`${pods.count} pods: resident memory`, `${residentMb(pids.agent).toFixed(0)} MB`]);
    figures.push([
      `${pods.count} pods: processor time, of a core (and containerd's)`,
      `${own} % (${runtime} %)`,
    ]);
  }
  await atRest();
  const alone = [];
  for (let made = 0; made < single; made++) alone.push(await pods.add(1));
  figures.push([
    `bound to started, median of ${single}`,
    `${median(alone.map((each) => each.startedMs)).toFixed(0)} ms`,
  ]);
  figures.push([
    "bound to Running in the API",
    `${median(alone.map((each) => each.reportedMs)).toFixed(0)} ms`,
  ]);
  await pods.add(some - single);
  await atRest();
  await pods.keep(single);
  const usedMs = processorMsOf(pids.agent);
  const { startedMs, reportedMs } = await pods.add(burst);
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
  figures.push([
    `${burst} pods at once: all started (all Running in the API)`,
    `${seconds(startedMs)} (${seconds(reportedMs)})`,
  ]);
  figures.push([`${burst} pods at once: processor time`, seconds(processorMsOf(pids.agent) - usedMs)]);
  await atRest();
  if (!isLast) await pods.keep(0);
  return figures;
}

await TestLab.up(1, 1);
try {
  const lab = await openLab();
  await withApi(lab, async (api) => {
    using pods = new Pods(lab, api, node);
    const containerd = findContainerd(lab.id, node)!.pid;
    const own = await measure(pods, { agent: findNodeProcess(lab.id, node)!.pid, containerd }, !hasUpstream);
    const kubelet = hasUpstream ? await replaceByKubelet(lab, api, node) : undefined;
    const theirs = kubelet && (await measure(pods, { agent: kubelet.pid, containerd }, true));
    printTable(
      "The node agent, with a readiness probe over HTTP every 10 s for each pod",
      ["what", "Trivet (agent, proxy and DNS)", `kubelet ${kubelet?.version ?? "(not installed)"}`],
      own.map(([what, value], at) => [what, value, theirs?.[at]?.[1] ?? ""]),
    );
  });
} finally {
  await must(launcher, ["lab", "down"]);
}
