/**
 * Measures scheduling and workload controllers at scale. A child process runs the API server, controllers and scheduler
 * on the in-memory backend; this process runs 1,000 hollow nodes and the clients. `--quick` uses a fifth of the pods
 * and skips the idle measurement, which takes minutes.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { StatusError } from "#lib/base/errors.ts";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { createInformer } from "#kube/client/informer.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import type { ApiClient, ResourceName } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { HollowAgents } from "#lab/hollow/agents.ts";
import { enterLoopbackNamespace } from "../scripts/loopback.ts";
import { hasUpstream } from "../scripts/upstream.ts";
import { cpuMsOf } from "./datastore/process-time.ts";
import { claimsRate, upstreamClaimsRate } from "./scheduling/claims.ts";
import { median, printTable } from "./table.ts";

const pods: ResourceName = { group: "", version: "v1", plural: "pods" };
const serviceAccounts: ResourceName = { group: "", version: "v1", plural: "serviceaccounts" };
const deployments: ResourceName = { group: "apps", version: "v1", plural: "deployments" };
const errorLogger = { debug() {}, info() {}, warn() {}, error: (text: string) => console.error(text) };
const nodeResource: ResourceName = { group: "", version: "v1", plural: "nodes" };
const neverStartMs = 3_600_000;

interface BenchCluster {
  client: ApiClient;
  /** Starts or stops the controllers and the scheduler. */
  setLeading(leading: boolean): void;
  /** Resolves once the controllers, which must be running, have initialized all nodes. */
  whenNodesAreReady(): Promise<void>;
  residentMb(): number;
  /** Returns the server's cumulative CPU time. */
  cpuSeconds(): number;
  close(): Promise<void>;
}

async function startCluster(nodes: number, startMs: number): Promise<BenchCluster> {
  const directory = mkdtempSync(join(tmpdir(), "trivet-bench-scheduling-"));
  const script = new URL("../scripts/serve-control-plane.ts", import.meta.url).pathname;
  const server: ChildProcess = spawn(
    process.execPath,
    [...process.execArgv, script, "--dir", directory, "--lead-on-signal"],
    { stdio: ["ignore", "pipe", "inherit"] },
  );
  const [path] = (await once(createInterface(server.stdout!), "line")) as [string];
  const transport = httpsTransport(readKubeconfig(path).transport);
  const client = createClient({ transport: transport.handler, userAgent: "bench", deadlineMs: 60_000 });
  const agents = new HollowAgents({
    client,
    clock: systemClock,
    random: systemRandom,
    logger: errorLogger,
    count: nodes,
    delays: { startMs, stopMs: 0 },
  });
  await agents.start();
  let isLeading = false;
  const readProcFile = (name: string): string => readFileSync(`/proc/${server.pid}/${name}`, "utf8");
  return {
    client,
    setLeading(leading) {
      if (leading !== isLeading) server.kill("SIGUSR2");
      isLeading = leading;
    },
    async whenNodesAreReady() {
      const isReady = ({ spec, metadata }: KubeObject & { spec?: { podCIDR?: string; taints?: unknown } }) =>
        spec?.podCIDR !== undefined &&
        spec.taints === undefined &&
        metadata.labels?.["beta.kubernetes.io/os"] !== undefined;
      while (!(await client.list(nodeResource)).items.every(isReady)) await delay(200);
    },
    residentMb: () => Number(/VmRSS:\s+(\d+)/.exec(readProcFile("status"))?.[1]) / 1024,
    cpuSeconds: () => cpuMsOf(server.pid!) / 1000,
    async close() {
      agents.stop();
      await transport.close();
      server.kill("SIGKILL");
      await once(server, "exit");
      rmSync(directory, { recursive: true });
    },
  };
}

function ignoreAlreadyExists(error: unknown): void {
  if (!(error instanceof StatusError) || error.reason !== "AlreadyExists") throw error;
}

function pod(name: string, app: string, extra: object = {}): KubeObject {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name, namespace: "default", labels: { app } },
    spec: {
      containers: [{ name: "web", image: "web", resources: { requests: { cpu: "10m", memory: "16Mi" } } }],
      ...extra,
    },
  };
}

async function createAll(client: ApiClient, objects: KubeObject[]): Promise<void> {
  const queue = objects.values();
  await Promise.all(
    Array.from({ length: 64 }, async () => {
      for (const object of queue) await client.create(pods, object);
    }),
  );
}

