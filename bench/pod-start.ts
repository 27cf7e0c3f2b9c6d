/**
 * Measures the time from the start of `kubectl apply` until all pods of a Deployment are Ready. The systems take turns, on
 * three hosts of one lab, whose containerd, CNI plugins and images Trivet has set up:
 *
 * - a Trivet node with a new cluster's settings;
 * - upstream's control plane and kubelet, without kube-proxy, and with rate limits that the workload does not reach;
 * - containerd alone, which receives only the three CRI calls that start a pod.
 *
 *     npm run bench -- pod-start [--quick] [--rounds 3]
 */
import { readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { nodes } from "#kube/kinds/resources.ts";
import { cgroupOf } from "#lab/cgroups.ts";
import { openLab } from "#lab/lab.ts";
import { Cgroups } from "#node/kubelet/cgroups.ts";
import { cpuNanoSeconds } from "#node/kubelet/stats/cgroup-usage.ts";
import { TestLab } from "../e2e/harness/lab.ts";
import { enterLoopbackNamespace } from "../scripts/loopback.ts";
import { startUpstream } from "../scripts/upstream.ts";
import { containerdSocket, startKubelet } from "./agent/kubelet.ts";
import { ClusterStarter, RuntimeStarter, waitForImage } from "./agent/starters.ts";
import type { PodStarter } from "./agent/starters.ts";
import { formatMedian, formatSpeedup } from "./api/alternating-rounds.ts";
import type { Series } from "./api/alternating-rounds.ts";
import { totalCpuMs } from "./api/server.ts";
import { benchOptions, logProgress } from "./datastore/options.ts";
import { median, printTable } from "./table.ts";

interface System {
  starter: PodStarter;
  /** Returns the cumulative CPU time of the control plane, the kubelet, containerd and the pods. */
  cpuMs: () => Promise<number>;
}

enterLoopbackNamespace();
const { quick, rounds } = benchOptions({ seconds: 1, rounds: 3 });
const burst = quick ? 10 : 50;
/** Lets a system finish its events and status updates before the next one starts. */
const settleMs = 300;
/** Upstream's kubelet notices a started container at its next relist. */
const relistPeriodMs = 1000;

const systems = await startSystems();
// The first pod creates the bridge, and waits until the controllers have started.
await measure(1, 1);
const rows = [await measure(1, 3 * rounds), await measure(burst, rounds)];
printTable(
  `From kubectl apply to Ready, image present: medians of ${3 * rounds} single pods and ${rounds} bursts`,
  [
    "pods",
    "Trivet",
    "upstream",
    "containerd alone",
    "speedup over upstream (target: 2)",
    "time relative to containerd (target: 1.2)",
    "CPU ms/pod of the three",
  ],
  rows,
);
process.exit(0);

async function startSystems(): Promise<System[]> {
  const upstream = await startUpstream({
    // This is the lab's disk. /tmp may be a tmpfs.
    directory: "/var/lib/bench-upstream",
    port: 0,
    serviceCidr: "10.96.0.0/16",
    controllers: true,
    // The kubelet connects through the lab's switch, which is the only other network in this namespace.
    flags: { "bind-address": "0.0.0.0" },
  });
  const testLab = await TestLab.up(1, 2);
  const lab = await openLab();
  const [own, peer] = [new ClusterStarter(testLab.kubeconfig), new ClusterStarter(upstream.kubeconfigPath)];
  const alone = new RuntimeStarter(lab.pathOf("n3", containerdSocket));
  // The two workers only prepare their hosts. Their containerd keeps running.
  for (const worker of ["n2", "n3"]) {
    await waitForImage(lab.pathOf(worker, containerdSocket));
    await lab.stop(worker);
    await own.api.delete(nodes, undefined, worker);
  }
  const kubeconfig = JSON.parse(readFileSync(upstream.kubeconfigPath, "utf8")) as {
    clusters: [{ cluster: object }];
  };
  Object.assign(kubeconfig.clusters[0].cluster, {
    server: upstream.url.replace("127.0.0.1", lab.machineAddress),
    "tls-server-name": "localhost",
  });
  const limits = { kubeAPIQPS: 1000, kubeAPIBurst: 2000 };
  await startKubelet(lab, peer.api, "n2", JSON.stringify(kubeconfig), limits);
  const cgroups = new Cgroups("/");
  const hostCpuMs = async (host: string) =>
    (await cpuNanoSeconds(cgroups.version, cgroups.files(cgroupOf(lab.id, host)))) / 1e6;
  return [
    { starter: own, cpuMs: () => hostCpuMs("n1") },
    { starter: peer, cpuMs: async () => (await hostCpuMs("n2")) + totalCpuMs(upstream.pids) },
    { starter: alone, cpuMs: () => hostCpuMs("n3") },
  ];
}

/** Returns a row of the table. Single pods accumulate, because a removal takes longer than a start. */
async function measure(count: number, repetitions: number): Promise<string[]> {
  const results = systems.map((system) => ({ ...system, timesMs: [] as number[], costsMs: [] as number[] }));
  for (let round = 0; round < repetitions; round++) {
    if (count > 1) await Promise.all(systems.map(({ starter }) => starter.removeAll()));
    // Spread the rounds over the relist period, with which they would otherwise fall into step.
    await delay(settleMs + (relistPeriodMs * round) / repetitions);
    for (const { starter, cpuMs, timesMs, costsMs } of round % 2 === 0 ? results : results.toReversed()) {
      const [beforeMs, startedMs] = [await cpuMs(), performance.now()];
      await starter.start(count);
      timesMs.push(performance.now() - startedMs);
      await delay(settleMs);
      costsMs.push(((await cpuMs()) - beforeMs) / count);
    }
    logProgress(
      `${count} at once: ${results.map(({ timesMs }) => timesMs[round]!.toFixed(0)).join(", ")} ms`,
    );
  }
  const [own, peer, alone] = results.map(({ timesMs, costsMs }): Series => ({
    label: "",
    unit: "ms",
    rounds: timesMs,
    cpuMsPerRequest: median(costsMs),
  })) as [Series, Series, Series];
  return [
    String(count),
    ...[own, peer, alone].map(formatMedian),
    formatSpeedup(own, peer),
    formatSpeedup(alone, own, 2),
    [own, peer, alone].map((each) => each.cpuMsPerRequest.toFixed(0)).join(" / "),
  ];
}
