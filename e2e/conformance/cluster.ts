/**
 * Manages the cluster for Kubernetes' conformance suite: a lab (a test cluster on one machine) of three control-plane
 * nodes. "Leader" means the datastore's Raft leader.
 */
import { writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { basename, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { ImageOverview } from "#ops/images/shared-images.ts";
import { labStatus } from "#lab/cluster.ts";
import { residentMb } from "../../bench/datastore/process-time.ts";
import { launcher, must, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

/** What a set of tests needs beyond a default cluster. */
export interface ClusterSetup {
  /** Flags of `trivet serve` for the first node. */
  serveFlags?: string[];
  addons?: string[];
  /** Runs last, to change settings or create objects. */
  prepare?: (lab: TestLab) => Promise<void>;
}

export const nodeCount = 3;
const virtualIp = "10.66.0.100";
/** `RestartSec` of Trivet's systemd unit. */
const restartDelayMs = 1_000;
const imagePollMs = 5_000;
const importTimeoutMs = 900_000;

/** Resolves when every node has every image, and the cluster has what each of the setups needs. */
export async function startCluster(
  imageArchives: readonly string[],
  setups: readonly ClusterSetup[],
): Promise<TestLab> {
  console.log("starting a lab of three nodes");
  const serveFlags = setups.flatMap((setup) => setup.serveFlags ?? []);
  const lab = await TestLab.up(nodeCount, 0, 0, serveFlags);
  for (const archive of imageArchives) {
    console.log(`importing ${basename(archive)}`);
    // The import copies the image to every node. Unlike a node-local image, it also serves pods with `imagePullPolicy:
    // Always` without a registry.
    await trivet("images", "import", archive);
  }
  for (const addon of new Set(setups.flatMap(({ addons = [] }) => addons))) await trivet("enable", addon);
  await waitForImages();
  for (const { prepare } of setups) await prepare?.(lab);
  return lab;
}

/** Gives the API a virtual IP. Resolves with the path of a kubeconfig that uses it. */
export async function enableVirtualIp(): Promise<string> {
  await trivet("settings", "set", `api-address=${virtualIp}`);
  const kubeconfig = join(homedir(), "kubeconfig");
  await waitFor("the virtual IP in the kubeconfig", async () => {
    const text = await trivet("config");
    writeFileSync(kubeconfig, text, { mode: 0o600 });
    return text.includes(virtualIp);
  });
  return kubeconfig;
}

/** Sends SIGKILL to the leader's process at each interval, and restarts it as systemd would. Resolves with the number of kills. */
export async function killLeaders(lab: TestLab, intervalMs: number, signal: AbortSignal): Promise<number> {
  const startedMs = performance.now();
  for (let kills = 0; ; kills++) {
    const dueMs = startedMs + (kills + 1) * intervalMs;
    await delay(Math.max(0, dueMs - performance.now()), undefined, { signal }).catch(() => undefined);
    if (signal.aborted) return kills;
    const { name, pid } = await waitFor("a running leader", async () => {
      const leader = await lab.leader();
      return (await labStatus()).find((host) => host.name === leader && host.pid !== undefined);
    });
    process.kill(pid!, "SIGKILL");
    console.log(`${new Date().toISOString()} killed the leader ${name}`);
    await delay(restartDelayMs);
    await lab.do("start", name);
  }
}

export async function describeMemory(): Promise<string> {
  return (await labStatus())
    .map(
      ({ name, pid }) => `${name} ${pid === undefined ? "not running" : `${Math.round(residentMb(pid))} MB`}`,
    )
    .join(", ");
}

/** Copying gigabytes takes minutes, so the deadline applies to each image and not to all of them. */
async function waitForImages(): Promise<void> {
  let missing = await countMissingImages();
  while (missing > 0) {
    const before = missing;
    missing = await waitFor(`the next of ${before} image copies`, async () => {
      await delay(imagePollMs);
      const now = await countMissingImages();
      return now < before && now;
    });
  }
}

async function countMissingImages(): Promise<number> {
  const { images } = JSON.parse(await trivet("images", "status", "--format", "json")) as ImageOverview;
  return images.flatMap(({ missing }) => missing).length;
}

/** Runs a command on the first node. */
export function trivet(...args: string[]): Promise<string> {
  return must(launcher, ["lab", "exec", "n1", "--", launcher, ...args], { timeoutMs: importTimeoutMs });
}
