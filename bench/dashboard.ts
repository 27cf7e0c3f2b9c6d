/**
 * The dashboard in Chromium, against an API server over its real replica with 1,000 pods: the first view, a change's
 * way to the screen, scrolling through 10,000 objects, and what open and closed dashboards cost the node. Beside the
 * first view stands what kubectl takes for the same pods. `--quick`: fewer objects and seconds.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { callManagement } from "#cli/management-client.ts";
import { findNode } from "#cli/process-control.ts";
import { createClient } from "#client/client.ts";
import { httpsTransport } from "#client/https-transport.ts";
import { readKubeconfig } from "#client/kubeconfig.ts";
import type { KubeObject } from "#kinds/object.ts";
import type { HollowPod } from "#lab/hollow/plan.ts";
import { hostIp, nodeObject, runningStatus } from "#lab/hollow/plan.ts";
import { forEachAtOnce } from "#undo/objects.ts";
import { launchBrowser, Visitor } from "../e2e/dashboard/browser.ts";
import { podSpec, tokenOf } from "../e2e/dashboard/shop.ts";
import { Kubectl } from "../e2e/harness.ts";
import { serveApi } from "../e2e/serving.ts";
import { median, printTable } from "./table.ts";

const { values } = parseArgs({ options: { quick: { type: "boolean" } }, strict: false });
const size =
  values.quick === true
    ? { pods: 1_000, listed: 2_000, rounds: 2, dashboards: 2, seconds: 3 }
    : { pods: 1_000, listed: 10_000, rounds: 7, dashboards: 10, seconds: 90 };
const core = (plural: string) => ({ group: "", version: "v1", plural });
const upTo = (count: number) => Array.from({ length: count }, (_, at) => at);

const dataDir = mkdtempSync("/tmp/trivet-bench-dashboard-");
const serving = await serveApi(dataDir);
const kubectl = new Kubectl(`${dataDir}/kubeconfig`);
const reach = readKubeconfig(kubectl.kubeconfig).transport;
const transport = httpsTransport(reach);
const client = createClient({ transport: transport.handler, userAgent: "bench", deadlineMs: 60_000 });
const browser = await launchBrowser();
try {
  await measure(
    JSON.parse(await kubectl.ok(["config", "view", "-o", "json"])).clusters[0].cluster.server as string,
  );
} finally {
  await browser.close();
  await transport.close();
  await serving.end();
  rmSync(dataDir, { recursive: true });
}

async function measure(server: string): Promise<void> {
  await populate();
  await callManagement(dataDir, "POST", "addons", { enable: ["dashboard"] });
  await kubectl.ok([
    "create",
    "clusterrolebinding",
    "bench",
    "--clusterrole=cluster-admin",
    "--serviceaccount=default:default",
  ]);
  const token = await tokenOf(kubectl, "default", "default");
  async function open(): Promise<Visitor> {
    const visitor = await Visitor.of(browser, server);
    await visitor.go();
    await visitor.signIn(token);
    await visitor.sees("pods ready");
    return visitor;
  }

  const before = await cost();
  const visitors = [];
  for (const _ of upTo(size.dashboards)) visitors.push(await open());
  const whileOpen = await cost();
  for (const each of visitors) await each.close();
  const afterwards = await cost();

  const visitor = await open();
  const [views, changes, lists] = [[] as { ms: number; bytes: number }[], [] as number[], [] as number[]];
  for (const _ of upTo(size.rounds)) views.push(await firstView(visitor));
  for (const _ of upTo(size.rounds)) lists.push(await timed(() => kubectl.ok(["get", "pods", "-A"])));
  await visitor.go("list/pods");
  await visitor.sees("Running");
  for (const round of upTo(size.rounds)) changes.push(await changeMs(visitor, round));
  const frames = await scrollFrames(visitor);
  const above = ({ percent, megabytes }: typeof before) =>
    `${(percent - before.percent).toFixed(1)} % of a core, ${(megabytes - before.megabytes).toFixed(1)} MB`;
  printTable(
    `The dashboard with ${size.pods} pods`,
    ["what", "measured", "aim"],
    [
      [
        "first view, nothing cached: on the wire",
        `${Math.round(median(views.map(({ bytes }) => bytes)) / 1000)} KB`,
        "300 KB",
      ],
      ["first view: shown after", `${Math.round(median(views.map(({ ms }) => ms)))} ms`, "300 ms"],
      ["kubectl get pods -A", `${Math.round(median(lists))} ms`, ""],
      ["from sending a change to its frame", `${Math.round(median(changes))} ms`, "200 ms"],
      [
        `scrolling through ${size.listed} objects: median and longest frame`,
        `${median(frames).toFixed(0)} ms, ${Math.max(...frames).toFixed(0)} ms`,
        "no pause",
      ],
      [`${size.dashboards} open dashboards`, above(whileOpen), "2 %, 10 MB"],
      ["after they are closed", above(afterwards), "nothing"],
    ],
  );
}

/** Pods that run on paper, on nodes that are not Ready, so that nobody asks them for readings. */
async function populate(): Promise<void> {
  const nowMs = Date.now();
  for (const index of upTo(10))
    await client.create(core("nodes"), { ...nodeObject({ name: `n${index}`, index }, nowMs), status: {} });
  await client.create(core("serviceaccounts"), { metadata: { name: "default", namespace: "default" } });
  await forEachAtOnce(upTo(size.pods), async (at) => {
    const metadata = {
      generateName: `web-${at % 50}-`,
      namespace: "default",
      labels: { app: `web-${at % 50}` },
    };
    const pod = await client.create<KubeObject>(core("pods"), {
      metadata,
      spec: { ...podSpec("true"), nodeName: `n${at % 10}` },
    });
    const status = runningStatus(pod as HollowPod, `10.42.${at >> 8}.${at & 255}`, hostIp(at % 10), nowMs);
    await client.update(core("pods"), { ...pod, status }, { subresource: "status" });
  });
  await forEachAtOnce(upTo(size.listed), async (at) => {
    await client.create(core("configmaps"), { metadata: { name: `settings-${at}`, namespace: "default" } });
  });
}

