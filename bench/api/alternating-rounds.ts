/**
 * Runs each workload on several servers in alternating rounds, so that background load affects them equally. Ratios are
 * computed within each round.
 */
import { spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import type { Credentials } from "../../scripts/kubeconfig.ts";
import { logProgress } from "../datastore/options.ts";
import { median } from "../table.ts";
import { Connections } from "./connections.ts";
import { totalCpuMs } from "./server.ts";
import { apiWorkloads, prepare } from "./workloads.ts";
import type { Metric, Workload } from "./workloads.ts";

export interface TargetServer {
  credentials: Credentials;
  pids: readonly number[];
}

/** The results of one server for one metric. */
export interface Series extends Metric {
  rounds: number[];
  cpuMsPerRequest: number;
}

/** Returns one series per metric for each server. `setUp` runs once on each server, before the first workload. */
export async function runAlternating(
  targets: readonly TargetServer[],
  { objects, rounds }: { objects: number; rounds: number },
  workloads: readonly Workload[] = apiWorkloads(objects),
  setUp: (connections: Connections, objects: number) => Promise<unknown> = prepare,
): Promise<Series[][]> {
  const servers = targets.map(({ credentials, pids }) => ({
    connections: new Connections(credentials),
    pids,
    series: [] as Series[],
  }));
  for (const { connections } of servers) await setUp(connections, objects);
  for (const [index, workload] of workloads.entries()) {
    logProgress(workload.metrics[0]!.label);
    using _busyLoops = startBusyLoops(workload);
    for (const { series } of servers)
      series.push(...workload.metrics.map((each) => ({ ...each, rounds: [], cpuMsPerRequest: 0 })));
    for (let round = 0; round < rounds; round++)
      for (const { connections, pids, series } of round % 2 === 0 ? servers : servers.toReversed()) {
        const beforeMs = totalCpuMs(pids);
        const values = await workload.run(connections, `work-${index}-round-${round}`);
        const perRequestMs = (totalCpuMs(pids) - beforeMs) / workload.count;
        for (const [position, metric] of series.slice(-values.length).entries()) {
          metric.rounds.push(values[position]!);
          metric.cpuMsPerRequest += perRequestMs / rounds;
        }
      }
  }
  for (const { connections } of servers) connections.close();
  return servers.map(({ series }) => series);
}

export function formatMedian({ rounds, unit }: Series): string {
  const value = median(rounds);
  return unit === "ms"
    ? `${value < 1000 ? value.toPrecision(3) : value.toFixed(0)} ms`
    : `${value.toFixed(0)} /s`;
}

/** Formats the speedup over the baseline as the median of the rounds, with the minimum and maximum. */
export function formatSpeedup(subject: Series, baseline: Series, digits = 1): string {
  const ratios = subject.rounds.map((value, round) =>
    subject.unit === "ms" ? baseline.rounds[round]! / value : value / baseline.rounds[round]!,
  );
  const [middle, min, max] = [median(ratios), Math.min(...ratios), Math.max(...ratios)];
  return `${middle.toFixed(digits)} (${min.toFixed(digits)} to ${max.toFixed(digits)})`;
}

/** Starts one busy loop per core if the workload requires it. The loops exit with this process. */
function startBusyLoops({ saturateCpu = false }: Workload): Disposable {
  const script = `while kill -0 ${process.pid}; do :; done`;
  const loops = Array.from({ length: saturateCpu ? availableParallelism() : 0 }, () =>
    spawn("sh", ["-c", script], { stdio: "ignore" }),
  );
  return { [Symbol.dispose]: () => loops.forEach((each) => each.kill()) };
}
