/** Scenarios for the workloads that keep pods running, and for their PodDisruptionBudgets. */
import type { Draw } from "../draw.ts";
import type { Action } from "../scenario.ts";
import {
  anyPod,
  app,
  bound,
  withReminders,
  containers,
  create,
  deletion,
  metadataOf,
  nameOf,
  oneNode,
  ownNodes,
  ownToleration,
  patchSpec,
  podEdits,
  podSpec,
  referenceTo,
  remove,
  repeat,
  selectorOf,
  steps,
  taint,
  templateEdit,
  templateOf,
} from "./parts.ts";
import type { Edit, Family } from "./parts.ts";

/** Longer than any run, but shorter than the hour by which the kubelets backdate readiness. */
const minReadySeconds = 1800;

export const deployment: Family = (draw) => {
  const strategy = (): object => {
    if (draw.chance(0.2)) return { type: "Recreate", rollingUpdate: null };
    const maxSurge = draw.one(0, 1, 2, "25%", "50%", "100%");
    const maxUnavailable = draw.one(maxSurge === 0 ? 1 : 0, 1, 2, "25%", "50%", "100%");
    return { type: "RollingUpdate", rollingUpdate: { maxSurge, maxUnavailable } };
  };
  const spec = {
    replicas: draw.one(0, 1, 2, 2, 3, 3, 4),
    selector: selectorOf(draw),
    template: templateOf(draw, bound),
    strategy: draw.maybe(0.8, strategy()),
    revisionHistoryLimit: draw.maybe(0.4, 0, 1, 2),
    paused: draw.maybe(0.05, true),
    ...draw.one(
      { progressDeadlineSeconds: 3000 },
      { progressDeadlineSeconds: 2 ** 31 - 1 },
      { progressDeadlineSeconds: 3000, minReadySeconds },
    ),
  };
  const first = create("Deployment", nameOf(draw, 52, 63, 240, 253), { spec }, metadataOf(draw));
  const self = referenceTo(first.create);
  const edits: Edit[] = [
    ...repeat(5, () => patchSpec(self, templateEdit(draw))),
    ...repeat(2, () => scale(draw, self)),
    () => patchSpec(self, { ...templateEdit(draw), replicas: draw.integer(5) }),
    () => patchSpec(self, { paused: draw.chance(0.6) }),
    () =>
      patchSpec(
        self,
        draw.one(
          { strategy: strategy() },
          { revisionHistoryLimit: draw.integer(2) },
          { minReadySeconds: draw.one(0, minReadySeconds) },
        ),
      ),
    () =>
      draw.one(
        annotate(draw, self),
        remove(draw, `ReplicaSet#${draw.integer(3)}`),
        scale(draw, `ReplicaSet#${draw.integer(3)}`),
      ),
    ...repeat(2, () => draw.one(...podEdits(draw))()),
  ];
  return { nodes: oneNode, steps: steps(draw, [first], edits, deletion(draw, first.create)) };
};

/** ReplicaSets and ReplicationControllers. */
export const replicaset: Family = (draw) => {
  const kind = draw.one("ReplicaSet", "ReplicationController");
  const spec = {
    replicas: draw.one(undefined, 0, 2, 3),
    minReadySeconds: draw.maybe(0.3, minReadySeconds),
    selector: kind === "ReplicaSet" ? selectorOf(draw) : draw.maybe(0.7, app),
    template: templateOf(
      draw,
      draw.chance(0.1) ? { schedulingGates: [{ name: "example.com/gate" }] } : bound,
    ),
  };
  const first = create(kind, nameOf(draw, 57, 58, 63, 253), { spec }, metadataOf(draw));
  const self = referenceTo(first.create);
  const cost = (): object => ({
    annotations: { "controller.kubernetes.io/pod-deletion-cost": String(draw.integer(200) - 100) },
  });
  const edits: Edit[] = [
    ...repeat(3, () => scale(draw, self)),
    () =>
      patchSpec(
        self,
        draw.one(
          { minReadySeconds: draw.one(0, minReadySeconds) },
          { template: { metadata: { labels: { tier: "front" } } } },
        ),
      ),
    () => ({ patch: anyPod(draw), body: { metadata: cost() } }),
    () => create("Pod", `bare-${draw.integer(2)}`, { spec: podSpec(bound) }, { labels: app, ...cost() }),
    ...podEdits(draw),
  ];
  return { nodes: oneNode, steps: steps(draw, [first], edits, deletion(draw, first.create), 0.35) };
};

