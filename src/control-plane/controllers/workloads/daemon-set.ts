/** Runs a DaemonSet's pod on each node that wants one. This file takes the steps of daemon-set-steps.ts, and reports them. */
import { isEmptySelector } from "#kube/kinds/label-selector.ts";
import { nextBackoffMs } from "#lib/base/backoff.ts";
import { controllerRevisions, daemonSets, nodes, pods } from "#kube/kinds/resources.ts";
import type { DaemonSet, Node, Pod } from "#kube/kinds/resources.ts";
import { keyOf, on, record, requeueAfter, self, splitKey, updateStatus } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal, omitEmpty } from "../equality.ts";
import { collectErrors } from "../independently.ts";
import {
  claim,
  claimable,
  controlledBy,
  controllerKeys,
  isControlledBy,
  isTerminating,
  ownersOfPod,
  selectsObject,
} from "../owner.ts";
import { isPodReady, nextAvailableInMs } from "../pod.ts";
import { hashOf, pruneHistory, tidyHistory } from "./daemon-set-history.ts";
import { fitsOf, isUpToDate, newPod, occupiesNode, sitesOf } from "./daemon-set-nodes.ts";
import { isAvailable, placementSteps, updateSteps } from "./daemon-set-steps.ts";
import type { Step, Survey } from "./daemon-set-steps.ts";
import { createPod, deletePod } from "./pod-control.ts";
import { revisionLabel, syncHistory } from "./revision-history.ts";

/** Applies to creations and deletions separately. The watch events of those pods queue the DaemonSet again. */
const maxPodsPerPlan = 250;
const failureBackoff = { initialMs: 1000, maxMs: 15 * 60_000 };

export function daemonSetController(): Controller {
  const failures = new FailedPods();
  return {
    name: "daemonset-controller",
    triggers: [
      on(daemonSets, self),
      on(pods, ownersOfPod(daemonSets)),
      on(controllerRevisions, (revision) => controllerKeys(daemonSets, revision)),
      on(nodes, setsAffectedBy, mayChangeFit),
    ],
    writes: [daemonSets, pods, controllerRevisions],
    concurrency: 2,
    cooldownMs: 20,
    batchesUnderLoad: true,
    *plan(view, key, nowMs, monotonicMs) {
      failures.expire(monotonicMs);
      const { namespace, name } = splitKey(key);
      const set = view.get(daemonSets, namespace, name);
      if (set === undefined || isTerminating(set)) return;
      if (isEmptySelector(set.spec.selector)) {
        const message = "This daemon set is selecting all pods. A non-empty selector is required.";
        return yield* record(set, "Warning", "SelectingAll", message);
      }
      const { collisionCount = 0 } = set.status;
      const labels = (hash: string): Record<string, string> => ({ [revisionLabel]: hash });
      const found = yield* syncHistory({ view, resource: daemonSets, owner: set, collisionCount, labels });
      if (found === "collision")
        return yield* saveStatus(set, { ...set.status, collisionCount: collisionCount + 1 });
      const matches = (pod: Pod): boolean => selectsObject(set, pod);
      const candidates = claimable(view, pods, set);
      const claimed = yield* claim({
        ownerResource: daemonSets,
        owner: set,
        resource: pods,
        candidates,
        matches,
      });
      const history = yield* tidyHistory(set, found, claimed);

      const fits = fitsOf(set, view.list(nodes));
      const owned = (): Pod[] => controlledBy(view, pods, set).filter(matches);
      const observe = (): Survey => ({
        set,
        hash: hashOf(history.current),
        sites: sitesOf(fits, owned()),
        nowMs,
      });
      const allowance = { create: maxPodsPerPlan, delete: maxPodsPerPlan };
      const waitMs = (node: string): number => failures.admit(set, node, monotonicMs);
      let survey = observe();
      try {
        for (const stepsOf of [placementSteps, updateSteps]) {
          const steps = stepsOf(survey);
          const errors = yield* collectErrors(steps, (step) => take(survey, step, allowance, waitMs));
          if (steps.length > 0) survey = observe();
          if (errors.length > 0) throw errors[0];
        }
        yield* pruneHistory(set, history, owned());
      } finally {
        yield* saveStatus(set, statusOf(survey));
      }
      const delayMs = nextAvailableInMs(claimed, set.spec.minReadySeconds ?? 0, nowMs);
      if (delayMs !== undefined) yield* requeueAfter(delayMs);
    },
  };
}

