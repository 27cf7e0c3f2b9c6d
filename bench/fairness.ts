/**
 * Measures how one client with 1,000 lists in flight delays others: a node's heartbeats and a user's creates, sent one
 * at a time. The listing client is a separate process that repeats each request immediately, even after a rejection.
 * Short rounds with and without the flood alternate.
 *
 *     npm run bench -- fairness [--quick]
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { issueCertificate } from "#cluster/pki/certificates.ts";
import { readAuthorities } from "#cluster/pki/key-state.ts";
import type { Credentials } from "../scripts/kubeconfig.ts";
import { Connections, type Request } from "./api/connections.ts";
import type { FloodOptions, FloodCounts } from "./api/flood.ts";
import { configMaps, createRequest, sendRequests } from "./api/load.ts";
import { ApiProcess } from "./api/server.ts";
import { percentile } from "./datastore/percentile.ts";
import { printTable } from "./table.ts";

const { values } = parseArgs({
  options: {
    quick: { type: "boolean", default: false },
    seconds: { type: "string" },
    rounds: { type: "string" },
  },
});
const rounds = Number(values.rounds ?? (values.quick ? 1 : 3));
const roundMs = 1000 * Number(values.seconds ?? (values.quick ? 2 : 4));
/** Time for the flood to fill the queues and borrow seats from other priority levels. */
const rampUpMs = 1500;
const inFlight = 1000;
const leases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";

const server = new ApiProcess();
process.once("exit", () => server.remove());
await server.start();
const user = new Connections(await issueCredentials("creator", "developers"), 1);
const node = new Connections(await issueCredentials("system:node:n1", "system:nodes"), 1);
const lister = await issueCredentials("lister", "developers");
let created = 0;
await prepare();

const many = { path: configMaps("many") };
const floods: [string, Credentials, Request][] = [
  ["5,000 objects, from a user at the creator's priority level", lister, many],
  ["5,000 objects, from an administrator (exempt)", server.credentials, many],
  ["5,000 objects, as tables", lister, { ...many, accept: "application/json;as=Table;v=v1;g=meta.k8s.io" }],
  ["5,000 objects, in protobuf", lister, { ...many, accept: "application/vnd.kubernetes.protobuf" }],
  ["50 objects", lister, { path: configMaps("few") }],
];
const rows: string[][] = [];
for (const [label, credentials, request] of floods)
  rows.push([label, ...(await measure({ credentials, request, inFlight }))]);
const columns = ["heartbeat", "create"].flatMap((each) => [`${each}, idle`, "under load", "p50 slowdown"]);
printTable(
  "Latency with 1,000 lists in flight: p50 / p99 in ms",
  ["lists of", ...columns, "lists served / rejected per second"],
  rows,
);
process.exit(0);

async function issueCredentials(commonName: string, group: string): Promise<Credentials> {
  const { cluster } = readAuthorities(server.directory);
  const { certificate, key } = await issueCertificate(cluster, {
    commonName,
    organizations: [group],
    hosts: [],
    usages: ["client"],
    validDays: 1,
  });
  return { ...server.credentials, cert: certificate, key };
}

async function prepare(): Promise<void> {
  const admin = new Connections(server.credentials);
  const post = (path: string, object: object) =>
    admin.call({ method: "POST", path, body: JSON.stringify(object) });
  for (const name of ["many", "few", "own"]) await post("/api/v1/namespaces", { metadata: { name } });
  const rbac = "/apis/rbac.authorization.k8s.io/v1";
  const metadata = { name: "developers" };
  await post(`${rbac}/clusterroles`, {
    metadata,
    rules: [{ apiGroups: [""], resources: ["configmaps"], verbs: ["*"] }],
  });
  await post(`${rbac}/clusterrolebindings`, {
    metadata,
    roleRef: { kind: "ClusterRole", ...metadata },
    subjects: [{ kind: "Group", ...metadata }],
  });
  await post(leases, { metadata: { name: "n1" } });
  await sendRequests(admin, 5000, 64, (index) => createRequest("many", `many-${index}`));
  await sendRequests(admin, 50, 8, (index) => createRequest("few", `few-${index}`));
  admin.close();
  await probe([[], []]);
}

async function measure(flood: FloodOptions): Promise<string[]> {
  const baseline: Latencies = [[], []];
  const flooded: Latencies = [[], []];
  const lists = { served: 0, rejected: 0 };
  for (let round = 0; round < rounds; round++) {
    await probe(baseline);
    const child = fork(new URL("./api/flood.ts", import.meta.url), [JSON.stringify(flood)]);
    await once(child, "message");
    await delay(rampUpMs);
    child.send("count");
    await once(child, "message");
    await probe(flooded);
    child.send("count");
    const [{ served, rejected }] = (await once(child, "message")) as [FloodCounts];
    lists.served += served;
    lists.rejected += rejected;
    child.kill();
    await once(child, "exit");
    await delay(rampUpMs);
  }
  const formatPercentiles = (times: number[]): string =>
    `${percentile(times, 0.5).toFixed(2)} / ${percentile(times, 0.99).toFixed(1)}`;
  const cells = ([0, 1] as const).flatMap((which) => [
    formatPercentiles(baseline[which]),
    formatPercentiles(flooded[which]),
    `${(percentile(flooded[which], 0.5) / percentile(baseline[which], 0.5)).toFixed(2)}x`,
  ]);
  const perSecond = (count: number): string => ((count * 1000) / (rounds * roundMs)).toFixed(0);
  return [...cells, `${perSecond(lists.served)} / ${perSecond(lists.rejected)}`];
}

/** Latencies of heartbeats and of creates, in milliseconds. */
type Latencies = [number[], number[]];

async function probe([heartbeats, creates]: Latencies): Promise<void> {
  const timed = async (times: number[], connections: Connections, request: Request): Promise<void> => {
    // The jitter keeps requests from synchronizing with the server's timers.
    await delay(2 + 6 * Math.random());
    const beforeMs = performance.now();
    await connections.call(request);
    times.push(performance.now() - beforeMs);
  };
  for (const endMs = performance.now() + roundMs; performance.now() < endMs;) {
    const body = JSON.stringify({ spec: { renewTime: new Date().toISOString().replace("Z", "000Z") } });
    await timed(heartbeats, node, {
      method: "PATCH",
      path: `${leases}/n1`,
      type: "application/merge-patch+json",
      body,
    });
    await timed(creates, user, createRequest("own", `own-${created++}`));
  }
}