export const statefulset: Family = (draw) => {
  // Without its feature gate, upstream's test binaries drop `maxUnavailable`, so a scenario sets it always or never.
  const featureGate = draw.maybe(0.25, "MaxUnavailableStatefulSet");
  const updateStrategy = (): object =>
    draw.chance(0.2)
      ? { type: "OnDelete", rollingUpdate: null }
      : {
          type: "RollingUpdate",
          rollingUpdate: {
            partition: draw.one(0, 0, 1, 2, 5),
            maxUnavailable: featureGate && draw.one(1, 2, "50%", "100%"),
          },
        };
  const retention = (): object => ({
    whenDeleted: draw.one("Retain", "Delete"),
    whenScaled: draw.one("Retain", "Delete"),
  });
  const claim = {
    metadata: { name: "data", ...metadataOf(draw) },
    spec: {
      accessModes: ["ReadWriteOnce"],
      storageClassName: "$NS-none",
      resources: { requests: { storage: "1Gi" } },
    },
  };
  const hasClaims = draw.chance(0.4);
  const spec = {
    replicas: draw.one(0, 1, 2, 2, 3, 3),
    selector: selectorOf(draw),
    // The claims are never bound, so their pods must bypass the scheduler.
    template: templateOf(draw, hasClaims ? bound : {}),
    serviceName: draw.maybe(0.8, "headless"),
    podManagementPolicy: draw.maybe(0.7, "OrderedReady", "Parallel", "Parallel"),
    updateStrategy: draw.maybe(featureGate ? 1 : 0.7, updateStrategy()),
    revisionHistoryLimit: draw.maybe(0.4, 0, 1),
    minReadySeconds: draw.maybe(0.3, minReadySeconds),
    ordinals: draw.maybe(0.25, { start: draw.one(1, 9) }),
    ...(hasClaims && {
      volumeClaimTemplates: [claim],
      persistentVolumeClaimRetentionPolicy: draw.maybe(0.8, retention()),
    }),
  };
  const first = create("StatefulSet", nameOf(draw, 52, 52, 61), { spec }, metadataOf(draw));
  const self = referenceTo(first.create);
  const edits: Edit[] = [
    ...repeat(4, () => patchSpec(self, templateEdit(draw))),
    ...repeat(2, () => scale(draw, self)),
    () => patchSpec(self, { updateStrategy: updateStrategy() }),
    () =>
      patchSpec(
        self,
        hasClaims
          ? { persistentVolumeClaimRetentionPolicy: retention() }
          : { ordinals: { start: draw.integer(3) } },
      ),
    () =>
      draw.one(
        annotate(draw, self),
        patchSpec(self, { ordinals: { start: draw.integer(3) } }),
        patchSpec(self, { minReadySeconds: 0 }),
      ),
    ...repeat(3, () => draw.one(...podEdits(draw))()),
  ];
  return {
    featureGate,
    nodes: oneNode,
    steps: steps(draw, [first], edits, deletion(draw, first.create), 0.5),
  };
};