async function countUnbound(client: ApiClient): Promise<number> {
  const response = (await client.getPath("/api/v1/pods", {
    query: "fieldSelector=spec.nodeName%3D&limit=1",
  })) as {
    metadata: { remainingItemCount?: number };
    items: unknown[];
  };
  return response.items.length + (response.metadata.remainingItemCount ?? 0);
}

/** Returns the number of pods bound per second, measured from when the scheduler has listed them. */
async function schedulingRate(count: number, buildPod: (index: number) => KubeObject): Promise<string> {
  const cluster = await startCluster(1000, neverStartMs);
  try {
    cluster.setLeading(true);
    await cluster.whenNodesAreReady();
    cluster.setLeading(false);
    // The ServiceAccount controller is stopped, so create the default account here.
    await cluster.client
      .create(serviceAccounts, {
        apiVersion: "v1",
        kind: "ServiceAccount",
        metadata: { name: "default", namespace: "default" },
      })
      .catch(ignoreAlreadyExists);
    await createAll(
      cluster.client,
      Array.from({ length: count }, (_, index) => buildPod(index)),
    );
    const startedAt = performance.now();
    cluster.setLeading(true);
    const samples: { at: number; left: number }[] = [];
    for (;;) {
      const left = await countUnbound(cluster.client);
      samples.push({ at: performance.now(), left });
      if (left === 0) break;
      if (performance.now() - startedAt > 240_000) throw new Error(`${left} pods are still unbound`);
      // Each poll costs the server as much as scheduling a few pods, so poll rarely until near the end.
      await delay(left > count / 10 ? 1000 : 100);
    }
    // Exclude the informers' initial lists, which precede the first binding.
    const first = samples.findLast((each) => each.left === count) ?? { at: startedAt };
    const last = samples.at(-1)!;
    return (count / ((last.at - first.at) / 1000)).toFixed(0);
  } finally {
    await cluster.close();
  }
}

async function measureClaims(count: number): Promise<string> {
  const cluster = await startCluster(0, neverStartMs);
  try {
    return (await claimsRate(cluster.client, count, () => cluster.setLeading(true))).toFixed(0);
  } finally {
    await cluster.close();
  }
}

/** Returns the seconds until all replicas of a Deployment are available. Each pod takes about a second to start. */
async function measureDeployment(replicas: number): Promise<string> {
  const cluster = await startCluster(1000, 1000);
  try {
    cluster.setLeading(true);
    await cluster.whenNodesAreReady();
    const startedAt = performance.now();
    await cluster.client.create(deployments, deploymentOf(replicas));
    for (;;) {
      const current = await cluster.client.get<KubeObject>(deployments, "default", "big");
      if ((current["status"] as { availableReplicas?: number }).availableReplicas === replicas) break;
      if (performance.now() - startedAt > 120_000)
        throw new Error("timed out waiting for the Deployment to become available");
      await delay(100);
    }
    return ((performance.now() - startedAt) / 1000).toFixed(1);
  } finally {
    await cluster.close();
  }
}

/** Measures from a pod's create request until a client sees it Running, on nodes that start pods instantly. */
async function measureStartLatency(): Promise<string[]> {
  const cluster = await startCluster(100, 0);
  try {
    cluster.setLeading(true);
    await cluster.whenNodesAreReady();
    const startedAt = new Map<string, number>();
    const latenciesMs: number[] = [];
    const informer = createInformer<KubeObject>({
      client: cluster.client,
      resource: pods,
      clock: systemClock,
      logger: errorLogger,
    });
    await informer.whenSynced();
    informer.onChange((object) => {
      const name = object?.metadata.name ?? "";
      const at = startedAt.get(name);
      const status = object?.["status"] as { phase?: string } | undefined;
      if (at === undefined || status?.phase !== "Running") return;
      startedAt.delete(name);
      latenciesMs.push(performance.now() - at);
    });
    for (let index = 0; index < 400; index++) {
      startedAt.set(`quick-${index}`, performance.now());
      await cluster.client.create(pods, pod(`quick-${index}`, "quick"));
      await delay(25);
    }
    await delay(1000);
    informer.stop();
    if (latenciesMs.length < 400) throw new Error(`only ${latenciesMs.length} of 400 pods were seen running`);
    const sorted = latenciesMs.toSorted((a, b) => a - b);
    return [median(sorted).toFixed(1), (sorted[Math.floor(sorted.length * 0.99)] ?? NaN).toFixed(1)];
  } finally {
    await cluster.close();
  }
}

