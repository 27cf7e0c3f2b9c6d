/**
 * Measures one node under a memory limit while Helm upgrades a release whose Secrets have 1 MB. The node has a new
 * cluster's settings, so it encrypts, audits and records undo history. The peer is upstream's control plane with etcd,
 * without a limit or a kubelet.
 *
 *     npm run bench -- helm [--rounds 12]
 */
import { labSummary } from "#lab/cluster.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import { hasUpstream } from "../scripts/upstream.ts";
import { benchOptions } from "./datastore/options.ts";
import { measureUpgrades } from "./helm/workload.ts";
import type { Usage } from "./helm/workload.ts";
import { limitMemory, startLab } from "./lab/lab.ts";
import { measureUpstream } from "./sizing/upstream.ts";
import { printTable } from "./table.ts";

const { rounds } = benchOptions({ seconds: 0, rounds: 12 });
const limitMib = 384;

const lab = await startLab({ nodes: 1 });
limitMemory(lab, limitMib);
const { nodes, kubeconfig } = labSummary(lab, { dataDir: defaultDataDir });
const own = await measureUpgrades(kubeconfig, [nodes[0]!.pid], rounds);
await lab.down();
const rows = [[`Trivet's node, within ${limitMib} MiB`, ...cellsOf(own)]];
if (hasUpstream) {
  const upstream = await measureUpstream(import.meta.resolve("./helm/workload.ts"), measureUpgrades, rounds);
  rows.push(["upstream's control plane", ...cellsOf(upstream)]);
}
printTable(
  `${rounds} Helm upgrades with release Secrets of 1 MB`,
  ["processes", "resident before, MB", "peak, MB (target: 250)", "CPU, s"],
  rows,
);

function cellsOf({ beforeMb, peakMb, cpuMs }: Usage): string[] {
  return [beforeMb.toFixed(0), peakMb.toFixed(0), (cpuMs / 1000).toFixed(1)];
}
