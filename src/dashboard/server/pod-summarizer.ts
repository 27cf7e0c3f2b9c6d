/**
 * Counts and diagnoses pods for the dashboard's overview page. It reads the API server's watch cache, because building
 * a table of 1,000 pods would exceed the time budget of the whole page load. Each version of a pod is decoded once for
 * all clients, and only on demand.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import { podColumns } from "#kube/kinds/core/pod-columns.ts";
import type { PodObject } from "#kube/kinds/core/pod-columns.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { podProblems } from "#ops/diagnostics/pods.ts";
import { toneOf } from "../page/format.ts";
import type { Tone } from "../page/format.ts";
import type { PodSummary, NodePodSummary } from "../protocol.ts";

/** One version of a pod in the watch cache. */
export interface CachedPod {
  readonly name: string;
  decode(): KubeObject;
}

interface PodHealth {
  node: string;
  state: string;
  tone: Tone;
  /** The UID of the owner, or of the pod if it has no owner. Undefined for a healthy pod. */
  owner: string | undefined;
}

const maxDiagnosedPods = 60;
const maxNamedPodsPerNode = 20;
const batchSize = 100;
const [readyColumn, statusColumn] = ["Ready", "Status"].map((name) =>
  podColumns.find((each) => each.name === name)!,
);

export class PodSummarizer {
  readonly #cache = new WeakMap<CachedPod, PodHealth>();

  /** Decodes the pods that are not cached yet, and yields to the event loop between batches. */
  async preload(pods: readonly CachedPod[]): Promise<void> {
    let count = 0;
    for (const pod of pods) {
      if (this.#cache.has(pod)) continue;
      this.#cache.set(pod, healthOf(pod.decode() as PodObject));
      if (++count % batchSize === 0) await nextTurn();
    }
  }

  async summarize(pods: readonly CachedPod[], nowMs: number): Promise<PodSummary> {
    await this.preload(pods);
    const nodes = new Map<string, NodePodSummary>();
    const unhealthy: (PodHealth & { pod: CachedPod })[] = [];
    for (const pod of pods) {
      const health = this.#cache.get(pod)!;
      const { node, state, tone } = health;
      if (tone === "idle") continue;
      const nodeSummary = nodes.getOrInsertComputed(node, () => ({ node, count: 0, ready: 0, unwell: [] }));
      nodeSummary.count += 1;
      if (tone === "good") nodeSummary.ready += 1;
      else unhealthy.push({ ...health, pod });
      if (tone !== "good" && nodeSummary.unwell.length < maxNamedPodsPerNode)
        nodeSummary.unwell.push({ name: pod.name, state, tone });
    }
    const diagnosed = worstFirst(unhealthy).slice(0, maxDiagnosedPods);
    return {
      nodes: [...nodes.values()],
      problems: podProblems(
        diagnosed.map(({ pod }) => pod.decode() as never),
        nowMs,
      ),
      unread: unhealthy.length - diagnosed.length,
    };
  }
}

/**
 * Derives a pod's health from kubectl's Status and Ready columns. `tone` is "good" if the pod is ready, "busy" if it is
 * in transition or unready, "bad" if it is failing, and "idle" if it has completed.
 */
function healthOf(pod: PodObject): PodHealth {
  const state = String(statusColumn!.cell(pod, 0));
  const areAllReady = /^(\d+)\/\1$/.test(String(readyColumn!.cell(pod, 0)));
  const tone = state === "Running" && !areAllReady ? "busy" : (toneOf(state) ?? "bad");
  const { ownerReferences, uid } = pod.metadata;
  const owner = tone === "good" ? undefined : (ownerReferences?.[0]?.uid ?? uid);
  return { node: pod.spec.nodeName ?? "", state, tone, owner };
}

/** Interleaves the pods by owner, so that an owner with hundreds of failing pods does not hide the others. */
function worstFirst<T extends PodHealth>(unhealthy: readonly T[]): T[] {
  return [...Map.groupBy(unhealthy, ({ owner }) => owner).values()]
    .flatMap((siblings) =>
      siblings.map((pod, index) => ({ pod, rank: 2 * index + Number(pod.tone !== "bad") })),
    )
    .toSorted((first, second) => first.rank - second.rank)
    .map(({ pod }) => pod);
}
