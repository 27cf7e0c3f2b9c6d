/**
 * Measures DNS lookups from a pod on each of three nodes during an upgrade, and while one node's process is killed or
 * hangs. Fails if the upgrade loses a lookup, or if a fault loses lookups for a second. `--quick` restarts the nodes
 * instead of building a release.
 *
 *     npm run bench -- dns-failover [--quick]
 */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { findNodeProcess } from "#lab/node-process.ts";
import { signal } from "#lab/processes.ts";
import { Kubectl, waitFor } from "../e2e/harness/harness.ts";
import { packNextRelease } from "../e2e/ops/upgrade/releases.ts";
import { startPodOnEachNode } from "../e2e/ops/upgrade/workloads.ts";
import { launcher, startLab } from "./lab/lab.ts";
import type { Lookups } from "./network/lookups.ts";
import { printTable } from "./table.ts";

const outageMaxMs = 1000;
const faultMs = 8000;

const directory = mkdtempSync("/var/tmp/trivet-bench-");
process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
const file = process.argv.includes("--quick") ? undefined : await packNextRelease(directory);
const lab = await startLab();
await startPodOnEachNode(new Kubectl(lab.pathOf("n1", "/var/lib/trivet/kubeconfig")));
const trivet = (host: string, ...args: string[]) =>
  lab.mustRun(host, [launcher, ...args], { timeoutMs: 600_000 });
const rows: string[][] = [];

await measure(file === undefined ? "restart of each node" : "upgrade", 0, async () => {
  if (file !== undefined) await trivet("n1", "upgrade", file, "--cluster");
  else for (const { name } of lab.hosts) await trivet(name, "restart");
});
await measure("process hangs", outageMaxMs, async () => {
  const node = findNodeProcess(lab.id, "n2")!;
  signal(node, "SIGSTOP");
  await sleep(faultMs);
  signal(node, "SIGCONT");
});
await measure("process is killed", outageMaxMs, async () => {
  signal(findNodeProcess(lab.id, "n3")!, "SIGKILL");
  await sleep(faultMs);
});
await lab.down();
printTable(
  "DNS on three nodes (target: no failure in an upgrade, and under 1 s of failures after a fault)",
  ["event", "lookups", "failed", "first to last failure", "slowest answer"],
  rows,
);

async function measure(event: string, limitMs: number, disturb: () => Promise<void>): Promise<void> {
  const stopFile = `/var/lib/lookups-${rows.length}`;
  const inPod = 'exec nsenter --net="$(echo /run/netns/cni-*)" "$@"';
  const argv = [
    "sh",
    "-c",
    inPod,
    "sh",
    process.execPath,
    `${import.meta.dirname}/network/lookups.ts`,
    stopFile,
  ];
  const outputs = Promise.all(lab.hosts.map(({ name }) => lab.mustRun(name, argv, { timeoutMs: 700_000 })));
  const stopFiles = lab.hosts.map(({ name }) => lab.pathOf(name, stopFile));
  await waitFor("the clients", async () => stopFiles.every((path) => existsSync(`${path}.started`)));
  await disturb();
  // Lookups must also survive the return to the local server.
  await sleep(2000);
  for (const path of stopFiles) writeFileSync(path, "");
  const results = (await outputs).map((output) => JSON.parse(output) as Lookups);
  const failures = results
    .flatMap((each) => each.failures.map(({ sentAtMs }) => sentAtMs))
    .sort((a, b) => a - b);
  const outageMs = failures.length === 0 ? 0 : failures.at(-1)! - failures[0]!;
  if (failures.length > 0 && outageMs >= limitMs) {
    process.exitCode = 1;
    for (const [index, each] of results.entries()) printFailures(lab.hosts[index]!.name, each);
  }
  rows.push([
    event,
    String(results.reduce((sum, { count }) => sum + count, 0)),
    String(failures.length),
    `${outageMs} ms`,
    `${Math.max(...results.map(({ slowestMs }) => slowestMs))} ms`,
  ]);
}

function printFailures(node: string, { failures }: Lookups): void {
  const groups = Map.groupBy(
    failures,
    ({ sentAtMs, way, cause }) =>
      `${new Date(sentAtMs).toISOString().slice(11, 19)} ${node} ${way}: ${cause}`,
  );
  for (const [description, { length }] of groups) console.error(`${description} (${length})`);
}
