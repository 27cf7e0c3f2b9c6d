/** Summarizes the cluster's health, and detects regressions and quorum risks during an upgrade. */
import { parseKubeletVersion } from "#lib/base/version.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import type { Node, Pod } from "#kube/kinds/resources.ts";

export interface Health {
  leader: string;
  /** The datastore members. Empty if the datastore is external. */
  members: {
    name: string;
    role: string;
    online: boolean;
    lagEntries: number;
    replicating?: boolean;
    mayFail?: boolean;
  }[];
  nodes: NodeHealth[];
  pods: PodHealth[];
  /** A worker knows only those of which it has a copy, and a witness none. */
  volumes?: ReplicatedVolume[];
}

export interface NodeHealth {
  name: string;
  isReady: boolean;
  /** The Trivet version, or undefined for an upstream kubelet. */
  version: string | undefined;
}

export interface PodHealth {
  uid: string;
  name: string;
  /** Names the pod's controller, or else the pod. */
  workload: string;
  node: string;
  isReady: boolean;
  /** The pod was evicted or rejected, and will not run again. */
  isFinished: boolean;
  restarts: number;
  /** The pod crashed recently, so another crash is not attributed to the upgrade. */
  crashedRecently: boolean;
}

const maxLagEntries = 1000;
/** After this time, the kubelet resets a container's crash backoff. */
const recentCrashMs = 600_000;

export function nodeHealth({ metadata, status }: Node): NodeHealth {
  const version = parseKubeletVersion(status?.nodeInfo?.kubeletVersion)?.version;
  return { name: metadata.name, isReady: isReady({ status }), version };
}

/** Returns undefined for a pod that is expected to terminate. */
export function podHealth({ metadata, spec, status }: Pod, nowMs: number): PodHealth | undefined {
  if (metadata.deletionTimestamp !== undefined || spec?.restartPolicy !== "Always") return undefined;
  const containers = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  const owner = metadata.ownerReferences?.find(({ controller, kind }) => controller && kind !== "Node");
  return {
    uid: metadata.uid,
    name: `${metadata.namespace}/${metadata.name}`,
    workload: `${owner?.kind ?? "Pod"} ${metadata.namespace}/${(owner ?? metadata).name}`,
    node: spec.nodeName ?? "",
    isReady: isReady({ status }),
    isFinished: status?.phase === "Failed" || status?.phase === "Succeeded",
    restarts: containers.reduce((sum, each) => sum + each.restartCount, 0),
    crashedRecently: containers.some(
      ({ lastState }) => nowMs - Date.parse(lastState?.terminated?.finishedAt ?? "") < recentCrashMs,
    ),
  };
}

export function withoutNodes(health: Health, names: readonly string[]): Health {
  return {
    ...health,
    members: health.members.filter(({ name }) => !names.includes(name)),
    nodes: health.nodes.filter(({ name }) => !names.includes(name)),
    pods: health.pods.filter(({ node }) => !names.includes(node)),
  };
}

/** Describes the first thing that was healthy before `upgradedNode` restarted and no longer is, if there is one. */
export function findRegression(before: Health, now: Health, upgradedNode: string): string | undefined {
  for (const { name } of now.members.filter(({ online }) => !online))
    if (before.members.some((each) => each.name === name && each.online)) return `${name} is offline`;
  for (const { name } of now.nodes.filter((each) => !each.isReady))
    if (before.nodes.some((each) => each.name === name && each.isReady)) return `${name} is no longer Ready`;
  return findPodRegression(before.pods, now.pods, upgradedNode);
}

export function findPodRegression(
  before: PodHealth[],
  now: PodHealth[],
  upgradedNode: string,
): string | undefined {
  const stable = new Map(
    before.filter((pod) => pod.isReady && !pod.crashedRecently).map((pod) => [pod.uid, pod]),
  );
  for (const pod of now) {
    const earlier = stable.get(pod.uid);
    if (earlier === undefined) continue;
    if (pod.node === upgradedNode && pod.restarts > earlier.restarts)
      return `a container of pod ${pod.name} was restarted`;
    if (!pod.isReady) return `pod ${pod.name} is no longer Ready`;
  }
  return undefined;
}

/**
 * Returns the reason why the node must not restart now, or undefined. A sole voter may always restart, because waiting
 * would not help.
 */
export function quorumRisk({ members }: Pick<Health, "members">, node: string): string | undefined {
  const voters = members.filter(({ role }) => role === "voter");
  const others = voters.filter(({ name }) => name !== node);
  if (others.length === voters.length || others.length === 0) return undefined;
  const missing = others.filter(
    ({ online, replicating, lagEntries }) => !(replicating ?? (online && lagEntries <= maxLagEntries)),
  );
  // A member that has no report from a leader yet does not know `mayFail`.
  const estimate = missing.length === 0 || others.length - missing.length > voters.length / 2;
  if (voters.find(({ name }) => name === node)?.mayFail ?? estimate) return undefined;
  const reasons = missing.map(({ name, online }) => `${name} is ${online ? "catching up" : "offline"}`);
  return `the datastore would lose its quorum without ${node}, since ${reasons.join(" and ") || "the other voters could not elect a leader"}`;
}
