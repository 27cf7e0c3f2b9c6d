/** Dashboard measurements that run in the browser. They use the browser's clock and end when the frame is drawn. */
import type { Browser } from "playwright-core";
import { Visitor } from "../../e2e/dashboard/browser.ts";
import { namespace, podSpec } from "../../e2e/dashboard/shop.ts";
import type { HollowCluster } from "./hollow-cluster.ts";
import { core, pods } from "./hollow-cluster.ts";

export interface PageLoad {
  ms: number;
  bytes: number;
}

const overviewTexts = [
  "No problems found",
  `${pods}/${pods} pods ready`,
  "Latest changes",
  "Simulate the failure of",
];

export async function openDashboard(browser: Browser, { server, token }: HollowCluster): Promise<Visitor> {
  const visitor = await Visitor.of(browser, server, { reducedMotion: "no-preference" });
  await visitor.go();
  await visitor.signIn(token);
  await visitor.sees("pods ready");
  return visitor;
}

/** Reloads a signed-in page and measures until the complete overview is drawn. */
export async function measurePageLoad({ page }: Visitor, isCached: boolean): Promise<PageLoad> {
  const session = await page.context().newCDPSession(page);
  if (!isCached) await session.send("Network.clearBrowserCache");
  await session.detach();
  const script = await page.addInitScript(`globalThis.shown = ${shownAt(overviewTexts)}`);
  await page.reload({ waitUntil: "commit" });
  const ms = await page.evaluate<number>("shown");
  await script.dispose();
  // Resources that load later count too, and must not overlap the next round.
  await page.waitForTimeout(700);
  const sum = "performance.getEntries().reduce((sum, each) => sum + (each.transferSize ?? 0), 0)";
  return { ms, bytes: await page.evaluate<number>(sum) };
}

/** Creates a pod and measures until it is drawn. The page must show the pod list. */
export async function measureChangeMs(
  { page }: Visitor,
  { client }: HollowCluster,
  round: number,
): Promise<number> {
  const name = `a-new-one-${round}`;
  await page.evaluate(`void (globalThis.shown = ${shownAt([name])})`);
  const sentMs = Date.now();
  await client.create(core("pods"), { metadata: { name, namespace }, spec: podSpec("true") });
  return (await page.evaluate<number>("shown.then((ms) => performance.timeOrigin + ms)")) - sentMs;
}

/** Scrolls the list by `stepPx` in each of 240 frames, and returns the frame times. */
export async function scrollFrames({ page }: Visitor, stepPx: number): Promise<number[]> {
  return page.evaluate(`(async () => {
    const [table, frames] = [document.querySelector(".table"), []];
    table.scrollTop = 0;
    for (let last = await new Promise(requestAnimationFrame); frames.length < 240;) {
      table.scrollTop += ${stepPx};
      const now = await new Promise(requestAnimationFrame);
      frames.push(now - last);
      last = now;
    }
    return frames;
  })()`);
}

/**
 * Returns browser code that resolves once a frame with all the texts is drawn. A timer set during a frame fires after
 * it.
 */
function shownAt(texts: readonly string[]): string {
  return `new Promise((resolve) => {
    const observer = new MutationObserver(() => {
      const shown = document.body?.textContent ?? "";
      if (!${JSON.stringify(texts)}.every((text) => shown.includes(text))) return;
      observer.disconnect();
      requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
    });
    observer.observe(document, { subtree: true, childList: true, characterData: true });
  })`;
}
