/**
 * Measures API server throughput and latency with 1 KiB ConfigMaps. This process is the client, with four HTTP/2
 * connections; the server is a separate process with a real replica. If micromamba can install kube-apiserver and etcd,
 * they are measured in alternating rounds. A server with canned responses (`api/ready-answers.ts`) is measured too, to
 * show the client's own overhead.
 *
 *     npm run bench -- api [--quick] [--rounds 7]
 *     npm run bench -- api --lab         # one of three complete nodes; needs root
 *     npm run bench -- api --beside DIR  # another checkout in place of kube-apiserver
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { canUseConda } from "../scripts/test-programs/conda.ts";
import { startUpstream, upstreamPrograms } from "../scripts/upstream.ts";
import { ApiProcess, startCannedServer } from "./api/server.ts";
import { formatSpeedup, formatMedian, runAlternating } from "./api/alternating-rounds.ts";
import type { TargetServer } from "./api/alternating-rounds.ts";
import { credentialsOf } from "../scripts/kubeconfig.ts";
import { enterLoopbackNamespace } from "../scripts/loopback.ts";
import { launcherOf, logProgress } from "./datastore/options.ts";
import { memoryOf } from "./datastore/process-memory.ts";
import { median, printTable } from "./table.ts";

const { values } = parseArgs({
  options: {
    quick: { type: "boolean", default: false },
    lab: { type: "boolean", default: false },
    seconds: { type: "string" },
    rounds: { type: "string" },
    beside: { type: "string" },
  },
});
const { quick } = values;
const size = { objects: quick ? 1000 : 5000, rounds: Number(values.rounds ?? (quick ? 3 : 7)) };
const idleMs = quick ? 2000 : 60_000;
/** Garbage is collected some seconds after the last request. */
const settleMs = quick ? 2000 : 20_000;
const megabytes = (...pids: number[]): string =>
  `${pids.reduce((sum, pid) => sum + memoryOf(pid).residentMb, 0).toFixed(0)} MB`;

interface Server extends TargetServer {
  /** The time of a start with existing data. */
  readyMs: number;
}

async function measureOneNode(): Promise<void> {
  const { beside } = values;
  if (beside === undefined && !upstreamPrograms.isInstalled && canUseConda) {
    logProgress("downloading kube-apiserver and etcd (150 MB)");
    await upstreamPrograms.install();
  }
  if (upstreamPrograms.isInstalled) enterLoopbackNamespace();
  const own = new ApiProcess();
  const server = await startTrivet(own);
  const baseline = await (beside === undefined
    ? startKubeApiServer()
    : startTrivet(new ApiProcess({ launcher: launcherOf(beside) })));
  const canned = await startCannedServer(own, size.objects);
  const memory = (label: string): string[] => [
    label,
    megabytes(...server.pids),
    baseline ? megabytes(...baseline.pids) : "",
  ];
  await delay(idleMs);
  const idle = memory("resident, idle");
  const [trivetResults = [], cannedResults = [], baselineResults] = await runAlternating(
    [server, { credentials: canned.credentials, pids: [] }, ...(baseline ? [baseline] : [])],
    size,
  );
  await delay(settleMs);
  printTable(
    `API server, one node: medians of ${size.rounds} rounds`,
    [
      "metric",
      "Trivet",
      ...(beside === undefined ? ["kube-apiserver with etcd", "speedup (target: 3)"] : [beside, "speedup"]),
      "canned responses",
      "CPU ms/request",
    ],
    [
      ...trivetResults.map((trivetResult, index) => {
        const peer = baselineResults?.[index];
        const cpuCells = (peer ? [trivetResult, peer] : [trivetResult]).map((each) =>
          each.cpuMsPerRequest.toFixed(2),
        );
        return [
          trivetResult.label,
          formatMedian(trivetResult),
          ...(peer ? [formatMedian(peer), formatSpeedup(trivetResult, peer, beside ? 2 : 1)] : ["", ""]),
          formatMedian(cannedResults[index]!),
          cpuCells.join(" / "),
        ];
      }),
      [
        "startup time",
        `${server.readyMs.toFixed(0)} ms`,
        baseline ? `${baseline.readyMs.toFixed(0)} ms` : "",
      ],
      ["first startup, including cluster creation", `${server.firstStartMs.toFixed(0)} ms`],
      idle,
      memory("resident after load"),
    ],
  );
}

async function startTrivet(server: ApiProcess): Promise<Server & { firstStartMs: number }> {
  process.once("exit", () => server.remove());
  // The first start creates the cluster and its keys. Later starts reuse them.
  const firstStartMs = await server.start();
  const starts: number[] = [];
  for (let round = 0; round < (quick ? 1 : 5); round++) {
    await server.stop();
    starts.push(await server.start());
  }
  return { credentials: server.credentials, pids: [server.pid], readyMs: median(starts), firstStartMs };
}

/** Starts kube-apiserver and etcd twice, if they are installed. Both exit with this process. */
async function startKubeApiServer(): Promise<Server | undefined> {
  if (!upstreamPrograms.isInstalled) return undefined;
  const directory = mkdtempSync(join(tmpdir(), "trivet-bench-upstream-"));
  const options = { directory, port: 0, serviceCidr: "10.96.0.0/16", controllers: false };
  await (await startUpstream(options)).close();
  const startedMs = performance.now();
  const { kubeconfigPath, pids } = await startUpstream(options);
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  return { credentials: credentialsOf(kubeconfigPath), pids, readyMs: performance.now() - startedMs };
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
