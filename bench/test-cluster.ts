/**
 * Measures the start of a test cluster, next to kube-apiserver with etcd, which is what envtest runs. The test cluster
 * runs from its bundle, as in a package, and also has controllers, a scheduler and a node.
 */
import { mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { bundleTestCluster } from "#main/bundle/build.ts";
import { startClusterProcess } from "#test-cluster/cluster-process.ts";
import { enterLoopbackNamespace } from "../scripts/loopback.ts";
import { hasUpstream, startUpstream } from "../scripts/upstream.ts";
import { median, printTable } from "./table.ts";

interface Running {
  pids: readonly number[];
  close: () => Promise<void>;
}

interface Sample {
  readyMs: number;
  cpuMs: number;
  memoryMb: number;
}

enterLoopbackNamespace();
const { values } = parseArgs({
  strict: false,
  options: { quick: { type: "boolean" }, rounds: { type: "string" } },
});
const rounds = Number(values.rounds ?? (values.quick ? 1 : 5));
const atOnce = values.quick ? 2 : 20;

using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-bench-"));
await bundleTestCluster({
  tree: join(import.meta.dirname, ".."),
  extension: ".ts",
  directory: directory.path,
});
// This fills the compile cache.
await measure(startTrivet);

const samples = { trivet: [] as Sample[], upstream: [] as Sample[] };
for (let round = 0; round < rounds; round++) {
  samples.trivet.push(await measure(startTrivet));
  const options = {
    directory: join(directory.path, `upstream-${round}`),
    port: 0,
    serviceCidr: "10.96.0.0/16",
  };
  if (hasUpstream)
    samples.upstream.push(await measure(() => startUpstream({ ...options, controllers: false })));
}
const many = await measure(async () => {
  const all = await Promise.all(Array.from({ length: atOnce }, startTrivet));
  return {
    pids: all.flatMap(({ pids }) => pids),
    close: async () => {
      await Promise.all(all.map(({ close }) => close()));
    },
  };
});

printTable(
  "Test clusters",
  ["cluster", "ready (ms)", "CPU time (ms)", "memory (MB of PSS)"],
  [
    ["target", "600, and a fifth of upstream's", "", "100"],
    row("Trivet", samples.trivet),
    ...(hasUpstream ? [row("kube-apiserver with etcd", samples.upstream)] : []),
    row(`Trivet, ${atOnce} at once`, [many]),
  ],
);
if (!hasUpstream) console.log('\nkube-apiserver is not installed: run "node scripts/upstream.ts" once.');

async function startTrivet(): Promise<Running> {
  const { child, stop } = await startClusterProcess({}, join(directory.path, "test-cluster.mjs"));
  // The process that issues the certificates exits only after ten idle seconds.
  const children = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8");
  return { pids: [child.pid!, ...(children.match(/\d+/g) ?? []).map(Number)], close: stop };
}

async function measure(start: () => Promise<Running>): Promise<Sample> {
  const startMs = performance.now();
  const { pids, close } = await start();
  const readyMs = performance.now() - startMs;
  const total = (of: (pid: number) => number): number => pids.reduce((sum, pid) => sum + of(pid), 0);
  const sample = { readyMs, cpuMs: total(cpuMsOf), memoryMb: total(memoryMbOf) };
  await close();
  return sample;
}

function cpuMsOf(pid: number): number {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ").slice(11, 13);
  return (Number(user) + Number(system)) * 10;
}

function memoryMbOf(pid: number): number {
  return Number(/^Pss:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"))?.[1]) / 1024;
}

function row(name: string, all: Sample[]): string[] {
  const keys = ["readyMs", "cpuMs", "memoryMb"] as const;
  return [name, ...keys.map((key) => median(all.map((each) => each[key])).toFixed(0))];
}
