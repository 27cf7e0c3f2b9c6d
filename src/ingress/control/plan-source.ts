/** Connects the leader's controllers to the planner. Each controller writes one part of the latest `Plan`. */
import type { Controller, View } from "#control-plane/controllers/controller.ts";
import type { Resource } from "#kube/kinds/object.ts";
import type { Plan } from "../plan/plan.ts";
import type { Kind } from "../plan/view.ts";
import { fieldManager } from "./resources.ts";

export interface PlanSource {
  /** Undefined until the cache has synced. */
  readonly latest: Plan | undefined;
  /** Returns a function that unsubscribes. */
  onPlan(listener: () => void): () => void;
}

/** Each controller has one work queue key, because a plan covers the whole cluster. */
export const planKey = "plan";

/** Returns the fields of a controller that runs `delayMs` after a new plan, so that it skips short-lived plans. */
export function triggeredByPlans(plans: PlanSource, delayMs: number) {
  return {
    eventSource: fieldManager,
    triggers: [],
    initialKeys: [planKey],
    subscribe: (enqueue) => plans.onPlan(() => enqueue(planKey, delayMs)),
    backoff: { backoffFirstMs: 200, backoffLimitMs: 15_000 },
  } satisfies Partial<Controller>;
}

/** Returns undefined for a Gateway API kind that is not served. */
export function resourceIn(view: View, kind: Kind): Resource | undefined {
  return view.resources().find((each) => each.kind === kind);
}
