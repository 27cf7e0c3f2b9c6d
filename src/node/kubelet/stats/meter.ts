/** Records the kubelet's operational metrics under upstream's names. */
import { exponentialBounds } from "#lib/base/exposition.ts";
import { stopwatch, defaultBounds } from "#lib/base/metrics.ts";
import type { Metrics } from "#lib/base/metrics.ts";
import type { Clock } from "#lib/base/ports.ts";
import type { PodStatus } from "../types.ts";

const callBounds = exponentialBounds(0.005, 2.5, 14);
const startBounds = [0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 600, 1200, 3600];
const storageBounds = [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 15, 25, 50, 120, 300, 600];
const containerTypes = [
  ["initContainerStatuses", "init_container"],
  ["containerStatuses", "container"],
  ["ephemeralContainerStatuses", "ephemeral_container"],
] as const;

export class AgentMeter {
  readonly #series: ReturnType<typeof registerMetrics>;
  readonly #clock: Clock;
  #sinceRelist: (() => number) | undefined;

  constructor(metrics: Metrics, clock: Clock) {
    this.#series = registerMetrics(metrics);
    this.#clock = clock;
  }

  /** Starts timing a CRI method. Call the returned function with the outcome. */
  runtimeCall(method: string): (hasFailed: boolean) => void {
    const seconds = stopwatch(this.#clock);
    const snakeCase = method.replace("PodSandbox", "Podsandbox").replaceAll(/\B[A-Z]/g, "_$&");
    const labels = { operation_type: snakeCase.toLowerCase() };
    return (hasFailed) => {
      this.#series.calls(labels).value++;
      this.#series.failedCalls(labels).value += Number(hasFailed);
      this.#series.callSeconds(labels).observe(seconds());
    };
  }

  /** Starts timing a relist. Call the returned function when the runtime has responded. */
  relist(): () => void {
    if (this.#sinceRelist !== undefined) this.#series.betweenRelists().observe(this.#sinceRelist());
    const seconds = (this.#sinceRelist = stopwatch(this.#clock));
    return () => this.#series.relists().observe(seconds());
  }

  podSynced(operation: "sync" | "kill", seconds: number): void {
    this.#series.syncs({ operation_type: operation }).observe(seconds);
  }

  podStarted(seconds: number): void {
    this.#series.starts().observe(seconds);
  }

  /** Counts the containers that are terminated in `after` and were not in `before`. */
  podStatusChanged(before: PodStatus | undefined, after: PodStatus): void {
    for (const [field, type] of containerTypes) {
      for (const { name, state } of after[field] ?? []) {
        if (!state?.terminated || before?.[field]?.find((old) => old.name === name)?.state?.terminated)
          continue;
        const { exitCode, reason = "" } = state.terminated;
        this.#series.terminations({ container_type: type, exit_code: String(exitCode), reason }).value++;
      }
    }
  }

  podEvicted(signal: string): void {
    this.#series.evictions({ eviction_signal: signal }).value++;
  }

  imageCollected(reason: "age" | "space"): void {
    this.#series.collectedImages({ reason }).value++;
  }

  async cgroup<T>(operation: "create" | "destroy", work: () => Promise<T>): Promise<T> {
    const seconds = stopwatch(this.#clock);
    const result = await work();
    this.#series.cgroups({ operation_type: operation }).observe(seconds());
    return result;
  }

  /** Starts timing a volume operation. Call the returned function with the outcome. */
  volumeMount(plugin: string, operation = "volume_mount"): (hasFailed: boolean) => void {
    const seconds = stopwatch(this.#clock);
    return (hasFailed) => {
      const status = hasFailed ? "fail-unknown" : "success";
      const labels = { operation_name: operation, status, volume_plugin: plugin };
      this.#series.mounts(labels).observe(seconds());
      this.#series.failedMounts({ operation_name: operation, volume_plugin: plugin }).value +=
        Number(hasFailed);
    };
  }

  /** Starts timing a CSI call. Call the returned function with the name of the gRPC status code. */
  csiCall(driver: string, method: string): (code: string) => void {
    const seconds = stopwatch(this.#clock);
    const labels = { driver_name: driver, method_name: method, migrated: "false" };
    return (code) => this.#series.csiCalls({ ...labels, grpc_status_code: code }).observe(seconds());
  }
}

function registerMetrics(metrics: Metrics) {
  const time = (name: string, help: string, bounds = defaultBounds) =>
    metrics.histogram(`kubelet_${name}_seconds`, help, bounds);
  return {
    calls: metrics.counter("kubelet_runtime_operations_total", "Number of runtime operations."),
    failedCalls: metrics.counter(
      "kubelet_runtime_operations_errors_total",
      "Number of failed runtime operations.",
    ),
    callSeconds: time("runtime_operations_duration", "Duration of runtime operations.", callBounds),
    relists: time("pleg_relist_duration", "Duration of listing the runtime's containers."),
    betweenRelists: time("pleg_relist_interval", "Interval between container relists."),
    syncs: time("pod_worker_duration", "Duration of a single pod sync."),
    starts: time("pod_start_duration", "Time from first seeing a pod until it runs.", startBounds),
    terminations: metrics.counter("kubelet_terminated_containers_total", "Number of terminated containers."),
    evictions: metrics.counter("kubelet_evictions", "Number of pod evictions by signal."),
    collectedImages: metrics.counter(
      "kubelet_image_garbage_collected_total",
      "Number of garbage-collected images.",
    ),
    cgroups: time("cgroup_manager_duration", "Duration of pod cgroup operations."),
    mounts: metrics.histogram(
      "storage_operation_duration_seconds",
      "Duration of volume operations.",
      storageBounds,
    ),
    failedMounts: metrics.counter("storage_operation_errors_total", "Number of failed volume operations."),
    csiCalls: metrics.histogram("csi_operations_seconds", "Duration of CSI calls.", storageBounds),
  };
}
