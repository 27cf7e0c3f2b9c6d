/**
 * Measures a complete node: the time from `trivet up` to Ready with packages installed, and the memory and CPU usage of
 * the idle node process, alone and in a three-node lab. Needs root. Creates and removes its own nodes.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { memoryOf } from "./datastore/process-memory.ts";
import type { Memory } from "./datastore/process-memory.ts";
import { cpuMsOf } from "./datastore/process-time.ts";
import { median, printTable } from "./table.ts";

const launcher = new URL("../trivet", import.meta.url).pathname;
const dataDir = "/var/lib/trivet-bench";
const rounds = 5;
const idleMs = 60_000;

function trivet(args: string[], home: string): string {
  return execFileSync(launcher, args, {
    encoding: "utf8",
    env: { ...process.env, HOME: home, TRIVET_DATA_DIR: dataDir },
    stdio: ["ignore", "pipe", "pipe"],
  });
}

interface IdleUsage extends Memory {
  /** Percent of one core. */
  cpuPercent: number;
}

/** Reads memory after one idle minute, and CPU usage over a second minute. */
async function measureIdle(pids: readonly number[]): Promise<IdleUsage[]> {
  await delay(idleMs);
  const before = pids.map((pid) => cpuMsOf(pid));
  const memory = pids.map(memoryOf);
  await delay(idleMs);
  return pids.map((pid, index) => ({
    ...memory[index]!,
    cpuPercent: ((cpuMsOf(pid) - before[index]!) / idleMs) * 100,
  }));
}

const home = mkdtempSync("/tmp/trivet-bench-");
const upSeconds: number[] = [];
let singleNode: IdleUsage[] = [];
try {
  trivet(["reset", "--yes"], home);
  for (let round = 0; round < rounds; round++) {
    const startMs = performance.now();
    trivet(["up"], home);
    upSeconds.push((performance.now() - startMs) / 1000);
    if (round === rounds - 1) {
      const { pid } = JSON.parse(readFileSync(join(dataDir, "trivet.pid"), "utf8")) as { pid: number };
      singleNode = await measureIdle([pid]);
    }
    trivet(["reset", "--yes"], home);
  }

  trivet(["lab", "down"], home);
  const lab = JSON.parse(
    trivet(["lab", "up", "--nodes", "3", "--format", "json"], home).trim().split("\n").at(-1) ?? "",
  ) as {
    nodes: { pid: number }[];
  };
  const inCluster = await measureIdle(lab.nodes.map(({ pid }) => pid));
  const formatMemory = (nodes: readonly IdleUsage[]): string =>
    nodes
      .map(({ residentMb, privateMb }) => `${residentMb.toFixed(0)} (${privateMb.toFixed(0)}) MB`)
      .join(", ");
  const formatCpu = (nodes: readonly IdleUsage[]): string =>
    nodes.map(({ cpuPercent }) => `${cpuPercent.toFixed(1)} %`).join(", ");

  printTable(
    "Node startup and idle usage",
    ["metric", "measured", "target"],
    [
      [
        `\`up\` to Ready, packages present, median of ${rounds} (slowest)`,
        `${median(upSeconds).toFixed(1)} s (${Math.max(...upSeconds).toFixed(1)} s)`,
        "10 s",
      ],
      ["resident (anonymous) memory, idle for 60 s, single node", formatMemory(singleNode), "100 (50) MB"],
      [
        "resident (anonymous) memory, idle for 60 s, each of three nodes",
        formatMemory(inCluster),
        "100 (50) MB",
      ],
      ["idle CPU, % of a core, single node", formatCpu(singleNode), ""],
      ["idle CPU, % of a core, each of three nodes", formatCpu(inCluster), "1 %"],
    ],
  );
} finally {
  trivet(["lab", "down"], home);
  trivet(["reset", "--yes"], home);
  rmSync(home, { recursive: true, force: true });
}
