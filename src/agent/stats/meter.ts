/** What the agent counts of its own work, under the kubelet's names. */
import { exponentialBounds } from "#base/exposition.ts";
import type { Histogram } from "#base/exposition.ts";
import { stopwatch, usualBounds } from "#base/metrics.ts";
import type { Metrics, Series } from "#base/metrics.ts";
import type { Clock } from "#base/ports.ts";

const startBounds = [0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 600, 1200, 3600];
const storageBounds = [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 15, 25, 50, 120, 300, 600];

export class AgentMeter {
  readonly #metrics: Metrics;
  readonly #clock: Clock;
  #sinceRelist: (() => number) | undefined;

  constructor(metrics: Metrics, clock: Clock) {
    this.#metrics = metrics;
    this.#clock = clock;
  }

  /** Call what it returns with the outcome. `method`: as CRI calls it. */
  runtimeCall(method: string): (hasFailed: boolean) => void {
    const seconds = stopwatch(this.#clock);
    const words = method.replace("PodSandbox", "Podsandbox").replaceAll(/\B[A-Z]/g, "_$&");
    const labels = { operation_type: words.toLowerCase() };
    const name = "kubelet_runtime_operations";
    return (hasFailed) => {
      this.#metrics.counter(`${name}_total`, "Calls of the runtime.")(labels).value++;
      this.#metrics.counter(`${name}_errors_total`, "Those that failed.")(labels).value += Number(hasFailed);
      this.#time(
        "runtime_operations_duration",
        "Waits for the runtime.",
        exponentialBounds(0.005, 2.5, 14),
      )(labels).observe(seconds());
    };
  }

  /** Call what it returns when the runtime has listed everything. */
  relist(): () => void {
    if (this.#sinceRelist !== undefined)
      this.#time("pleg_relist_interval", "From one listing to the next.")().observe(this.#sinceRelist());
    const seconds = (this.#sinceRelist = stopwatch(this.#clock));
    return () => this.#time("pleg_relist_duration", "Listing the runtime's containers.")().observe(seconds());
  }

  podSynced(operation: "sync" | "kill", seconds: number): void {
    this.#time(
      "pod_worker_duration",
      "One round of work on a pod.",
    )({ operation_type: operation }).observe(seconds);
  }

  podStarted(seconds: number): void {
    this.#time("pod_start_duration", "From a pod's arrival until it runs.", startBounds)().observe(seconds);
  }

  async cgroup(operation: "create" | "destroy", work: () => Promise<void>): Promise<void> {
    const seconds = stopwatch(this.#clock);
    await work();
    this.#time(
      "cgroup_manager_duration",
      "Work on pods' cgroups.",
    )({ operation_type: operation }).observe(seconds());
  }

  /** Call what it returns with the outcome. */
  volumeMount(plugin: string): (hasFailed: boolean) => void {
    const seconds = stopwatch(this.#clock);
    return (hasFailed) =>
      this.#metrics
        .histogram(
          "storage_operation_duration_seconds",
          "Making volumes.",
          storageBounds,
        )({
          operation_name: "volume_mount",
          status: hasFailed ? "fail-unknown" : "success",
          volume_plugin: plugin,
        })
        .observe(seconds());
  }

  #time(name: string, help: string, bounds = usualBounds): Series<Histogram> {
    return this.#metrics.histogram(`kubelet_${name}_seconds`, help, bounds);
  }
}