/** The order in which a rollout visits nodes is random, so either all nodes are alike, or all are updated at once. */
export const daemonset: Family = (draw) => {
  const areAlike = draw.chance(0.5);
  const updateStrategy = (): object => {
    const amount = areAlike ? draw.one(1, 1, 2, "30%", "50%") : "100%";
    const rollingUpdate = draw.one(
      { maxSurge: amount, maxUnavailable: 0 },
      { maxSurge: 0, maxUnavailable: amount },
    );
    return draw.chance(0.2) ? { type: "OnDelete" } : { type: "RollingUpdate", rollingUpdate };
  };
  const nodes = ["a", "b", "c"]
    .slice(0, draw.one(1, 2, 2, 3))
    .map((name) => ({ name, labels: draw.some(areAlike ? 1 : 0.85, { disk: "ssd" }) }));
  const anyNode = (): string => `Node/$NS-${draw.one(...nodes).name}`;
  const placement = draw.some(0.3, {
    nodeSelector: { ...ownNodes, disk: "ssd" },
    tolerations: [
      ownToleration,
      { key: "dedicated", operator: "Exists", effect: draw.one("NoSchedule", "NoExecute") },
    ],
    affinity: {
      nodeAffinity: {
        requiredDuringSchedulingIgnoredDuringExecution: {
          nodeSelectorTerms: [{ matchExpressions: [{ key: "disk", operator: "Exists" }] }],
        },
      },
    },
  });
  const spec = {
    selector: selectorOf(draw),
    template: templateOf(draw, placement),
    updateStrategy: draw.maybe(areAlike ? 0.8 : 1, updateStrategy()),
    minReadySeconds: draw.maybe(0.3, minReadySeconds),
    revisionHistoryLimit: draw.maybe(0.4, 0, 1),
  };
  const first = create("DaemonSet", nameOf(draw, 57, 63, 200), { spec }, metadataOf(draw));
  const self = referenceTo(first.create);
  let canAddNode = true;
  const edits: Edit[] = [
    ...repeat(4, () => patchSpec(self, templateEdit(draw))),
    () => draw.one(patchSpec(self, { updateStrategy: updateStrategy() }), annotate(draw, self)),
    ...repeat(areAlike ? 0 : 2, () => ({
      patch: anyNode(),
      body: { metadata: { labels: { disk: draw.one("ssd", "hdd", null) } } },
    })),
    ...repeat(areAlike ? 0 : 2, () =>
      taint(anyNode(), draw.maybe(0.75, "NoSchedule", "NoExecute", "PreferNoSchedule")),
    ),
    () => {
      if (!canAddNode) return patchSpec(anyNode(), { unschedulable: draw.chance(0.7) });
      canAddNode = false;
      return { addNode: { name: "d", labels: { disk: "ssd" } } };
    },
    ...repeat(3, () => draw.one(...podEdits(draw))()),
  ];
  const result = steps(draw, [first], edits, deletion(draw, first.create), 0.45);
  return {
    nodes,
    steps: withReminders(result, self, (action) => "patch" in action && action.patch.startsWith("Node/")),
  };
};

export const pdb: Family = (draw) => {
  const kind = draw.one("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "Pod");
  const bare = (name: string): Action => create("Pod", name, { spec: podSpec(bound) }, { labels: app });
  const spec = {
    replicas: draw.one(1, 2, 3),
    selector: kind === "ReplicationController" ? app : { matchLabels: app },
    template: { metadata: { labels: app }, spec: podSpec(bound) },
    ...(kind === "StatefulSet" && { podManagementPolicy: "Parallel" }),
    ...(kind === "Deployment" && { progressDeadlineSeconds: 3000 }),
  };
  const limits = (): object => {
    const amount = draw.one(0, 1, 1, 2, "0%", "34%", "50%", "100%");
    return {
      minAvailable: null,
      maxUnavailable: null,
      ...draw.one(
        { minAvailable: amount },
        { maxUnavailable: amount },
        draw.maybe(0.7, { minAvailable: amount }),
      ),
      unhealthyPodEvictionPolicy: draw.maybe(0.5, "IfHealthyBudget", "AlwaysAllow"),
    };
  };
  const budget = (name: string): Action =>
    create("PodDisruptionBudget", name, {
      spec: { selector: draw.chance(0.8) ? selectorOf(draw) : draw.one({}, undefined), ...limits() },
    });
  const self = `${kind}/web`;
  const edits: Edit[] = [
    ...repeat(4, () => ({ evict: anyPod(draw) })),
    ...repeat(2, () => patchSpec("PodDisruptionBudget/first", limits())),
    () => (kind === "Pod" ? bare("third") : scale(draw, self)),
    () => draw.one(budget("second"), bare("bare"), { delete: self, propagationPolicy: "Orphan" }),
    () =>
      kind === "Deployment"
        ? patchSpec(self, { template: { spec: { containers: containers("v2") } } })
        : { evict: anyPod(draw) },
    ...podEdits(draw).slice(0, 3),
  ];
  const workload = kind === "Pod" ? [bare("web"), bare("second")] : [create(kind, "web", { spec })];
  return {
    nodes: oneNode,
    steps: steps(draw, [...workload, budget("first")], edits, [[{ evict: anyPod(draw) }]], 0.35),
  };
};

function scale(draw: Draw, reference: string): Action {
  return {
    patch: reference,
    subresource: "scale",
    body: { spec: { replicas: draw.one(0, 1, 1, 2, 2, 3, 4) } },
  };
}

function annotate(draw: Draw, reference: string): Action {
  return {
    patch: reference,
    body: { metadata: { annotations: { "kubernetes.io/change-cause": draw.one("second", null) } } },
  };
}
