/**
 * Implements the leader's side of fencing (see node/kubelet/fencing/DESIGN.md). Each node promises in its Lease to
 * terminate its at-most-one pods by a deadline if it loses contact. After that deadline, this controller taints the
 * node as out of service and deletes those pods. It returns the node to service when the node reports "clean".
 */
import { assert } from "#lib/base/assert.ts";
import {
  fencingAnnotation,
  fencingTaint,
  fencingTimes,
  isFencingTaint,
  mayBeUnique,
  readFencingPromise,
  withFencingPromise,
} from "#kube/contracts/fencing.ts";
import type { FencingPromise } from "#kube/contracts/fencing.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { configMaps, leases, nodes, persistentVolumeClaims, pods } from "#kube/kinds/resources.ts";
import type { Node, Pod } from "#kube/kinds/resources.ts";
import { on, record, requeueAfter, self, update } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { forEachIndependently } from "../independently.ts";
import type { NodeSignalSource } from "../nodes/node-signals.ts";
import { isReplaceable, isUnreachable, replacePod } from "./lost-pods.ts";
import { podOwners } from "./movable.ts";
import { copyTriggers, hasCopiesElsewhere } from "./replicated-pods.ts";
import { isFencingEnabled, nodeOfUniquePod } from "./request.ts";

const leaseNamespace = "kube-node-lease";
/** The timeout for a node that has not yet returned from a site-wide outage. It matches the node controller's. */
const outageTimeoutMs = 300_000;

export function fencingController(
  signals?: Pick<NodeSignalSource, "isMissingSinceOutage" | "onChange">,
): Controller {
  const renewals = new RenewalTracker();
  return {
    name: "fencing-controller",
    triggers: [
      on(nodes, self, (node) => node?.spec.taints !== undefined),
      on(leases, ({ metadata }) => (metadata.annotations?.[fencingAnnotation] ? [metadata.name] : [])),
      on(pods, nodeOfUniquePod),
      ...copyTriggers,
    ],
    ...(signals === undefined ? {} : { subscribe: (enqueue) => signals.onChange(enqueue) }),
    reads: [configMaps, persistentVolumeClaims, ...podOwners],
    writes: [leases, nodes, pods],
    *plan(view, key, nowMs, monotonicMs) {
      const node = view.get(nodes, undefined, key);
      const lease = view.get(leases, leaseNamespace, key);
      const promise = lease && readFencingPromise(lease);
      if (node === undefined || lease === undefined || promise === undefined) {
        renewals.forget(key);
        return yield* removeTaint(view, key);
      }
      if (promise.state === "promised") {
        const silenceMs = renewals.silenceMs(key, lease.metadata.resourceVersion, monotonicMs);
        yield* removeTaint(view, key);
        if (!isUnreachable(node) || !isFencingEnabled(view)) return;
        // A node that may still be booting gets more time, unless a replicated volume is ready to do without it.
        const isAwaited =
          signals?.isMissingSinceOutage(key, view.list(nodes).length) &&
          !podsToMove(view, key, promise).some((pod) => hasCopiesElsewhere(view, pod));
        const waitMs = isAwaited ? outageTimeoutMs : fencingTimes.fencedMs;
        if (silenceMs < waitMs) return yield* requeueAfter(waitMs - silenceMs);
        assert(silenceMs >= fencingTimes.fencedMs, "a node is fenced only after its promise has expired");
        // The update conflicts if the node has renewed meanwhile. Once it succeeds, the node can no longer renew.
        yield* update(leases, withFencingPromise(lease, { ...promise, state: "fenced" }));
        yield* record(
          node,
          "Warning",
          "NodeFenced",
          `Node ${key} is fenced: all pods covered by fencing have terminated`,
        );
      }
      if (promise.state !== "clean") yield* addTaint(node, nowMs);
      yield* forEachIndependently(podsToMove(view, key, promise), (pod) => {
        assert(!promise.spared.includes(pod.metadata.uid), "a pod that may still run is never replaced");
        return replacePod(pod, "DeletionByFencing", `Node ${key} is fenced`, nowMs);
      });
      if (promise.state !== "clean") return;
      yield* removeTaint(view, key);
      yield* update(leases, withFencingPromise(lease, { ...promise, state: "promised" }));
      yield* record(node, "Normal", "NodeUnfenced", `Node ${key} is back in service`);
    },
  };
}

function podsToMove(view: View, nodeName: string, { spared }: FencingPromise): Pod[] {
  return view
    .byIndex(pods, "node", nodeName)
    .filter((pod) => mayBeUnique(pod) && !spared.includes(pod.metadata.uid) && isReplaceable(view, pod));
}

function* addTaint(node: Node, nowMs: number): Plan {
  const { taints = [] } = node.spec;
  if (taints.some(({ key }) => key === fencingTaint.key)) return;
  const taint = { ...fencingTaint, timeAdded: timestamp(nowMs) };
  yield* update(nodes, { ...node, spec: { ...node.spec, taints: [...taints, taint] } });
}

function* removeTaint(view: View, nodeName: string): Plan {
  const node = view.get(nodes, undefined, nodeName);
  if (node?.spec.taints?.some(isFencingTaint) !== true) return;
  const taints = node.spec.taints.filter((each) => !isFencingTaint(each));
  yield* update(nodes, { ...node, spec: { ...node.spec, taints } });
}

/** Tracks when this leader saw each node renew its promise, on the monotonic clock. A new leader starts over. */
export class RenewalTracker {
  readonly #last = new Map<string, { version: string | undefined; atMs: number }>();

  /** Records the resourceVersion of the node's Lease, and returns how long it has been unchanged. */
  silenceMs(nodeName: string, version: string | undefined, nowMs: number): number {
    const last = this.#last.get(nodeName);
    if (last !== undefined && last.version === version) return nowMs - last.atMs;
    this.#last.set(nodeName, { version, atMs: nowMs });
    return 0;
  }

  forget(nodeName: string): void {
    this.#last.delete(nodeName);
  }
}
