/** The controller that records a Warning event for each problem of the plan, including those in status conditions. */
import { record, requeueAfter } from "#control-plane/controllers/controller.ts";
import type { Controller } from "#control-plane/controllers/controller.ts";
import { problemsIn } from "../plan/status.ts";
import type { Status } from "../plan/status.ts";
import type { Problem } from "../plan/view.ts";
import { triggeredByPlans } from "./plan-source.ts";
import type { PlanSource } from "./plan-source.ts";

/** Events expire after an hour, so warnings that still apply are repeated before then. */
const repeatIntervalMs = 1_800_000;

export function warningController(plans: PlanSource): Controller {
  const problems = new WeakMap<Status, Problem[]>();
  /** When the next event is due for each current warning. */
  let dueTimes = new Map<string, number>();
  return {
    ...triggeredByPlans(plans, 100),
    name: "ingress-warnings",
    writes: [],
    *plan(_view, _key, _nowMs, monotonicMs) {
      const warnings = [...(plans.latest?.warnings ?? [])];
      for (const { object, status } of plans.latest?.reports ?? [])
        for (const problem of problems.getOrInsertComputed(status, problemsIn))
          warnings.push({ object, problem });
      const previous = dueTimes;
      dueTimes = new Map();
      for (const { object, problem } of warnings) {
        const key = `${object.metadata.uid} ${problem.message}`;
        const dueMs = dueTimes.get(key) ?? previous.get(key) ?? monotonicMs;
        dueTimes.set(key, dueMs > monotonicMs ? dueMs : monotonicMs + repeatIntervalMs);
        if (dueMs <= monotonicMs) yield* record(object, "Warning", problem.reason, problem.message);
      }
      if (dueTimes.size > 0)
        yield* requeueAfter(dueTimes.values().reduce((a, b) => Math.min(a, b)) - monotonicMs);
    },
  };
}
