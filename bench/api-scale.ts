/**
 * The API server with many objects and many clients: bytes of memory per object, the start, how long one request keeps
 * the others waiting, 1,000 watchers, and 1,000 clients that ask for everything and read nothing.
 *
 *     npm run bench -- api-scale [--quick]
 */
import { setTimeout as delay } from "node:timers/promises";
import { Connections } from "./api/connections.ts";
import type { Request } from "./api/connections.ts";
import { configMaps, creation, drive, watchDelay } from "./api/load.ts";
import { ApiProcess, processorMs } from "./api/server.ts";
import { benchOptions, note } from "./datastore/options.ts";
import { memoryOf } from "./datastore/process-memory.ts";
import { printTable } from "./table.ts";

const { quick } = benchOptions({ seconds: 10, rounds: 1 });
const scale = quick ? 0.1 : 1;
const thousands = (count: number): string => count.toLocaleString("en");
const rows: string[][] = [];
const add = (...row: string[]): void => {
  rows.push(row);
  note(row.join(": "));
};

const server = new ApiProcess(true);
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
let there = 0;
for (const objects of [10_000 * scale, 50_000 * scale]) {
  const first = there;
  await drive(connections, objects - first, 64, (index) =>
    creation("many", `o-${first + index}`, index % 100 === 0 ? { hundredth: "yes" } : undefined),
  );
  there = objects;
  const { usedBytes } = await server.probe();
  const each = (usedBytes - empty.usedBytes) / objects;
  add(`bytes in the API's thread per object of 1 KiB, ${thousands(objects)} objects`, each.toFixed(0), "");
}

connections.close();
await server.stop();
const readyMs = await server.start();
const startMs = processorMs([server.pid]);
add(
  `start until ready, ${thousands(there)} objects; processor time`,
  `${readyMs.toFixed(0)} ms; ${startMs} ms`,
  "",
);
connections = new Connections(server.credentials);

const list = configMaps("many");
const table = "application/json;as=Table;v=v1;g=meta.k8s.io";
const questions: Record<string, { request?: Request; count?: number }> = {
  // What the machine alone does to timers: on a busy one, much.
  silence: {},
  "lists of everything": { request: { path: list } },
  "lists by label": { request: { path: `${list}?labelSelector=hundredth%3Dyes` } },
  "lists by field": { request: { path: `${list}?fieldSelector=metadata.name%21%3Do-1` } },
  "tables of 500": { request: { path: `${list}?limit=500`, accept: table } },
  "tables of everything": { request: { path: list, accept: table }, count: 4 },
  "lists of everything in protobuf": {
    request: { path: list, accept: "application/vnd.kubernetes.protobuf" },
    count: 4,
  },
};
for (const [what, { request, count = 20 }] of Object.entries(questions)) {
  await server.probe();
  if (request === undefined) await delay(2000);
  else await drive(connections, count, 2, () => request);
  const { p999Ms, maxMs } = await server.probe();
  const delays = `${p999Ms.toFixed(0)} / ${maxMs.toFixed(0)} ms`;
  add(
    `event-loop delay p99.9 / maximum during ${what}, ${thousands(there)} objects`,
    delays,
    "50 ms (p99.9)",
  );
}

const watching = {
  namespace: "seen",
  watchers: 1000 * scale,
  changesPerSecond: 100,
  seconds: quick ? 2 : 10,
};
const before = processorMs([server.pid]);
const lag = await watchDelay(connections, watching);
const events = watching.watchers * watching.changesPerSecond * watching.seconds;
const each = ((processorMs([server.pid]) - before) * 1000) / events;
add(
  `${thousands(watching.watchers)} watchers, 100 changes/s: delay p50 / p99; processor time per event`,
  `${lag.p50Ms.toFixed(0)} / ${lag.p99Ms.toFixed(0)} ms at ${lag.changesPerSecond.toFixed(0)} changes/s; ${each.toFixed(1)} µs`,
  "",
);

const slow = 1000 * scale;
const idleMb = memoryOf(server.pid).residentMb;
const idlers: Connections[] = [];
for (let client = 0; client < slow; client++) {
  const idler = new Connections(server.credentials, 1, 65_535);
  idlers.push(idler);
  await idler.ignore(client % 2 === 0 ? list : `${list}?watch=1&resourceVersion=0`);
}
await drive(connections, 5000 * scale, 64, (index) => creation("many", `later-${index}`));
await delay(1000);
const heldMb = memoryOf(server.pid).residentMb - idleMb;
const asked = (slow * there * 1.4) / 1e6;
add(
  `more memory while ${thousands(slow)} clients read nothing of the ${asked.toFixed(0)} GB that they asked for`,
  `${heldMb.toFixed(0)} MB`,
  "",
);
for (const idler of idlers) idler.close();
connections.close();
await server.stop();
printTable("API server with many objects and clients", ["what", "measured", "aim"], rows);
process.exit(0);