/** Measures a cluster of 100 nodes and 3,000 pods whose only activity is lease renewal. */
async function measureIdle(): Promise<{ cpu: string; perThousand: string }> {
  const cluster = await startCluster(100, 0);
  try {
    cluster.setLeading(true);
    await cluster.whenNodesAreReady();
    const before = cluster.residentMb();
    await cluster.client.create(deployments, deploymentOf(3000));
    const startedAt = performance.now();
    for (;;) {
      const current = await cluster.client.get<KubeObject>(deployments, "default", "big");
      if ((current["status"] as { availableReplicas?: number }).availableReplicas === 3000) break;
      if (performance.now() - startedAt > 120_000)
        throw new Error("timed out waiting for the Deployment to become available");
      await delay(500);
    }
    await delay(30_000);
    const after = cluster.residentMb();
    const cpu = cluster.cpuSeconds();
    await delay(60_000);
    return {
      cpu: (((cluster.cpuSeconds() - cpu) / 60) * 100).toFixed(1),
      perThousand: ((after - before) / 3).toFixed(1),
    };
  } finally {
    await cluster.close();
  }
}

function deploymentOf(replicas: number): KubeObject {
  const { spec } = pod("", "big") as unknown as { spec: object };
  const labels = { app: "big" };
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "big", namespace: "default" },
    spec: { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  };
}

/** Returns a pod of one of 50 applications, with zone spread and anti-affinity to its own application. */
function constrainedPod(index: number): KubeObject {
  const labels = { app: `app-${index % 50}` };
  return pod(`constrained-${index}`, labels.app, {
    affinity: {
      podAntiAffinity: {
        requiredDuringSchedulingIgnoredDuringExecution: [
          { labelSelector: { matchLabels: labels }, topologyKey: "kubernetes.io/hostname" },
        ],
      },
    },
    topologySpreadConstraints: [
      {
        maxSkew: 1,
        topologyKey: "topology.kubernetes.io/zone",
        whenUnsatisfiable: "DoNotSchedule",
        labelSelector: { matchLabels: labels },
      },
    ],
  });
}

if (hasUpstream) enterLoopbackNamespace();
const { values } = parseArgs({ options: { quick: { type: "boolean", default: false } }, strict: false });
const isQuick = values["quick"] === true;
const scale = isQuick ? 0.2 : 1;
const scaled = (count: number): string => (count * scale).toLocaleString("en");
const rows: string[][] = [];
const report = (label: string, measured: string, target: string): void => {
  console.error(`${label}: ${measured}`);
  rows.push([label, measured, target]);
};
report(
  `${scaled(10_000)} plain pods on 1,000 nodes, bound per second`,
  await schedulingRate(10_000 * scale, (index) => pod(`plain-${index}`, `app-${index % 50}`)),
  "1,000",
);
report(
  `${scaled(3000)} pods with anti-affinity and zone spread on 1,000 nodes, bound per second`,
  await schedulingRate(3000 * scale, constrainedPod),
  "300",
);
report(
  `${scaled(1000)} pods with a ResourceClaim on ${scaled(100)} nodes, bound per second`,
  await measureClaims(1000 * scale),
  hasUpstream ? `${(await upstreamClaimsRate(1000 * scale)).toFixed(0)} (upstream)` : "",
);
report(
  `a Deployment of ${scaled(1000)} replicas until all are available, s`,
  await measureDeployment(1000 * scale),
  "10",
);
const [p50 = "", p99 = ""] = await measureStartLatency();
report("pod startup latency added by the control plane, 40 pods/s, p50 ms", p50, "");
report("pod startup latency added by the control plane, 40 pods/s, p99 ms", p99, "100");
if (!isQuick) {
  const idleUsage = await measureIdle();
  report("CPU time of an idle cluster of 100 nodes and 3,000 pods, % of a core", idleUsage.cpu, "5");
  report("resident memory per 1,000 pods, MB", idleUsage.perThousand, "");
}
printTable("Scheduling and workloads on hollow nodes", ["metric", "measured", "target"], rows);