/** Of the node's process, once it has had the time to collect its garbage. */
async function cost(): Promise<{ percent: number; megabytes: number }> {
  const { pid } = findNode(dataDir)!;
  const ticks = () =>
    readFileSync(`/proc/${pid}/stat`, "utf8")
      .split(") ")[1]!
      .split(" ")
      .slice(11, 13)
      .reduce((sum, each) => sum + Number(each), 0);
  await delay(size.seconds * 1000);
  const start = ticks();
  await delay(size.seconds * 1000);
  const kilobytes = Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]);
  return { percent: (ticks() - start) / size.seconds, megabytes: kilobytes / 1024 };
}

/** Resolves in the page with the time of the first frame that has the text. */
function shownAt(text: string): string {
  return `new Promise((resolve) => {
    const look = () => document.body?.textContent.includes(${JSON.stringify(text)}) ? resolve(performance.now()) : requestAnimationFrame(look);
    look();
  })`;
}

async function firstView({ page }: Visitor): Promise<{ ms: number; bytes: number }> {
  const session = await page.context().newCDPSession(page);
  await session.send("Network.clearBrowserCache");
  await session.detach();
  const script = await page.addInitScript(`globalThis.shown = ${shownAt(`${size.pods} pods ready`)}`);
  await page.reload();
  const view = await page.evaluate<{ ms: number; bytes: number }>(`shown.then((ms) => ({
    ms,
    bytes: performance.getEntries().filter((each) => each.startTime <= ms).reduce((sum, each) => sum + (each.transferSize ?? 0), 0),
  }))`);
  await script.dispose();
  return view;
}

async function changeMs({ page }: Visitor, round: number): Promise<number> {
  const name = `a-new-one-${round}`;
  const shown = page.evaluate<number>(`${shownAt(name)}.then((ms) => performance.timeOrigin + ms)`);
  const sentMs = Date.now();
  await client.create(core("pods"), { metadata: { name, namespace: "default" }, spec: podSpec("true") });
  return (await shown) - sentMs;
}

async function scrollFrames(visitor: Visitor): Promise<number[]> {
  await visitor.page.getByRole("combobox", { name: "Namespace" }).selectOption("default");
  await visitor.go("list/configmaps");
  await visitor.page.locator(`table[aria-rowcount="${size.listed + 1}"]`).waitFor();
  return visitor.page.evaluate(`(async () => {
    const [table, frames] = [document.querySelector(".table"), []];
    for (let last = await new Promise(requestAnimationFrame); frames.length < 200;) {
      table.scrollTop += table.scrollHeight / 200;
      const now = await new Promise(requestAnimationFrame);
      frames.push(now - last);
      last = now;
    }
    return frames;
  })()`);
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}
