/**
 * Measures the dashboard in Chromium with 1,000 pods: initial load, latency from a change to the screen, scrolling
 * through 10,000 objects, and the node's resource usage with dashboards open and closed. `--quick` skips the resource
 * usage, which takes six minutes.
 */
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { forEachConcurrently } from "#ops/undo/object-client.ts";
import { idleSampleIntervalMs } from "#dashboard/server/sampler.ts";
import { launchBrowser } from "../e2e/dashboard/browser.ts";
import { namespace } from "../e2e/dashboard/shop.ts";
import type { PageLoad } from "./dashboard/page.ts";
import { measureChangeMs, measurePageLoad, openDashboard, scrollFrames } from "./dashboard/page.ts";
import { core, pods, startHollowCluster, upTo } from "./dashboard/hollow-cluster.ts";
import { measureSampleMs } from "./dashboard/metrics-sampling.ts";
import { residentMb, scheduledMsOf } from "./datastore/process-time.ts";
import { median, printTable } from "./table.ts";

const { values } = parseArgs({ options: { quick: { type: "boolean" } }, strict: false });
const [rounds, listSize, dashboards, realPods] = [7, 10_000, 10, 20];
/** A node collects garbage after each 30 s period in which it was idle, so at most a minute after load ends. */
const [settleMs, windowMs] = [62_000, 30_000];

await using cluster = await startHollowCluster();
await using browser = await launchBrowser();
const costs = values.quick === true ? [] : await measureCosts();
printTable(
  `The dashboard with ${pods} pods`,
  ["metric", "measured", "target"],
  [...(await measurePage()), ...costs],
);

async function measureCosts(): Promise<string[][]> {
  const [sampleMs] = await Promise.all([measureSampleMs(realPods), delay(settleMs)]);
  const before = await measureUsage();
  const sessions = [];
  for (const _ of upTo(dashboards)) sessions.push(await openDashboard(browser, cluster));
  await delay(settleMs);
  const whileOpen = await measureUsage();
  for (const each of sessions) await each.close();
  await delay(idleSampleIntervalMs + settleMs - windowMs);
  const afterwards = await measureUsage();
  // Use the lower value, because either window may include a garbage collection.
  const idlePercent = Math.min(before.percent, afterwards.percent);
  const formatOverhead = ({ percent, megabytes }: typeof before) =>
    `${(percent - idlePercent).toFixed(2)} % of a core, ${(megabytes - before.megabytes).toFixed(1)} MB`;
  return [
    [`${dashboards} open dashboards`, formatOverhead(whileOpen), "2 %, 10 MB"],
    ["after they are closed", formatOverhead(afterwards), "0"],
    [
      `metrics sampling with no dashboard open, real node with ${realPods} pods`,
      `${sampleMs.toFixed(0)} ms each, ${((100 * sampleMs) / idleSampleIntervalMs).toFixed(3)} % of a core`,
      "0",
    ],
  ];
}

async function measureUsage(): Promise<{ percent: number; megabytes: number }> {
  const beforeMs = scheduledMsOf(cluster.pid);
  await delay(windowMs);
  const percent = (100 * (scheduledMsOf(cluster.pid) - beforeMs)) / windowMs;
  return { percent, megabytes: residentMb(cluster.pid) };
}

async function measurePage(): Promise<string[][]> {
  const session = await openDashboard(browser, cluster);
  const [uncached, cached, changes, lists] = [
    [] as PageLoad[],
    [] as PageLoad[],
    [] as number[],
    [] as number[],
  ];
  for (const _ of upTo(rounds)) uncached.push(await measurePageLoad(session, false));
  for (const _ of upTo(rounds)) cached.push(await measurePageLoad(session, true));
  for (const _ of upTo(3)) lists.push(await timed(() => cluster.kubectl.ok(["get", "pods", "-A"])));
  await session.go("list/pods");
  await session.sees("Running");
  for (const round of upTo(rounds)) changes.push(await measureChangeMs(session, cluster, round));

  await forEachConcurrently(upTo(listSize), async (at) => {
    await cluster.client.create(core("configmaps"), { metadata: { name: `settings-${at}`, namespace } });
  });
  await session.page.getByRole("combobox", { name: "Namespace" }).selectOption(namespace);
  const listMs = await timed(async () => {
    await session.go("list/configmaps");
    await session.page.locator(`table[aria-rowcount="${listSize + 1}"]`).waitFor();
  });
  const [byWheel, byScrollbar] = [await scrollFrames(session, 100), await scrollFrames(session, 1_500)];
  const changeTimer = setInterval(() => {
    const [name, data] = [`settings-${Math.floor(Math.random() * listSize)}`, { at: String(Date.now()) }];
    void cluster.client.patch(core("configmaps"), namespace, name, "merge", { data });
  }, 100);
  const whileChanging = await scrollFrames(session, 100).finally(() => clearInterval(changeTimer));
  const formatTimes = (all: number[]) => `${Math.round(median(all))} ms (${Math.round(Math.max(...all))} ms)`;
  return [
    [
      "initial load, bytes transferred",
      `${Math.round(median(uncached.map(({ bytes }) => bytes)) / 1000)} KB`,
      "300 KB",
    ],
    ["initial load, empty cache: median (slowest)", formatTimes(uncached.map(({ ms }) => ms)), "300 ms"],
    ["initial load, assets cached", formatTimes(cached.map(({ ms }) => ms)), ""],
    ["`kubectl get pods -A`", formatTimes(lists), ""],
    ["latency from a write to its rendering", formatTimes(changes), "200 ms"],
    [`opening a list of ${listSize} objects`, `${Math.round(listMs)} ms`, ""],
    ["frame time, scrolling 100 pixels per frame", formatTimes(byWheel), "no stutter"],
    ["frame time, scrolling with ten changes per second", formatTimes(whileChanging), "no stutter"],
    ["frame time, dragging to the end in 240 frames", formatTimes(byScrollbar), "no stutter"],
  ];
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}
