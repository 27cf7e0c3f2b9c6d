/**
 * Measures a node's memory with the CRDs, objects and watches of Argo CD, the Prometheus operator and CloudNativePG. The
 * directory holds those projects' CRD manifests.
 *
 *     npm run bench -- operators --crds DIRECTORY [--seconds 300]
 */
import { setTimeout as delay } from "node:timers/promises";
import { labSummary } from "#lab/cluster.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import { Kubectl } from "../e2e/harness/harness.ts";
import { benchOptions } from "./datastore/options.ts";
import { memoryOf, peakResidentMb } from "./datastore/process-memory.ts";
import { startLab } from "./lab/lab.ts";
import { startOperators } from "./operators/workload.ts";
import { printTable } from "./table.ts";

const { crds, seconds } = benchOptions({ seconds: 300, rounds: 1 });
if (crds === undefined) throw new Error("pass --crds with a directory of the operators' CRD manifests");
const { nodes, kubeconfig } = labSummary(await startLab({ nodes: 1 }), { dataDir: defaultDataDir });
const { pid } = nodes[0]!;
const kubectl = new Kubectl(kubeconfig);
await kubectl.ok(["apply", "--server-side", "-f", crds]);
await kubectl.ok(["wait", "--for=condition=Established", "crd", "--all"]);
await using _operators = await startOperators(kubeconfig);
await delay(seconds * 1000);

const { residentMb, privateMb } = memoryOf(pid);
printTable(
  `Memory in MB, ${seconds} s after three operators have started`,
  ["resident", "anonymous", "peak resident", "target"],
  [[residentMb, privateMb, peakResidentMb(pid), 160].map((each) => each.toFixed(0))],
);
