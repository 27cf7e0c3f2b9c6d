/** Defines the scheduler's metrics, with the names that kube-scheduler uses. */
import { exponentialBounds } from "#lib/base/exposition.ts";
import type { Metrics } from "#lib/base/metrics.ts";

export interface SchedulerMeter {
  /** Records the duration of node selection. */
  decided(seconds: number): void;
  /** Records an attempt. Its duration includes the binding, if any. */
  attempted(result: "scheduled" | "unschedulable" | "error", seconds: number): void;
  /** Records a scheduled pod, with the time since it was first queued. */
  scheduled(attempts: number, seconds: number): void;
}

const maxAttemptsLabel = 15;

export function schedulerMeter(metrics: Metrics, profile: string): SchedulerMeter {
  const time = (name: string, help: string, bounds = exponentialBounds(0.001, 2, 15)) =>
    metrics.histogram(`scheduler_${name}_duration_seconds`, help, bounds);
  const algorithm = time("scheduling_algorithm", "Time taken to select a node for a pod.");
  const attempt = time("scheduling_attempt", "Time taken to select a node and bind the pod.");
  const endToEnd = time(
    "pod_scheduling_sli",
    "Time from queueing a pod until it is bound, across all attempts.",
    exponentialBounds(0.01, 2, 20),
  );
  const results = metrics.counter(
    "scheduler_schedule_attempts_total",
    "Total number of scheduling attempts, by result.",
  );
  return {
    decided: (seconds) => algorithm().observe(seconds),
    attempted(result, seconds) {
      results({ profile, result }).value++;
      attempt({ profile, result }).observe(seconds);
    },
    scheduled: (attempts, seconds) =>
      endToEnd({ attempts: attempts < maxAttemptsLabel ? String(attempts) : `${maxAttemptsLabel}+` }).observe(
        seconds,
      ),
  };
}
