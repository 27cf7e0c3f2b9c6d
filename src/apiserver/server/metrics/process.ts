/** Provides the standard Prometheus process metrics. Those from /proc are omitted on other systems than Linux. */
import { readFileSync, readdirSync } from "node:fs";
import { counter, gauge } from "#lib/base/exposition.ts";
import type { MetricFamily } from "#lib/base/exposition.ts";
import { descriptorLimit } from "#lib/host/descriptors.ts";

const startedAtSeconds = performance.timeOrigin / 1000;

export function processFamilies(): MetricFamily[] {
  const { user, system } = process.cpuUsage();
  return [
    counter("process_cpu_seconds_total", "Total user and system CPU time in seconds.", (user + system) / 1e6),
    gauge(
      "process_resident_memory_bytes",
      "Resident memory of the process in bytes.",
      process.memoryUsage.rss(),
    ),
    gauge(
      "process_start_time_seconds",
      "Process start time in seconds since the Unix epoch.",
      startedAtSeconds,
    ),
    ...(process.platform === "linux" ? linuxFamilies() : []),
  ];
}

function linuxFamilies(): MetricFamily[] {
  return [
    gauge("process_max_fds", "Limit on open file descriptors.", descriptorLimit()),
    gauge("process_open_fds", "Number of open file descriptors.", readdirSync("/proc/self/fd").length),
    gauge("process_virtual_memory_bytes", "Virtual memory of the process in bytes.", virtualBytes()),
  ];
}

function virtualBytes(): number {
  const line = /^VmSize:\s+(\d+) kB/m.exec(readFileSync("/proc/self/status", "utf8"));
  return Number(line?.[1] ?? 0) * 1024;
}
