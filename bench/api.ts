/**
 * The API server as its clients see it, beside the aims that were set when upstream's was measured with the same work:
 * 1 KiB ConfigMaps, the client one process (this one) on four HTTP/2 connections, the server another, over its real
 * replica. Processor time is the server's; a busy machine distorts it less than it does rates. Where micromamba can bring upstream's
 * API server and etcd, they do the same work in the same run. The last column is what the same client measures in front of a
 * server that has nothing to do (`api/ready-answers.ts`).
 *
 *     npm run bench -- api [--quick]
 *     npm run bench -- api --lab         # a node of three that run everything; needs root
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { canHavePrograms } from "../scripts/programs.ts";
import { startUpstream, upstreamPrograms } from "../scripts/upstream.ts";
import type { Upstream } from "../scripts/upstream.ts";
import { apiRows, header, listedObjects } from "./api/rows.ts";
import type { Row } from "./api/rows.ts";
import { ApiProcess, startReadyAnswers } from "./api/server.ts";
import { credentialsOf } from "../scripts/kubeconfig.ts";
import { keepToLoopback } from "../scripts/loopback.ts";
import { note } from "./datastore/options.ts";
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
const idleMs = quick ? 2000 : 60_000;
/** Garbage is collected some seconds after the last request. */
const settleMs = quick ? 2000 : 20_000;
const megabytes = (...pids: number[]): string =>
  `${pids.reduce((sum, pid) => sum + memoryOf(pid).residentMb, 0).toFixed(0)} MB`;

async function oneNode(): Promise<void> {
  if (!upstreamPrograms.areThere && canHavePrograms) {
    note("downloading upstream's API server and etcd (150 MB)");
    upstreamPrograms.bring();
  }
  if (upstreamPrograms.areThere) keepToLoopback();
  const server = new ApiProcess();
  process.once("exit", () => server.remove());
  // The first start makes the cluster, its keys among it; the others find it.
  const newMs = await server.start();
  const starts: number[] = [];
  for (let round = 0; round < (quick ? 1 : 5); round++) {
    await server.stop();
    starts.push(await server.start());
  }
  await delay(idleMs);
  const idle = megabytes(server.pid);
  const rows = await apiRows(server.credentials, [server.pid], quick);
  await delay(settleMs);
  const more: Row[] = [
    [`start until ready, median of ${starts.length}`, `${median(starts).toFixed(0)} ms`, "500 ms", ""],
    ["the first start, which makes the cluster", `${newMs.toFixed(0)} ms`, "", ""],
    ["resident, idle", idle, "130 MB", ""],
    ["resident after this load", megabytes(server.pid), "200 MB", ""],
  ];
  await server.stop();
  const peer = await upstreamRows();
  note("the same client against a server that only sends bytes that lie ready");
  const ready = await startReadyAnswers(server, listedObjects(quick));
  const least = await apiRows(ready.credentials, [ready.child.pid ?? 0], quick);
  ready.child.kill();
  const all = [...rows, ...more].map((row, index) => [
    ...row,
    ...[1, 3].map((column) => peer[index]?.[column] ?? ""),
    least[index]?.[1] ?? "",
  ]);
  const others = ["upstream with etcd", "its processor time", "a server that only sends ready bytes"];
  printTable("API server, one node", [...header, ...others], all);
}

/** The rows of `oneNode` for upstream's API server and etcd; none where they can't be had. */
async function upstreamRows(): Promise<Row[]> {
  if (!upstreamPrograms.areThere) return [];
  const directory = mkdtempSync(join(tmpdir(), "trivet-bench-upstream-"));
  const start = async (name: string): Promise<{ upstream: Upstream; readyMs: number }> => {
    const startedMs = performance.now();
    const options = { directory: join(directory, name), port: 0, serviceCidr: "10.96.0.0/16" };
    const upstream = await startUpstream({ ...options, controllers: false });
    return { upstream, readyMs: performance.now() - startedMs };
  };
  const first = await start("first");
  await first.upstream.close();
  const { upstream, readyMs } = await start("first");
  try {
    await delay(idleMs);
    const idle = megabytes(...upstream.pids);
    const rows = await apiRows(credentialsOf(upstream.kubeconfigPath), upstream.pids, quick);
    await delay(settleMs);
    return [
      ...rows,
      ["start", `${readyMs.toFixed(0)} ms`, "", ""],
      ["the first start", `${first.readyMs.toFixed(0)} ms`, "", ""],
      ["resident, idle", idle, "", ""],
      ["resident after this load", megabytes(...upstream.pids), "", ""],
    ];
  } finally {
    await upstream.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function threeNodes(): Promise<void> {
  const launcher = new URL("../trivet", import.meta.url).pathname;
  const trivet = (...args: string[]): string => execFileSync(launcher, args, { encoding: "utf8" });
  trivet("lab", "down");
  try {
    const output = trivet("lab", "up", "--nodes", "3", "--format", "json").trim().split("\n").at(-1) ?? "";
    const { kubeconfig, nodes } = JSON.parse(output) as { kubeconfig: string; nodes: { pid: number }[] };
    const all = (): string => nodes.map(({ pid }) => megabytes(pid)).join(", ");
    await delay(idleMs);
    const idle = all();
    const rows = await apiRows(credentialsOf(kubeconfig), [nodes[0]?.pid ?? 0], quick);
    await delay(settleMs);
    const more: Row[] = [
      ["resident, idle, each node", idle, "130 MB", ""],
      ["resident after this load, each node", all(), "200 MB", ""],
    ];
    printTable("API server, one of three nodes", header, [...rows, ...more]);
  } finally {
    trivet("lab", "down");
  }
}

await (values.lab ? threeNodes() : oneNode());
process.exit(0);
