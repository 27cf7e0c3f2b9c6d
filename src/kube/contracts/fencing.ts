/**
 * Defines the annotations and timeouts of the fencing protocol between a node and the leader. In its Lease, the node
 * promises that its pods terminate by a deadline unless it renews the Lease. The promise covers all pods that may have
 * to be unique, except for those listed as spared. node/kubelet/fencing/DESIGN.md has the protocol and its safety
 * argument.
 */
import * as v from "valibot";
import { tryParseJson } from "#lib/base/validate.ts";
import type { UnfencedNode } from "./resilience-report.ts";
import type { Node, PodSpec, Taint } from "#kube/kinds/types/core-v1.d.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

/**
 * Deadlines measured from the last renewal. Other releases rely on `endedMs` and `fencedMs`, so those must not change.
 */
export const fencingTimes = {
  /** The node begins to stop covered pods gracefully, and starts no new ones. */
  expiryMs: 20_000,
  killMs: 23_000,
  /** All covered pods have terminated, by a watchdog reset of the host if necessary. */
  endedMs: 33_000,
  /** The leader may assume that the covered pods have terminated. */
  fencedMs: 34_000,
} as const;

/**
 * On a Node, this annotation lists the UIDs of spared pods, separated by commas. On a Lease, it holds a
 * `FencingPromise` as JSON.
 */
export const fencingAnnotation = "trivet.dev/fencing";
export const fencingCondition = "FencingReady";
/** The reason of an `UnfencedNode` that does not have the condition. */
export const fencingNotReported = "NotReported";
/** The value distinguishes this taint from an out-of-service taint set by an administrator. */
export const fencingTaint = {
  key: "node.kubernetes.io/out-of-service",
  value: "trivet-fencing",
  effect: "NoSchedule",
} as const;

export type FencingPromise = v.InferOutput<typeof promiseSchema>;
const promiseSchema = v.object({
  state: v.picklist(["promised", "fenced", "clean"]),
  /** Ensures that each renewal changes the Lease, regardless of the wall clock. */
  count: v.number(),
  /** The UIDs of the pods that the node leaves running. */
  spared: v.pipe(v.array(v.string()), v.readonly()),
});
const annotationSchema = v.object({ ...promiseSchema.entries, renewTime: v.exactOptional(v.unknown()) });

type Lease = KubeObject & { spec?: { renewTime?: unknown } };

export function isFencingTaint({ key, value }: Taint): boolean {
  return key === fencingTaint.key && value === fencingTaint.value;
}

/** Lists the nodes that cannot be fenced. Assumes that fencing is enabled. */
export function unfencedNodes(all: readonly Node[]): UnfencedNode[] {
  return all.flatMap(({ metadata: { name: node = "" }, spec, status }) => {
    if (spec?.taints?.some(isFencingTaint) === true)
      return [{ node, reason: "Fenced", message: "fenced, and out of service until it is back" }];
    const condition = status?.conditions?.find(({ type }) => type === fencingCondition);
    if (condition?.status === "True") return [];
    const { reason = fencingNotReported, message = "fencing status not reported yet" } = condition ?? {};
    return [{ node, reason, message }];
  });
}

/**
 * Returns the UIDs of the pods that the leader exempts from fencing, or undefined if it has not requested a promise.
 */
export function requestedSparedPods(node: KubeObject): string[] | undefined {
  return node.metadata.annotations?.[fencingAnnotation]?.split(",").filter(Boolean);
}

/**
 * Returns undefined if the promise is missing, malformed, or was copied unchanged by a kubelet without fencing support.
 */
export function readFencingPromise({ metadata, spec }: Lease): FencingPromise | undefined {
  const text = metadata.annotations?.[fencingAnnotation];
  if (text === undefined) return undefined;
  const stored = tryParseJson(annotationSchema, text);
  if (stored === undefined || stored.renewTime !== spec?.renewTime) return undefined;
  return { state: stored.state, count: stored.count, spared: stored.spared };
}

export function withFencingPromise<T extends Lease>(lease: T, promise: FencingPromise | undefined): T {
  const { [fencingAnnotation]: _old, ...annotations } = lease.metadata.annotations ?? {};
  if (promise)
    annotations[fencingAnnotation] = JSON.stringify({ ...promise, renewTime: lease.spec?.renewTime });
  return { ...lease, metadata: { ...lease.metadata, annotations } };
}

/**
 * Returns true if the pod may need at-most-one semantics: it has a PVC, or a name that a StatefulSet could own or
 * adopt. Both are immutable.
 */
export function mayBeUnique({ metadata, spec }: KubeObject & { spec: Pick<PodSpec, "volumes"> }): boolean {
  return /-\d+$/.test(metadata.name ?? "") || (spec.volumes ?? []).some((each) => each.persistentVolumeClaim);
}
