import assert from "node:assert/strict";
import { test } from "node:test";
import { queryObjects } from "node:v8";
import type { Node, Pod } from "#kube/kinds/resources.ts";
import { truncateEventNote } from "./failure-message.ts";
import { interPodAffinityScore } from "./inter-pod-affinity.ts";
import { hasShrunk, isEquivalentForScheduling, createNodeInfo } from "./node-info.ts";
import { schedule } from "./schedule.ts";
import { imageLocality } from "./scores.ts";
import type { Snapshot } from "./types.ts";

interface PodOptions {
  cpu?: string;
  priority?: number;
  labels?: Record<string, string>;
  spec?: object;
}

function pod(name: string, { cpu = "1", priority = 0, labels = {}, spec = {} }: PodOptions = {}): Pod {
  const containers = [{ name: "c", image: "img:1", resources: { requests: { cpu } } }];
  return {
    metadata: { name, uid: name, namespace: "default", labels },
    spec: { containers, priority, ...spec },
    status: {},
  };
}

function node(name: string, part: { labels?: object; spec?: object; cpu?: string } = {}): Node {
  return {
    metadata: { uid: "1", name, labels: { "kubernetes.io/hostname": name, ...part.labels } },
    spec: { ...part.spec },
    status: { allocatable: { cpu: part.cpu ?? "4", memory: "8Gi", pods: "10" } },
  };
}

function snapshot(...nodes: [Node, ...Pod[]][]): Snapshot {
  return {
    nodes: nodes.map(([each, ...running]) => createNodeInfo(each, running)),
    hasRequiredAntiAffinity: true,
    hasScoredAffinity: true,
    topologyCache: new Map(),
    claim: () => undefined,
    volume: () => undefined,
    volumesOfClass: () => [],
    storageClass: () => undefined,
    csiNode: () => undefined,
    csiDriver: () => undefined,
    attachedVolumes: () => [],
    storageCapacities: () => [],
    namespaceLabels: () => ({}),
    disruptionBudgets: () => [],
    siblings: () => undefined,
  };
}

/** Returns the chosen node, the preemption or the failure message as text. */
function decide(each: Pod, cluster: Snapshot): string {
  const decision = schedule(each, cluster, () => 0);
  if (decision.type === "bind") return decision.nodeName;
  const { preemption } = decision;
  if (preemption === undefined) return decision.message;
  return `${preemption.nodeName} without ${preemption.victims.map((victim) => victim.metadata.name).join(",")}`;
}

const taint = { taints: [{ key: "k", value: "v", effect: "NoSchedule" }] };

const cases: [name: string, pod: Pod, snapshot: Snapshot, expected: string][] = [
  ["the emptier node wins", pod("p"), snapshot([node("a"), pod("x")], [node("b")]), "b"],
  ["a pod is unschedulable without nodes", pod("p"), snapshot(), "no nodes available to schedule pods"],
  [
    "each node's first filter failure is counted",
    pod("p", { cpu: "5" }),
    snapshot([node("a")], [node("b", { spec: taint })], [node("c", { spec: { unschedulable: true } })]),
    "0/3 nodes are available: 1 Insufficient cpu, 1 node(s) had untolerated taint(s), 1 node(s) were unschedulable. no new claims to deallocate, preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.",
  ],
  [
    "a missing PVC rules out every node",
    pod("p", { spec: { volumes: [{ name: "v", persistentVolumeClaim: { claimName: "nope" } }] } }),
    snapshot([node("a")]),
    '0/1 nodes are available: persistentvolumeclaim "nope" not found. not found',
  ],
  [
    "the lowest-priority pods are preempted, and only as many as needed",
    pod("p", { cpu: "2", priority: 10 }),
    snapshot([node("a"), pod("x", { cpu: "2", priority: 5 }), pod("y", { cpu: "2", priority: 1 })]),
    "a without y",
  ],
  [
    "a pod with preemptionPolicy Never stays pending",
    pod("p", { cpu: "4", priority: 10, spec: { preemptionPolicy: "Never" } }),
    snapshot([node("a"), pod("x", { cpu: "2" })]),
    "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, preemption: not eligible due to preemptionPolicy=Never.",
  ],
  [
    "anti-affinity keeps pods apart",
    pod("p", {
      labels: { app: "w" },
      spec: {
        affinity: {
          podAntiAffinity: {
            requiredDuringSchedulingIgnoredDuringExecution: [
              { topologyKey: "kubernetes.io/hostname", labelSelector: { matchLabels: { app: "w" } } },
            ],
          },
        },
      },
    }),
    snapshot([node("a"), pod("x", { labels: { app: "w" } })], [node("b"), pod("y"), pod("z")]),
    "b",
  ],
  [
    "topology spread counts pods per domain",
    pod("p", {
      labels: { app: "w" },
      spec: {
        topologySpreadConstraints: [
          {
            maxSkew: 1,
            topologyKey: "zone",
            whenUnsatisfiable: "DoNotSchedule",
            labelSelector: { matchLabels: { app: "w" } },
          },
        ],
      },
    }),
    snapshot(
      [node("a", { labels: { zone: "1" } }), pod("x", { labels: { app: "w" } })],
      [node("b", { labels: { zone: "2" } }), pod("y"), pod("z"), pod("u")],
    ),
    "b",
  ],
];

