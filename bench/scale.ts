/**
 * Measures the control plane with hundreds of hollow nodes, on the real datastore and with a new cluster's settings.
 *
 * - `burst` creates Deployments of 20 pods, each with a Service, in one namespace. Trivet's figures cover one whole node,
 *   with its service proxy and DNS. `upstream` is its peer: etcd and the control plane without client rate limits.
 * - `churn` replaces pods on 1,000 nodes with 30,000 pods, and then kills the leader of the three real nodes.
 *
 *     npm run bench -- scale [--parts burst,upstream,churn] [--quick] [--seconds 60]
 */
import { parseArgs } from "node:util";
import { labSummary } from "#lab/cluster.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import { logProgress } from "./datastore/options.ts";
import { startLab } from "./lab/lab.ts";
import { burstNodes, measureBurst } from "./scale/burst.ts";
import type { Burst } from "./scale/burst.ts";
import { measureChurn } from "./scale/churn.ts";
import { measureUpstream } from "./sizing/upstream.ts";
import { printTable } from "./table.ts";

const { values } = parseArgs({
  options: {
    quick: { type: "boolean", default: false },
    seconds: { type: "string", default: "60" },
    parts: { type: "string", default: "burst,upstream,churn" },
  },
});
const parts = values.parts.split(",");
const divisor = values.quick ? 5 : 1;

const rows: string[][] = [];
for (const pods of [1000 / divisor, 10_000 / divisor]) {
  if (parts.includes("burst")) {
    const lab = await startLab({ nodes: 1 });
    const { nodes, kubeconfig } = labSummary(lab, { dataDir: defaultDataDir });
    addRow("Trivet", pods, await measureBurst(kubeconfig, [nodes[0]!.pid], pods));
    await lab.down();
  }
  if (parts.includes("upstream"))
    addRow(
      "upstream",
      pods,
      await measureUpstream(import.meta.resolve("./scale/burst.ts"), measureBurst, pods),
    );
}
if (rows.length > 0)
  printTable(
    `Deployments with Services on ${burstNodes} hollow nodes, until all pods are Ready`,
    ["control plane", "pods", "wall, s", "CPU, s", "CPU for each pod, ms", "peak, MB", "Events"],
    rows,
  );

if (parts.includes("churn")) {
  const size = { nodes: 1000 / divisor, pods: 30_000 / divisor, seconds: Number(values.seconds) / divisor };
  const title = `Churn on ${size.nodes} hollow nodes with ${size.pods} pods`;
  printTable(title, ["measure", "Trivet"], await measureChurn(await startLab(), size));
}

function addRow(name: string, pods: number, { seconds, cpuSeconds, peakMb, events }: Burst): void {
  const figures = [seconds, cpuSeconds, (cpuSeconds * 1000) / pods].map((each) => each.toFixed(1));
  rows.push([name, `${pods}`, ...figures, peakMb.toFixed(0), `${events}`]);
  logProgress(rows.at(-1)!.join(" | "));
}