/** Takes a step if the plan's allowance covers it. A failed creation ends the creations, because the pods are alike. */
function* take(
  { set, hash }: Survey,
  step: Step,
  allowance: { create: number; delete: number },
  waitMs: (node: string) => number,
): Plan {
  if (step.type === "create") {
    if (allowance.create-- <= 0) return;
    try {
      yield* createPod(set, newPod(set, hash, step.node));
    } catch (error) {
      allowance.create = 0;
      throw error;
    }
    return;
  }
  if (allowance.delete === 0) return;
  if (step.type === "clear") {
    const subject = `daemon pod ${keyOf(step.pod)} on node ${step.node}`;
    if (step.pod.status.phase === "Failed") {
      const delayMs = waitMs(step.node);
      if (delayMs > 0) return yield* requeueAfter(delayMs);
      yield* record(set, "Warning", "FailedDaemonPod", `Found failed ${subject}, will try to kill it`);
    } else {
      yield* record(set, "Normal", "SucceededDaemonPod", `Found succeeded ${subject}, will try to delete it`);
    }
  }
  allowance.delete--;
  yield* deletePod(set, step.pod);
}

/** Spaces out the deletions of failed pods, so that a node that rejects every pod causes no busy loop. */
class FailedPods {
  /** The last deletion for each generation of a set and each node, oldest first. */
  readonly #deletions = new Map<string, { atMs: number; delayMs: number }>();

  /** Returns the time that a deletion must still wait, or notes the deletion and returns 0. */
  admit({ metadata }: DaemonSet, node: string, nowMs: number): number {
    const key = `${metadata.uid}/${metadata.generation}/${node}`;
    const last = this.#deletions.get(key);
    if (last !== undefined && nowMs < last.atMs + last.delayMs) return last.atMs + last.delayMs - nowMs;
    this.#deletions.delete(key);
    this.#deletions.set(key, { atMs: nowMs, delayMs: nextBackoffMs(failureBackoff, last?.delayMs) });
    return 0;
  }

  expire(nowMs: number): void {
    for (const [key, { atMs }] of this.#deletions) {
      if (nowMs - atMs < 2 * failureBackoff.maxMs) break;
      this.#deletions.delete(key);
    }
  }
}

/** Each wanted node is judged by its most senior pod. */
function statusOf(survey: Survey): DaemonSet["status"] {
  const { set, hash, sites } = survey;
  const wanted = sites.filter(({ fit }) => fit === "wanted");
  const seniors = wanted.flatMap((site) => site.pods.slice(0, 1));
  const numberAvailable = seniors.filter((pod) => isAvailable(survey, pod)).length;
  return {
    currentNumberScheduled: seniors.length,
    desiredNumberScheduled: wanted.length,
    numberMisscheduled: sites.filter(({ fit }) => fit === "allowed" || fit === "forbidden").length,
    numberReady: seniors.filter(isPodReady).length,
    ...omitEmpty({
      observedGeneration: set.metadata.generation,
      updatedNumberScheduled: seniors.filter((pod) => isUpToDate(set, hash, pod)).length,
      numberAvailable,
      numberUnavailable: wanted.length - numberAvailable,
      collisionCount: set.status.collisionCount,
      conditions: set.status.conditions,
    }),
  };
}

function* saveStatus(set: DaemonSet, status: DaemonSet["status"]): Plan {
  if (!equal(set.status, status)) yield* updateStatus(daemonSets, { ...set, status });
}

function mayChangeFit(node: Node | undefined, old: Node | undefined): boolean {
  return !node || !old || !equal(node.metadata.labels, old.metadata.labels) || !equal(node.spec, old.spec);
}

/** A settled set has only bound pods, and is affected only if it must add or remove one on this node. */
function setsAffectedBy({ metadata: { name } }: Node, view: View): string[] {
  const node = view.get(nodes, undefined, name);
  const residents = view.byIndex(pods, "node", name).filter(occupiesNode);
  const isAffected = (set: DaemonSet): boolean => {
    const { desiredNumberScheduled: desired, updatedNumberScheduled = 0, numberAvailable = 0 } = set.status;
    if (
      updatedNumberScheduled !== desired ||
      numberAvailable !== desired ||
      set.status.numberMisscheduled > 0
    )
      return true;
    const fit = node && fitsOf(set, [node]).get(name);
    return fit !== "allowed" && (fit === "wanted") !== residents.some((pod) => isControlledBy(pod, set));
  };
  return view.list(daemonSets).filter(isAffected).map(keyOf);
}
