/** Defines the metrics of a controller's work queue, with the names that client-go uses. */
import type { Metrics } from "#lib/base/metrics.ts";
import type { QueueMeter } from "./work-queue.ts";

export interface LoopMeter extends QueueMeter {
  worked(seconds: number): void;
  retried(): void;
}

const queueBounds = [1e-5, 1e-4, 0.001, 0.01, 0.1, 1, 10];

export function loopMeter(metrics: Metrics, name: string): LoopMeter {
  const count = (family: string, help: string) => metrics.counter(family, help)({ name });
  const time = (family: string, help: string) => metrics.histogram(family, help, queueBounds)({ name });
  const adds = count("workqueue_adds_total", "Total number of keys added to the work queue.");
  const retries = count("workqueue_retries_total", "Total number of retries after a failed reconciliation.");
  const waits = time("workqueue_queue_duration_seconds", "Time that a key waits in the work queue.");
  const work = time("workqueue_work_duration_seconds", "Time taken to reconcile a key.");
  return {
    added: () => {
      adds.value++;
    },
    retried: () => {
      retries.value++;
    },
    taken: (seconds) => waits.observe(seconds),
    worked: (seconds) => work.observe(seconds),
  };
}
