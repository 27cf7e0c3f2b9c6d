/**
 * Measures the restart of a single node's process, without pods and with the finished pods that Jobs leave behind.
 * These pods have no containers or files on the node any more.
 *
 *     npm run bench -- restart [--quick]
 */
import { randomBytes } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { nodes, pods } from "#kube/kinds/resources.ts";
import { labSummary } from "#lab/cluster.ts";
import { withApi } from "#lab/drill/cluster.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import { waitFor } from "../e2e/harness/harness.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { peakResidentMb } from "./datastore/process-memory.ts";
import { cpuMsOf } from "./datastore/process-time.ts";
import { launcher, startLab } from "./lab/lab.ts";
import { printTable } from "./table.ts";

const { quick } = benchOptions({ seconds: 0, rounds: 1 });
const count = quick ? 300 : 3000;
/** The start-up is over when the node has used no more than `idleCpuMs` in this time. */
const settleMs = 3000;
const idleCpuMs = 100;

const lab = await startLab({ nodes: 1 });
const rows: string[][] = [];
await measureRestart(0);
await withApi(lab, async (api) => {
  const numbers = Array.from({ length: count }).keys();
  const addPods = async (): Promise<void> => {
    for (const number of numbers) await addFinishedPod(api, `report-${number}`);
  };
  await Promise.all(Array.from({ length: 32 }, addPods));
});
await measureRestart(count);
await lab.down();
printTable("A node's restart", ["finished pods", "CPU, s (target: 1.5)", "peak resident, MB"], rows);

async function measureRestart(finishedPods: number): Promise<void> {
  await lab.stop("n1");
  await lab.start("n1");
  // `trivet status` lists the pods, so it runs only after the measurement.
  await waitFor("the API", () => withApi(lab, (api) => api.list(nodes)).catch(() => undefined));
  const { pid } = labSummary(lab, { dataDir: defaultDataDir }).nodes[0]!;
  let cpuMs: number;
  do {
    cpuMs = cpuMsOf(pid);
    await delay(settleMs);
  } while (cpuMsOf(pid) - cpuMs > idleCpuMs);
  rows.push([`${finishedPods}`, (cpuMs / 1000).toFixed(2), peakResidentMb(pid).toFixed(0)]);
  logProgress(rows.at(-1)!.join(" | "));
  await lab.mustRun("n1", [launcher, "status", "--wait-ready"]);
}

/** The pod is bound last, so that the node never starts it. */
async function addFinishedPod(api: Client, name: string): Promise<void> {
  const metadata = { namespace: "default", name };
  const container = { name: "main", image: "registry.example/report:1" };
  await api.create<KubeObject>(pods, {
    metadata: { ...metadata, labels: { app: "report" } },
    spec: { schedulerName: "none", restartPolicy: "Never", containers: [container] },
  });
  const time = `${new Date().toISOString().slice(0, 19)}Z`;
  const containerID = `containerd://${randomBytes(32).toString("hex")}`;
  const terminated = { exitCode: 0, reason: "Completed", startedAt: time, finishedAt: time, containerID };
  const status = {
    phase: "Succeeded",
    startTime: time,
    conditions: ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady"].map((type) => ({
      type,
      status: type === "Initialized" ? "True" : "False",
      reason: "PodCompleted",
      lastTransitionTime: time,
    })),
    containerStatuses: [
      { ...container, containerID, imageID: "", ready: false, restartCount: 0, state: { terminated } },
    ],
  };
  await api.patch(pods, "default", name, "merge", { status }, { subresource: "status" });
  const binding = { apiVersion: "v1", kind: "Binding", metadata, target: { kind: "Node", name: "n1" } };
  await api.post(pods, "default", name, "binding", binding);
}
