/**
 * Measures the API server with many objects and clients: memory per object, startup time, how long one request delays
 * the others, 1,000 watchers, and 1,000 stalled clients that request every object and never read the response.
 *
 *     npm run bench -- api-scale [--quick]
 */
import { setTimeout as delay } from "node:timers/promises";
import { Connections } from "./api/connections.ts";
import type { Request } from "./api/connections.ts";
import { configMaps, createRequest, sendRequests, measureWatchDelay } from "./api/load.ts";
import { ApiProcess, totalCpuMs } from "./api/server.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { memoryOf } from "./datastore/process-memory.ts";
import { printTable } from "./table.ts";

const { quick } = benchOptions({ seconds: 10, rounds: 1 });
const scale = quick ? 0.1 : 1;
const thousands = (count: number): string => count.toLocaleString("en");
const rows: string[][] = [];
const addRow = (...row: string[]): void => {
  rows.push(row);
  logProgress(row.join(": "));
};

const server = new ApiProcess({ isProbed: true });
process.once("exit", () => server.remove());
await server.start();
let connections = new Connections(server.credentials);
for (const name of ["many", "seen"])
  await connections.call({
    method: "POST",
    path: "/api/v1/namespaces",
    body: JSON.stringify({ metadata: { name } }),
  });

const empty = await server.probe();
let objectCount = 0;
for (const objects of [10_000 * scale, 50_000 * scale]) {
  const first = objectCount;
  await sendRequests(connections, objects - first, 64, (index) =>
    createRequest("many", `o-${first + index}`, index % 100 === 0 ? { hundredth: "yes" } : undefined),
  );
  objectCount = objects;
  const { usedBytes } = await server.probe();
  const unitCost = (usedBytes - empty.usedBytes) / objects;
  addRow(
    `API thread memory in bytes per 1 KiB object, ${thousands(objects)} objects`,
    unitCost.toFixed(0),
    "",
  );
}

connections.close();
await server.stop();
const readyMs = await server.start();
const startMs = totalCpuMs([server.pid]);
addRow(
  `startup time, ${thousands(objectCount)} objects; CPU time`,
  `${readyMs.toFixed(0)} ms; ${startMs} ms`,
  "",
);
connections = new Connections(server.credentials);

const list = configMaps("many");
const table = "application/json;as=Table;v=v1;g=meta.k8s.io";
const workloads: Record<string, { request?: Request; count?: number }> = {
  // Baseline: the timer delay caused by the host alone, which is large on a busy host.
  "idle time": {},
  "full lists": { request: { path: list } },
  "lists by label": { request: { path: `${list}?labelSelector=hundredth%3Dyes` } },
  "lists by field": { request: { path: `${list}?fieldSelector=metadata.name%21%3Do-1` } },
  "tables of 500": { request: { path: `${list}?limit=500`, accept: table } },
  "full tables": { request: { path: list, accept: table }, count: 4 },
  "full lists in protobuf": {
    request: { path: list, accept: "application/vnd.kubernetes.protobuf" },
    count: 4,
  },
};
for (const [label, { request, count = 20 }] of Object.entries(workloads)) {
  await server.probe();
  if (request === undefined) await delay(2000);
  else await sendRequests(connections, count, 2, () => request);
  const { p999Ms, maxMs } = await server.probe();
  const delays = `${p999Ms.toFixed(0)} / ${maxMs.toFixed(0)} ms`;
  addRow(
    `event-loop delay p99.9 / maximum during ${label}, ${thousands(objectCount)} objects`,
    delays,
    "50 ms (p99.9)",
  );
}

const watchOptions = {
  namespace: "seen",
  watchers: 1000 * scale,
  changesPerSecond: 100,
  seconds: quick ? 2 : 10,
};
const before = totalCpuMs([server.pid]);
const lag = await measureWatchDelay(connections, watchOptions);
const events = watchOptions.watchers * watchOptions.changesPerSecond * watchOptions.seconds;
const unitCost = ((totalCpuMs([server.pid]) - before) * 1000) / events;
addRow(
  `${thousands(watchOptions.watchers)} watchers, 100 changes/s: delay p50 / p99; CPU time per event`,
  `${lag.p50Ms.toFixed(0)} / ${lag.p99Ms.toFixed(0)} ms at ${lag.changesPerSecond.toFixed(0)} changes/s; ${unitCost.toFixed(1)} µs`,
  "",
);

const stalledCount = 1000 * scale;
const idleMb = memoryOf(server.pid).residentMb;
const stalledClients: Connections[] = [];
for (let client = 0; client < stalledCount; client++) {
  const stalledClient = new Connections(server.credentials, 1, 65_535);
  stalledClients.push(stalledClient);
  await stalledClient.requestWithoutReading(client % 2 === 0 ? list : `${list}?watch=1&resourceVersion=0`);
}
await sendRequests(connections, 5000 * scale, 64, (index) => createRequest("many", `later-${index}`));
await delay(1000);
const heldMb = memoryOf(server.pid).residentMb - idleMb;
const requestedGb = (stalledCount * objectCount * 1.4) / 1e6;
addRow(
  `extra memory for ${thousands(stalledCount)} stalled clients that requested ${requestedGb.toFixed(0)} GB`,
  `${heldMb.toFixed(0)} MB`,
  "",
);
for (const stalledClient of stalledClients) stalledClient.close();
connections.close();
await server.stop();
printTable("API server with many objects and clients", ["metric", "measured", "target"], rows);
process.exit(0);
