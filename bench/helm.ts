/**
 * Measures one node under a memory limit while Helm upgrades a release whose Secrets have 1 MB. The node has a new
 * cluster's settings, so it encrypts, audits and records undo history. The peer is kube-apiserver with etcd, without
 * a limit, controllers or a kubelet.
 *
 *     npm run bench -- helm [--rounds 12]
 */
import { join } from "node:path";
import { labSummary } from "#lab/cluster.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import { must } from "../e2e/harness/harness.ts";
import { hasUpstream } from "../scripts/upstream.ts";
import { benchOptions } from "./datastore/options.ts";
import { measureUpgrades } from "./helm/workload.ts";
import type { Usage } from "./helm/workload.ts";
import { limitMemory, startLab } from "./lab/lab.ts";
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
  const script = [...process.execArgv, join(import.meta.dirname, "helm/upstream.ts"), `${rounds}`];
  const upstream = JSON.parse(await must(process.execPath, script)) as Usage;
  rows.push(["kube-apiserver and etcd", ...cellsOf(upstream)]);
}
printTable(
  `${rounds} Helm upgrades with release Secrets of 1 MB`,
  ["processes", "resident before, MB", "peak, MB (target: 250)", "CPU, s"],
  rows,
);

function cellsOf({ beforeMb, peakMb, cpuMs }: Usage): string[] {
  return [beforeMb.toFixed(0), peakMb.toFixed(0), (cpuMs / 1000).toFixed(1)];
}
