/**
 * Compares the ingress with Debian's nginx and a static configuration. Both proxy to the same backend, with the same
 * worker count, certificate and headers. Then measures how soon a change to one of 1,000 routes takes effect.
 */
import { spawn } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { Agent } from "node:http";
import { dirname, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { findNginxMaster } from "#ingress/node/processes.ts";
import { workerCount } from "#ingress/node/proxy.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { must } from "../e2e/harness/harness.ts";
import { sendRequest, eventually, expectResponses, startPod } from "../e2e/ingress/clients.ts";
import { ingress } from "../e2e/ingress/ingresses.ts";
import { expectConditions, filter, gateway, route, rule } from "../e2e/ingress/scenarios.ts";
import { addresses, service, startStage } from "../e2e/ingress/stage.ts";
import { ingressPrograms } from "../scripts/test-programs/ingress.ts";
import { percentile } from "./datastore/percentile.ts";
import { memoryOf } from "./datastore/process-memory.ts";
import { scheduledMsOf } from "./datastore/process-time.ts";
import { median, printTable } from "./table.ts";

const { values } = parseArgs({
  options: { quick: { type: "boolean" }, seconds: { type: "string" }, rounds: { type: "string" } },
  strict: false,
});
const seconds = Number(values.seconds ?? (values.quick ? 1 : 2));
const rounds = Number(values.rounds ?? (values.quick ? 1 : 7));
const [routes, changes] = [1000, values.quick ? 30 : 300];
const upstreamPort = 9000;
const baselinePorts = { http: 8080, https: 8443 };

const fixture = await startStage();
const scratch = join(dirname(fixture.dir), "bench");
await using cleanup = new AsyncDisposableStack();
cleanup.defer(() => fixture.close());
await fixture.enable();
const secret = await fixture.tlsSecret("bench", "bench.test");
const tls = [{ hosts: ["bench.test"], secretName: "bench" }];
await fixture.apply(secret, ...service("upstream", [upstreamPort]), gateway("gw"));
await fixture.apply(ingress("bench", ["bench.test/*=upstream"], { "ssl-redirect": "false" }, { tls }));
for (const name of ["v1", "v2"]) await fixture.apply(...service(name, [(await startPod(name)).port]));
const filters = [filter("RequestHeaderModifier", { set: [{ name: "X-Mark", value: "1" }] })];
await fixture.apply(
  route("filtered", [rule("/", "upstream", { filters })], { hostnames: ["filtered.test"] }),
);
const routeBuilders = {
  HTTPRoutes: (index: number, backend: string) =>
    route(`r${index}`, [rule("/", backend)], { hostnames: [`r${index}.test`] }),
  Ingresses: (index: number, backend: string) => ingress(`r${index}`, [`r${index}.test/*=${backend}`]),
};
const removeRoutes = await createRoutes("HTTPRoutes");
mkdirSync(scratch);
writeFileSync(join(scratch, "pair.pem"), Object.values(secret["stringData"] as object).join("\n"));
startNginx(
  "upstream",
  1,
  `server { listen ${addresses.pod}:${upstreamPort}; return 200 "${"x".repeat(1024)}"; }`,
);
const baselinePid = startNginx("peer", workerCount, baselineConfig());
await expectResponses(["bench.test/", 200], [`bench.test:${baselinePorts.http}/`, 200]);
await compareLoads();
const changeRows = [await timeChanges("HTTPRoutes")];
await removeRoutes();
await createRoutes("Ingresses");
changeRows.push(await timeChanges("Ingresses"));
printTable(
  `Latency of changing one of ${routes} routes, in-memory datastore`,
  ["", "median ms", "p99 ms", "CPU ms/change, including API, status and client"],
  changeRows,
);

/** Creates the routes and returns a function that deletes them. */
async function createRoutes(routeKind: keyof typeof routeBuilders): Promise<() => Promise<void>> {
  const remove = fixture.mark();
  const all = Array.from({ length: routes }, (_, index) => routeBuilders[routeKind](index, "v1"));
  await Promise.all(all.map((each) => fixture.apply(each)));
  for (const each of all) await awaitStatus(each);
  return remove;
}

async function awaitStatus({ kind, metadata: { name } }: KubeObject): Promise<void> {
  if (kind === "HTTPRoute")
    return expectConditions(fixture, kind, `default/${name}`, "Accepted=True/Accepted");
  const status = { loadBalancer: { ingress: [{ ip: addresses.node }] } };
  await eventually(status, async () => (await fixture.get("Ingress", `default/${name}`))["status"]);
}

async function compareLoads(): Promise<void> {
  const sides = [
    { name: "Trivet", master: findNginxMaster(fixture.dir)!, ports: { http: 80, https: 443 } },
    { name: "nginx", master: baselinePid, ports: baselinePorts },
  ];
  const loads = [
    ["HTTP/1.1", "http", "--h1", "bench.test"],
    ["HTTP/1.1, TLS", "https", "--h1", "bench.test"],
    ["HTTP/2, TLS", "https", "-m4", "bench.test"],
    ["HTTP/1.1, header filter (Trivet only)", "http", "--h1", "filtered.test"],
  ] as const;
  const rows: string[][] = [];
  for (const [title, scheme, flag, host] of loads) {
    const runs = sides.map(() => [] as Awaited<ReturnType<typeof runLoad>>[]);
    for (let round = 0; round < rounds; round++)
      for (const [index, { master, ports }] of sides.entries())
        runs[index]!.push(await runLoad(master, `${scheme}://${host}/`, ports[scheme], flag));
    const medianOf = (index: number, field: "perSecond" | "p99Ms" | "cpuUs"): number =>
      median(runs[index]!.map((each) => each[field]));
    for (const [index, { name, master }] of sides.entries())
      rows.push([
        title,
        name,
        medianOf(index, "perSecond").toFixed(0),
        (medianOf(index, "perSecond") / medianOf(1, "perSecond")).toFixed(2),
        medianOf(index, "p99Ms").toFixed(1),
        medianOf(index, "cpuUs").toFixed(1),
        sumOverProcesses(master, (pid) => memoryOf(pid).privateMb).toFixed(1),
      ]);
  }
  const header = ["", "proxy", "requests/s", "vs nginx", "p99 ms", "CPU µs/request", "MB private"];
  printTable(`32 connections, 1 KiB responses, ${routes} routes in Trivet`, header, rows);
}

async function runLoad(master: number, url: string, port: number, flag: string) {
  const log = join(scratch, "requests.log");
  writeFileSync(log, "");
  const beforeMs = sumOverProcesses(master, scheduledMsOf);
  const flags = [flag, "-c32", `-D${seconds}`, `--log-file=${log}`, `--connect-to=${addresses.node}:${port}`];
  await must(ingressPrograms.h2load, [...flags, url], { env: ingressPrograms.env });
  const lines = readFileSync(log, "utf8")
    .trim()
    .split("\n")
    .map((line) => line.split("\t"));
  if (lines.some(([, status]) => status !== "200")) throw new Error(`requests to port ${port} failed`);
  return {
    perSecond: lines.length / seconds,
    p99Ms: percentile(
      lines.map(([, , us]) => Number(us) / 1000),
      0.99,
    ),
    cpuUs: (1000 * (sumOverProcesses(master, scheduledMsOf) - beforeMs)) / lines.length,
  };
}

/**
 * Measures from the write to the first response of the new backend. The client sleeps between requests because it
 * shares the controller's thread.
 */
async function timeChanges(routeKind: keyof typeof routeBuilders): Promise<string[]> {
  const agent = new Agent({ keepAlive: true });
  const timesMs: number[] = [];
  const before = process.cpuUsage();
  for (let index = 0; index < changes; index++) {
    const changed = routeBuilders[routeKind](index, "v2");
    const startedMs = performance.now();
    await fixture.apply(changed);
    while ((await sendRequest(`r${index}.test/`, { agent })).pod !== "v2") await delay(1);
    timesMs.push(performance.now() - startedMs);
    await awaitStatus(changed);
  }
  agent.destroy();
  const { user, system } = process.cpuUsage(before);
  const row = [percentile(timesMs, 0.5), percentile(timesMs, 0.99), (user + system) / 1000 / changes];
  return [routeKind, ...row.map((each) => each.toFixed(0))];
}

function sumOverProcesses(master: number, measure: (pid: number) => number): number {
  const workers = readFileSync(`/proc/${master}/task/${master}/children`, "utf8")
    .trim()
    .split(" ")
    .map(Number);
  return [master, ...workers].reduce((total, pid) => total + measure(pid), 0);
}

function baselineConfig(): string {
  const forwarded = { For: "$remote_addr", Proto: "$scheme", Host: "$http_host", Port: "$server_port" };
  return `
    upstream pods { server ${addresses.pod}:${upstreamPort}; keepalive 512; keepalive_requests 100000; }
    server {
      listen ${baselinePorts.http} reuseport; listen ${baselinePorts.https} reuseport ssl http2;
      ssl_certificate pair.pem; ssl_certificate_key pair.pem; ssl_protocols TLSv1.2 TLSv1.3;
      location / {
        proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host $http_host;
        proxy_set_header X-Real-IP $remote_addr;
        ${Object.entries(forwarded)
          .map(([name, value]) => `proxy_set_header X-Forwarded-${name} ${value};`)
          .join(" ")}
        proxy_pass http://pods;
      }
    }`;
}

function startNginx(name: string, workers: number, servers: string): number {
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (each) => `${each}_temp_path ${each};`,
  );
  const text = `daemon off; user root; pid ${name}.pid; error_log stderr; worker_processes ${workers};
    events { worker_connections 4096; }
    http { access_log off; keepalive_requests 100000; ${paths.join(" ")} ${servers} }`;
  writeFileSync(join(scratch, `${name}.conf`), text);
  const child = spawn(ingressPrograms.nginx, ["-p", scratch, "-c", `${name}.conf`, "-e", "stderr"], {
    stdio: "inherit",
  });
  cleanup.defer(() => void child.kill());
  return child.pid!;
}
