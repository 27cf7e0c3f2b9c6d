/**
 * Measures for how long a client still resolves a `.local` name to a failed node. The client is Avahi, with the name in
 * its cache, and is asked twenty times per second. The failing node is the one whose address Avahi returns.
 *
 *     npm run bench -- mdns [--quick] [--rounds 5]
 */
import { setTimeout } from "node:timers/promises";
import { Kubectl, waitFor } from "../e2e/harness/harness.ts";
import { loadBalancerService } from "../e2e/network/addresses/web.ts";
import { Avahi } from "../e2e/network/mdns/daemons.ts";
import { hasMdnsPrograms } from "../scripts/test-programs/mdns.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { launcher, startLab } from "./lab/lab.ts";
import { median, printTable } from "./table.ts";

const { rounds } = benchOptions({ seconds: 0, rounds: 5 });
const name = "web.local";
const observationMs = 12_000;
if (!hasMdnsPrograms()) throw new Error("Avahi is missing: run node e2e/setup/install-test-packages.ts slow");
const lab = await startLab();
await using client = new Avahi(process.pid, "client");
await lab.mustRun("n1", [launcher, "enable", "mdns"]);
await new Kubectl(lab.pathOf("n1", "/var/lib/trivet/kubeconfig")).apply(
  loadBalancerService("web", 80, {}, { "trivet.dev/mdns-names": name }),
);

printTable(
  `Time until Avahi's cache has only working addresses; ${rounds} rounds per fault`,
  ["scenario", "median", "maximum"],
  [
    await measure("the host loses power", (node) => lab.kill(node, { power: true })),
    await measure("the host is unplugged", (node) => lab.partition(node, { machine: true })),
  ],
);

async function measure(fault: string, fail: (node: string) => Promise<void>): Promise<string[]> {
  const allMs: number[] = [];
  for (let round = 0; round < rounds; round++) {
    // Wait until the nodes agree again, and have finished their announcements.
    await setTimeout(5000);
    const address = await waitFor(name, () => client.resolve(name));
    const node = lab.hosts.find((each) => each.address === address)!.name;
    const startMs = performance.now();
    const [ms] = await Promise.all([lastFailureMs(address, startMs), fail(node)]);
    allMs.push(ms);
    logProgress(`${fault}, ${node}: ${Math.round(ms)} ms`);
    await lab.heal(node);
    await lab.start(node);
    await lab.mustRun(node, [launcher, "status", "--wait-ready"]);
  }
  return [fault, ...[median(allMs), Math.max(...allMs)].map((ms) => `${(ms / 1000).toFixed(1)} s`)];
}

async function lastFailureMs(failedAddress: string, startMs: number): Promise<number> {
  let lastMs = 0;
  while (performance.now() - startMs < observationMs) {
    if ([failedAddress, undefined].includes(await client.resolve(name))) lastMs = performance.now() - startMs;
    await setTimeout(50);
  }
  return lastMs;
}
