/**
 * Measures each node of an idle three-node cluster: process memory, CPU time and bytes written. Each node has a
 * dedicated disk, so writes by containerd and the file system journal count too. `--beside` runs the cluster of
 * another checkout at the same time, so that both see the same host load.
 *
 *     npm run bench -- idle [--quick] [--seconds 300] [--beside ../other-checkout]
 */
import { setTimeout as delay } from "node:timers/promises";
import { defaultDataDir } from "#lib/host/paths.ts";
import { labSummary } from "#lab/cluster.ts";
import type { LabSummary } from "#lab/cluster.ts";
import { defaultLabDir } from "#lab/names.ts";
import { diskWrittenBytes, flushDisk } from "./datastore/loop-disk.ts";
import { benchOptions, launcherOf, logProgress } from "./datastore/options.ts";
import { memoryOf } from "./datastore/process-memory.ts";
import { scheduledMsOf } from "./datastore/process-time.ts";
import { launcher, startLab } from "./lab/lab.ts";
import { median, printTable } from "./table.ts";

const { quick, seconds, beside: baseline } = benchOptions({ seconds: 300, rounds: 1 });
const settleMs = quick ? 10_000 : 90_000;
const memorySamples = 30;
const metrics = [
  { key: "residentMb", label: "resident memory, MB", digits: 1 },
  { key: "privateMb", label: "private memory, MB", digits: 1 },
  { key: "cpuMsPerSecond", label: "CPU time, ms per second", digits: 2 },
  { key: "writtenMbPerHour", label: "written, MB per hour", digits: 1 },
] as const;
type Cost = Record<(typeof metrics)[number]["key"], number>;

const launchers = baseline === undefined ? [launcher] : [launcher, launcherOf(baseline)];
const labs = await Promise.all(
  launchers.map((trivet, index) =>
    startLab({ dir: `${defaultLabDir}-${index}`, subnet: `10.66.${index}.0/24`, diskSizeMiB: 2048 }, trivet),
  ),
);
logProgress(`nodes started; waiting ${settleMs / 1000} s, then measuring for ${seconds} s`);
await delay(settleMs);
const clusters = await Promise.all(
  labs.map((lab) => Promise.all(labSummary(lab, { dataDir: defaultDataDir }).nodes.map(measureNode))),
);
printTable(
  `An idle cluster over ${seconds} s: the mean of its nodes (n1, n2, n3)`,
  ["metric", "this checkout", ...(baseline === undefined ? [] : [baseline, "difference"])],
  metrics.map(({ key, label, digits }) => {
    const values = clusters.map((costs) => costs.map((cost) => cost[key]));
    const cells = values.map(
      (each) => `${mean(each).toFixed(digits)} (${each.map((value) => value.toFixed(digits)).join(", ")})`,
    );
    const [currentMean = NaN, baselineMean] = values.map(mean);
    if (baselineMean !== undefined)
      cells.push(
        `${currentMean > baselineMean ? "+" : ""}${(100 * (currentMean / baselineMean - 1)).toFixed(1)} %`,
      );
    return [label, ...cells];
  }),
);

async function measureNode({ pid, dataDir }: LabSummary["nodes"][number]): Promise<Cost> {
  const counters = () => {
    flushDisk(dataDir);
    return { atMs: performance.now(), cpuMs: scheduledMsOf(pid), bytes: diskWrittenBytes(dataDir) };
  };
  const before = counters();
  // The heap grows and shrinks between collections, so a single sample can be off by megabytes.
  const samples = [];
  while (samples.length < memorySamples) {
    await delay((seconds * 1000) / memorySamples);
    samples.push(memoryOf(pid));
  }
  const after = counters();
  const elapsedSeconds = (after.atMs - before.atMs) / 1000;
  return {
    residentMb: median(samples.map(({ residentMb }) => residentMb)),
    privateMb: median(samples.map(({ privateMb }) => privateMb)),
    cpuMsPerSecond: (after.cpuMs - before.cpuMs) / elapsedSeconds,
    writtenMbPerHour: ((after.bytes - before.bytes) / 1024 ** 2 / elapsedSeconds) * 3600,
  };
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}
