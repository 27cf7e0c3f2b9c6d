/**
 * How long an address is gone when its node fails, as a client on the lab's link sees it that connects twenty times a
 * second. The peer is keepalived with its default timing, on the same three hosts, where it is installed.
 *
 *     npm run bench -- addresses [--quick] [--rounds 10]
 */
import { writeFileSync } from "node:fs";
import { findProgram } from "#client/host-paths.ts";
import { outageOf } from "../e2e/addresses/outage.ts";
import { apiReader, balanced, page, webPod } from "../e2e/addresses/web.ts";
import { Kubectl, waitFor } from "../e2e/harness.ts";
import { benchOptions, note } from "./datastore/options.ts";
import { launcher, startLab } from "./lab/lab.ts";
import { median, printTable } from "./table.ts";

type Ask = (signal: AbortSignal) => Promise<unknown>;

const { rounds } = benchOptions({ seconds: 0, rounds: 10 });
const addresses = { service: "10.66.0.200", api: "10.66.0.100", keepalived: "10.66.0.150" };
const lab = await startLab();
const names = lab.hosts.map(({ name }) => name);
const kubeconfig = lab.pathOf("n1", "/var/lib/trivet/kubeconfig");
const kubectl = new Kubectl(kubeconfig);
const rows: string[][] = [];

await lab.must("n1", [launcher, "enable", "loadbalancer", addresses.service]);
await lab.must("n1", [launcher, "api-address", addresses.api]);
await kubectl.apply(balanced("web", 80), ...names.map((name) => webPod(`on-${name}`, name)));
const askApi = apiReader(kubeconfig);
const losePower = (name: string) => lab.kill(name, { power: true });

await measure("a Service's address; the machine loses power", addresses.service, losePower, (signal) =>
  page(addresses.service, 80, signal),
);
await measure("the API's address; the machine loses power", addresses.api, losePower, askApi);
await measure(
  "the API's address; Trivet is killed",
  addresses.api,
  (name) => lab.kill(name, { keepPods: true }),
  askApi,
);
await measure(
  "the API's address; the node is cut off from the others",
  addresses.api,
  (name) => lab.partition(name),
  askApi,
);
if (findProgram("keepalived") === undefined) note("without the peer: apt-get install keepalived");
else {
  for (const name of names) await startKeepalived(name);
  await measure("keepalived's address; the machine loses power", addresses.keepalived, losePower, (signal) =>
    page(addresses.keepalived, 10_256, signal, "/livez"),
  );
}
printTable(
  `How long a client gets no answer; failures of each kind: ${rounds}`,
  ["what", "median", "worst"],
  rows,
);

async function measure(
  what: string,
  address: string,
  fail: (name: string) => Promise<void>,
  ask: Ask,
): Promise<void> {
  const outagesMs: number[] = [];
  while (outagesMs.length < rounds) {
    for (const name of names) await lab.must(name, [launcher, "status", "--wait-ready"]);
    // Ends when all is calm again.
    await outageOf(ask, async () => undefined);
    const bearer = await waitFor(`one node with ${address}`, () => soleBearerOf(address));
    outagesMs.push(await outageOf(ask, () => fail(bearer)));
    note(`${what}, ${bearer}: ${Math.round(outagesMs.at(-1)!)} ms`);
    await lab.heal(bearer);
    await lab.start(bearer);
  }
  rows.push([
    what,
    ...[median(outagesMs), Math.max(...outagesMs)].map((ms) => `${(ms / 1000).toFixed(1)} s`),
  ]);
}

async function soleBearerOf(address: string): Promise<string | undefined> {
  const shown = await Promise.all(names.map((name) => lab.must(name, ["ip", "addr", "show", "to", address])));
  const bearers = names.filter((_, at) => shown[at] !== "");
  return bearers.length === 1 ? bearers[0] : undefined;
}

async function startKeepalived(name: string): Promise<void> {
  const path = "/var/lib/keepalived.conf";
  const lines = ["interface eth0", "virtual_router_id 1", "virtual_ipaddress {", addresses.keepalived, "}"];
  writeFileSync(lab.pathOf(name, path), ["vrrp_instance bench {", ...lines, "}", ""].join("\n"));
  await lab.spawn(name, "keepalived", [
    "keepalived",
    "--dont-fork",
    "--vrrp",
    "--log-console",
    "--use-file",
    path,
  ]);
}
