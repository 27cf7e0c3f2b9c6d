/** Test fixtures for upgrades: healthy nodes and clusters, and a helper that advances the simulated clock. */
import { setImmediate as turn } from "node:timers/promises";
import type { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import type { ReplicatedVolume, ReplicationPhase } from "#kube/kinds/storage/replicated-volume.ts";
import type { Health, PodHealth } from "./health.ts";
import type { NodeFacts } from "./steps.ts";

export function factsOf(name: string, changes: Partial<NodeFacts> = {}): NodeFacts {
  const host = { architecture: "amd64", glibc: "2.36", nodeVersion: "26.10.0", freeBytes: 2 ** 32 };
  const releases = { version: "1.0.0", installed: { version: "1.0.0" }, staged: [], canRollBack: true };
  return {
    name,
    role: "control-plane",
    notReadyReason: undefined,
    storedFormat: 4,
    ...host,
    ...releases,
    ...changes,
  };
}

export function volumeIn(phase: ReplicationPhase, progress?: string): ReplicatedVolume {
  const nodes = ["a", "b"];
  const copySet = { epoch: 1, primary: "a", current: phase === "Healthy" ? nodes : ["a"] };
  return {
    metadata: { uid: "1", name: "pvc-1" },
    spec: { claim: "shop/data", storageClassName: "replicated", origin: "a" },
    status: { ...copySet, datastoreId: "", nodes, copies: [], phase, progress },
  };
}

export function podOn(node: string): PodHealth {
  const name = `default/on-${node}`;
  const state = { isReady: true, isFinished: false, restarts: 0, crashedRecently: false };
  return { uid: node, name, workload: `Pod ${name}`, node, ...state };
}

/** Returns a healthy cluster in which all nodes are voters and the first is the leader. */
export function healthOf(...names: string[]): Health {
  return {
    leader: names[0] ?? "",
    members: names.map((name) => ({ name, role: "voter", online: true, lagEntries: 0 })),
    nodes: names.map((name) => ({ name, isReady: true, version: "1.0.0" })),
    pods: names.map(podOn),
  };
}

export async function runWithClock<T>(clock: SimulatedClock, work: Promise<T>): Promise<T> {
  const settled = Promise.allSettled([work]);
  while ((await Promise.race([settled, turn()])) === undefined) clock.time.step(clock.time.nowMs + 100);
  return work;
}
