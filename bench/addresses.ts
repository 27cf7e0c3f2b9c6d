/**
 * Measures how long a virtual IP is unreachable after its node fails. The client is on the lab's network and connects
 * twenty times per second. The baseline is keepalived, if installed, with its default timing on the same three hosts.
 * The failing node holds the API address. Every node also holds a Service address and a keepalived address, so one
 * power loss measures all three.
 *
 *     npm run bench -- addresses [--quick] [--rounds 5]
 */
import { writeFileSync } from "node:fs";
import { findExecutable } from "#lib/host/paths.ts";
import { measureOutage } from "../e2e/network/addresses/outage.ts";
import { apiReader, loadBalancerService, fetchPage, webPod } from "../e2e/network/addresses/web.ts";
import { Kubectl, waitFor } from "../e2e/harness/harness.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { launcher, startLab } from "./lab/lab.ts";
import { median, printTable } from "./table.ts";

type Probe = (signal: AbortSignal) => Promise<unknown>;

const { rounds } = benchOptions({ seconds: 0, rounds: 5 });
const apiAddress = "10.66.0.100";
/** The pool is large enough that hashing assigns an address to every node. */
const pool = Array.from({ length: 8 }, (_, index) => `10.66.0.${200 + index}`);
const lab = await startLab();
const names = lab.hosts.map(({ name }) => name);
const keepalivedAddresses = names.map((_, index) => `10.66.0.${150 + index}`);
const kubeconfig = lab.pathOf("n1", "/var/lib/trivet/kubeconfig");
const outagesMs = new Map<string, number[]>();

await lab.mustRun("n1", [launcher, "enable", "loadbalancer", `${pool[0]}-${pool.at(-1)}`]);
await lab.mustRun("n1", [launcher, "settings", "set", `api-address=${apiAddress}`]);
await new Kubectl(kubeconfig).apply(
  ...pool.map((_, index) => loadBalancerService(`web-${index}`, 80)),
  ...names.map((name) => webPod(`on-${name}`, name)),
);
const probeApi = apiReader(kubeconfig);
const hasKeepalived = findExecutable("keepalived") !== undefined;
if (!hasKeepalived)
  logProgress("skipping the comparison with keepalived; to include it, run: apt-get install keepalived");

await measure("Trivet is stopped", (name) => lab.stop(name));
await measure("Trivet is killed", (name) => lab.kill(name, { keepPods: true }));
await measure("the node is partitioned", (name) => lab.partition(name));
if (hasKeepalived) for (const name of names) await startKeepalived(name);
await measure("the host loses power", (name) => lab.kill(name, { power: true }), extraProbesFor);
printTable(
  `Outage seen by a client; ${rounds} rounds per fault`,
  ["scenario", "median", "maximum"],
  Array.from(outagesMs, ([label, all]) => [
    label,
    ...[median(all), Math.max(...all)].map((ms) => `${(ms / 1000).toFixed(1)} s`),
  ]),
);

async function measure(
  fault: string,
  fail: (name: string) => Promise<void>,
  extraProbes = async (_name: string): Promise<Record<string, Probe>> => ({}),
): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    // Wait until the API responds steadily again.
    await measureOutage(probeApi, async () => undefined);
    const holder = await waitFor(`one node with ${apiAddress}`, () => soleHolderOf(apiAddress));
    const probes = Object.entries({ API: probeApi, ...(await extraProbes(holder)) });
    const failing = fail(holder);
    await Promise.all(
      probes.map(async ([addressKind, probe]) => {
        const label = `${addressKind} address; ${fault}`;
        const ms = await measureOutage(probe, () => failing);
        outagesMs.getOrInsert(label, []).push(ms);
        logProgress(`${label}, ${holder}: ${Math.round(ms)} ms`);
      }),
    );
    await lab.heal(holder);
    await lab.start(holder);
    await lab.mustRun(holder, [launcher, "status", "--wait-ready"]);
  }
}

/** Returns probes for a Service address and a keepalived address, once the node holds one of each and both respond. */
async function extraProbesFor(name: string): Promise<Record<string, Probe>> {
  const probeFor = async (addresses: string[], port: number, path: string): Promise<Probe> => {
    const address = await waitFor(`${name} holds one of ${addresses.join()}`, async () => {
      for (const each of addresses) if ((await soleHolderOf(each)) === name) return each;
      return undefined;
    });
    const probe: Probe = (signal) => fetchPage(address, port, signal, path);
    await measureOutage(probe, async () => undefined);
    return probe;
  };
  const [service, baseline] = await Promise.all([
    probeFor(pool, 80, "/"),
    hasKeepalived && probeFor([keepalivedAddresses[names.indexOf(name)]!], 10_256, "/livez"),
  ]);
  return { Service: service, ...(baseline && { keepalived: baseline }) };
}

async function soleHolderOf(address: string): Promise<string | undefined> {
  const outputs = await Promise.all(
    names.map((name) => lab.mustRun(name, ["ip", "addr", "show", "to", address])),
  );
  const holders = names.filter((_, index) => outputs[index] !== "");
  return holders.length === 1 ? holders[0] : undefined;
}

async function startKeepalived(name: string): Promise<void> {
  const path = "/var/lib/keepalived.conf";
  const instances = keepalivedAddresses.map(
    (address, index) => `vrrp_instance bench${index} {
      interface eth0
      virtual_router_id ${index + 1}
      priority ${names[index] === name ? 200 : 100}
      virtual_ipaddress {
        ${address}
      }
    }\n`,
  );
  writeFileSync(lab.pathOf(name, path), instances.join(""));
  await lab.spawn(name, "keepalived", [
    "keepalived",
    "--dont-fork",
    "--vrrp",
    "--log-console",
    "--use-file",
    path,
  ]);
}
