/**
 * Measures API server throughput and latency with 1 KiB ConfigMaps. This process is the client, with four HTTP/2
 * connections; the server is a separate process with a real replica. If micromamba can install kube-apiserver and etcd,
 * they are measured in alternating rounds. A server with canned responses (`api/ready-answers.ts`) is measured too, to
 * show the client's own overhead.
 *
 *     npm run bench -- api [--quick] [--rounds 7]
 *     npm run bench -- api --lab         # one of three complete nodes; needs root
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { canUseConda } from "../scripts/test-programs/conda.ts";
import { startUpstream, upstreamPrograms } from "../scripts/upstream.ts";
import type { Upstream } from "../scripts/upstream.ts";
import { ApiProcess, startCannedServer } from "./api/server.ts";
import { formatSpeedup, formatMedian, runAlternating } from "./api/alternating-rounds.ts";
import { credentialsOf } from "../scripts/kubeconfig.ts";
import { enterLoopbackNamespace } from "../scripts/loopback.ts";
import { logProgress } from "./datastore/options.ts";
import { memoryOf } from "./datastore/process-memory.ts";
import { median, printTable } from "./table.ts";

const { values } = parseArgs({
  options: {
    quick: { type: "boolean", default: false },
    lab: { type: "boolean", default: false },
    seconds: { type: "string" },
    rounds: { type: "string" },
  },
});
const { quick } = values;
const size = { objects: quick ? 1000 : 5000, rounds: Number(values.rounds ?? (quick ? 3 : 7)) };
const idleMs = quick ? 2000 : 60_000;
/** Garbage is collected some seconds after the last request. */
const settleMs = quick ? 2000 : 20_000;
const megabytes = (...pids: number[]): string =>
  `${pids.reduce((sum, pid) => sum + memoryOf(pid).residentMb, 0).toFixed(0)} MB`;

async function measureOneNode(): Promise<void> {
  if (!upstreamPrograms.isInstalled && canUseConda) {
    logProgress("downloading kube-apiserver and etcd (150 MB)");
    await upstreamPrograms.install();
  }
  if (upstreamPrograms.isInstalled) enterLoopbackNamespace();
  const server = new ApiProcess();
  process.once("exit", () => server.remove());
  // The first start creates the cluster and its keys. Later starts reuse them.
  const firstStartMs = await server.start();
  await server.enableSettings(clusterSettings.auditLog.key, clusterSettings.priorityAndFairness.key);
  const starts: number[] = [];
  for (let round = 0; round < (quick ? 1 : 5); round++) {
    await server.stop();
    starts.push(await server.start());
  }
  const baseline = upstreamPrograms.isInstalled ? await startBaseline() : undefined;
  const canned = await startCannedServer(server, size.objects);
  const memory = (label: string): string[] => [
    label,
    megabytes(server.pid),
    baseline ? megabytes(...baseline.pids) : "",
  ];
  await delay(idleMs);
  const idle = memory("resident, idle");
  const [trivetResults = [], cannedResults = [], upstream] = await runAlternating(
    [
      { credentials: server.credentials, pids: [server.pid] },
      { credentials: canned.credentials, pids: [] },
      ...(baseline ? [{ credentials: credentialsOf(baseline.kubeconfigPath), pids: baseline.pids }] : []),
    ],
    size,
  );
  await delay(settleMs);
  printTable(
    `API server, one node: medians of ${size.rounds} rounds`,
    [
      "metric",
      "Trivet",
      "kube-apiserver with etcd",
      "speedup (target: 3)",
      "canned responses",
      "CPU ms/request",
    ],
    [
      ...trivetResults.map((trivetResult, index) => {
        const upstreamResult = upstream?.[index];
        const cpuCells = (upstreamResult ? [trivetResult, upstreamResult] : [trivetResult]).map((each) =>
          each.cpuMsPerRequest.toFixed(2),
        );
        const upstreamCells = upstreamResult
          ? [formatMedian(upstreamResult), formatSpeedup(trivetResult, upstreamResult)]
          : ["", ""];
        return [
          trivetResult.label,
          formatMedian(trivetResult),
          ...upstreamCells,
          formatMedian(cannedResults[index]!),
          cpuCells.join(" / "),
        ];
      }),
      [
        "startup time",
        `${median(starts).toFixed(0)} ms`,
        baseline ? `${baseline.readyMs.toFixed(0)} ms` : "",
      ],
      ["first startup, including cluster creation", `${firstStartMs.toFixed(0)} ms`],
      idle,
      memory("resident after load"),
    ],
  );
}

/** Starts kube-apiserver and etcd twice and times the second start. Both exit with this process. */
async function startBaseline(): Promise<Upstream & { readyMs: number }> {
  const directory = mkdtempSync(join(tmpdir(), "trivet-bench-upstream-"));
  const options = { directory, port: 0, serviceCidr: "10.96.0.0/16", controllers: false };
  await (await startUpstream(options)).close();
  const startedMs = performance.now();
  const upstream = await startUpstream(options);
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  return { ...upstream, readyMs: performance.now() - startedMs };
}

async function measureThreeNodes(): Promise<void> {
  const launcher = new URL("../trivet", import.meta.url).pathname;
  const trivet = (...args: string[]): string => execFileSync(launcher, args, { encoding: "utf8" });
  trivet("lab", "down");
  try {
    const output = trivet("lab", "up", "--nodes", "3", "--format", "json").trim().split("\n").at(-1) ?? "";
    const { kubeconfig, nodes } = JSON.parse(output) as { kubeconfig: string; nodes: { pid: number }[] };
    const nodeMemory = (): string => nodes.map(({ pid }) => megabytes(pid)).join(", ");
    await delay(idleMs);
    const idle = nodeMemory();
    const target = { credentials: credentialsOf(kubeconfig), pids: [nodes[0]?.pid ?? 0] };
    const [trivetResults = []] = await runAlternating([target], size);
    await delay(settleMs);
    printTable(
      `API server, one of three nodes: medians of ${size.rounds} rounds`,
      ["metric", "measured", "CPU ms/request"],
      [
        ...trivetResults.map((each) => [each.label, formatMedian(each), each.cpuMsPerRequest.toFixed(2)]),
        ["resident, idle, each node", idle],
        ["resident after load, each node", nodeMemory()],
      ],
    );
  } finally {
    trivet("lab", "down");
  }
}

await (values.lab ? measureThreeNodes() : measureOneNode());
process.exit(0);
