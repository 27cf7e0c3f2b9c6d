/**
 * Measures three control-plane nodes under a memory limit, with 3 hollow nodes, 100 pods and 50 CRDs, and with ten times
 * as many. The limit covers all processes and the page cache of a host. The peer is one replica each of kube-apiserver,
 * kube-controller-manager, kube-scheduler and etcd, without a limit, a kubelet or kube-proxy.
 *
 *     npm run bench -- sizing [--quick] [--seconds 120]
 */
import { labSummary } from "#lab/cluster.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import { hasUpstream } from "../scripts/upstream.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { limitMemory, startLab } from "./lab/lab.ts";
import { measureUpstream } from "./sizing/upstream.ts";
import { measureAtScale } from "./sizing/workload.ts";
import type { Usage } from "./sizing/workload.ts";
import { printTable } from "./table.ts";

const { quick, seconds } = benchOptions({ seconds: 120, rounds: 1 });
const sizes = [
  { scale: 1, limitMib: 384 },
  { scale: 10, limitMib: 768 },
].slice(0, quick ? 1 : undefined);

const rows: string[][] = [];
for (const { scale, limitMib } of sizes) {
  logProgress(`Trivet at ${scale} times the usual size`);
  const lab = await startLab();
  limitMemory(lab, limitMib);
  const { nodes, kubeconfig } = labSummary(lab, { dataDir: defaultDataDir });
  const own = await measureAtScale(
    kubeconfig,
    nodes.map(({ pid }) => pid),
    { scale, seconds },
  );
  await lab.down();
  rows.push([
    `${scale}`,
    `Trivet's three nodes, within ${limitMib} MiB each`,
    ...cellsOf(own, (values) => values),
  ]);
  logProgress(rows.at(-1)!.join(" | "));
  if (!hasUpstream) continue;
  logProgress(`upstream at ${scale} times the usual size`);
  const workload = import.meta.resolve("./sizing/workload.ts");
  const upstream = await measureUpstream(workload, measureAtScale, { scale, seconds });
  rows.push([
    `${scale}`,
    "upstream's four processes",
    ...cellsOf(upstream, (values) => [values.reduce((a, b) => a + b)]),
  ]);
}
printTable(
  "The control plane at a multiple of 3 nodes, 100 pods and 50 CRDs",
  ["size", "processes", "resident, MB", "peak, MB", "CPU, % of a core"],
  rows,
);

function cellsOf(usage: readonly Usage[], combine: (values: number[]) => number[]): string[] {
  return (["residentMb", "peakMb", "cpuPercent"] as const).map((key) =>
    combine(usage.map((each) => each[key]))
      .map((value) => value.toFixed(key === "cpuPercent" ? 1 : 0))
      .join(", "),
  );
}