for (const [name, each, cluster, expected] of cases) {
  test(name, () => assert.equal(decide(each, cluster), expected));
}

test("a failure message that is too long for an event is truncated", () => {
  const requests = Object.fromEntries(Array.from({ length: 50 }, (_, at) => [`example.com/part-${at}`, "1"]));
  const podWithManyResources = pod("web", { spec: { containers: [{ name: "c", resources: { requests } }] } });
  const decision = schedule(podWithManyResources, snapshot([node("a")]), () => 0);
  assert(decision.type === "unschedulable");
  assert(decision.message.endsWith("1 Preemption is not helpful for scheduling."));
  const note = truncateEventNote(decision.message);
  assert.equal(note.length, 1024);
  assert(note.startsWith("0/1 nodes are available: 1 Insufficient example.com/part-0"));
  assert(note.endsWith(" ..."));
  assert.equal(truncateEventNote("0/1 nodes are available"), "0/1 nodes are available");
});

test("a pod that is being resized counts with its larger size, unless that is infeasible", () => {
  const resized = (desired: string, actual: string, conditions: object[] = []): Pod => {
    const containerStatuses = [{ name: "c", resources: { requests: { cpu: actual } } }];
    return { ...pod("x", { cpu: desired }), status: { containerStatuses, conditions } } as unknown as Pod;
  };
  const fitsBeside = (other: Pod): boolean =>
    decide(pod("p", { cpu: "2" }), snapshot([node("a"), other])) === "a";
  assert.equal(fitsBeside(resized("1", "3")), false);
  assert.equal(fitsBeside(resized("3", "1")), false);
  assert.equal(fitsBeside(resized("1", "1")), true);
  assert.equal(fitsBeside(resized("9", "1", [{ type: "PodResizePending", reason: "Infeasible" }])), true);
  assert.equal(isEquivalentForScheduling(resized("1", "3"), resized("1", "1")), false);
  assert.equal(hasShrunk(resized("1", "3"), resized("1", "1")), true);
});

test("a pod is scheduled only to a node that declares its required features", () => {
  const containers = [{ name: "c", restartPolicyRules: [{ action: "RestartAllContainers" }] }];
  const podWithFeature = pod("p", { spec: { containers } });
  const nodeWithFeature = node("b");
  nodeWithFeature.status.declaredFeatures = ["RestartAllContainersOnContainerExits"];
  assert.equal(decide(podWithFeature, snapshot([node("a")], [nodeWithFeature, pod("x")])), "b");
  assert.match(
    decide(podWithFeature, snapshot([node("a")])),
    /1 node\(s\) didn't match Pod's required features\./,
  );
});

test("the scheduler's caches do not keep the pods of an old snapshot in memory", () => {
  class TrackedPod {
    kind = "Pod";
  }
  const labels = { app: "web" };
  const term = { topologyKey: "kubernetes.io/hostname", labelSelector: { matchLabels: labels } };
  const spec = { affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } } };
  const scheduleOnce = () => {
    const old = snapshot([node("a"), Object.assign(new TrackedPod(), pod("x", { labels }))], [node("b")]);
    assert.equal(decide(pod("p", { spec }), old), "b");
    return old.topologyCache;
  };
  const tallies = scheduleOnce();
  assert.equal(queryObjects(TrackedPod, { format: "count" }), 0);
  assert.notEqual(tallies.size, 0);
});

test("a large cluster is sampled from the start index", () => {
  const cluster = (count: number) =>
    snapshot(...Array.from({ length: count }, (_, at): [Node] => [node(`n${at}`)]));
  const examined = [99, 150, 1000].map((count) => schedule(pod("p"), cluster(count), () => 0).examined);
  assert.deepEqual(examined, [99, 100, 420]);
  assert.partialDeepStrictEqual(
    schedule(pod("p"), cluster(150), (count) => count - 1, 140),
    { nodeName: "n89" },
  );
});

test("an affinity score of 29 in 100 is rounded down to 28, as in kube-scheduler", () => {
  const preferredDuringSchedulingIgnoredDuringExecution = [29, 100].map((weight) => ({
    weight,
    podAffinityTerm: {
      topologyKey: "kubernetes.io/hostname",
      labelSelector: { matchLabels: { app: `${weight}` } },
    },
  }));
  const spec = { affinity: { podAffinity: { preferredDuringSchedulingIgnoredDuringExecution } } };
  const cluster = snapshot(
    [node("a")],
    [node("b"), pod("x", { labels: { app: "29" } })],
    [node("c"), pod("y", { labels: { app: "100" } })],
  );
  assert.deepEqual(interPodAffinityScore.score(pod("p", { spec }), cluster.nodes, cluster), [0, 28, 100]);
});

test("an image volume adds to the image score, and to its upper bound", () => {
  const stocked = node("a");
  stocked.status.images = [{ names: ["data:1"], sizeBytes: 1000 * 2 ** 20 }];
  const cluster = snapshot([stocked]);
  const spec = { volumes: [{ name: "v", image: { reference: "data:1" } }] };
  assert.deepEqual(imageLocality.score(pod("p", { spec }), cluster.nodes, cluster), [49]);
});
