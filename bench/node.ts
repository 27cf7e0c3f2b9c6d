/**
 * A whole node: time from `trivet up` to Ready with packages present, and what the idle node process needs of memory and
 * processor, alone and in a lab of three. Needs root; makes and removes its own nodes.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { processorMsOf, residentMb } from "./datastore/process-time.ts";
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

interface Idle {
  mb: number;
  /** Of one core. */
  processorPercent: number;
}

/** At the end of a minute, and in a second one. */
async function idle(pids: readonly number[]): Promise<Idle[]> {
  await delay(idleMs);
  const before = pids.map((pid) => processorMsOf(pid));
  const mb = pids.map(residentMb);
  await delay(idleMs);
  return pids.map((pid, at) => ({
    mb: mb[at]!,
    processorPercent: ((processorMsOf(pid) - before[at]!) / idleMs) * 100,
  }));
}

const home = mkdtempSync("/tmp/trivet-bench-");
const upSeconds: number[] = [];
let alone: Idle[] = [];
try {
  trivet(["reset", "--yes"], home);
  for (let round = 0; round < rounds; round++) {
    const startMs = performance.now();
    trivet(["up"], home);
    upSeconds.push((performance.now() - startMs) / 1000);
    if (round === rounds - 1) {
      const { pid } = JSON.parse(readFileSync(join(dataDir, "trivet.pid"), "utf8")) as { pid: number };
      alone = await idle([pid]);
    }
    trivet(["reset", "--yes"], home);
  }

  trivet(["lab", "down"], home);
  const lab = JSON.parse(
    trivet(["lab", "up", "--nodes", "3", "--format", "json"], home).trim().split("\n").at(-1) ?? "",
  ) as {
    nodes: { pid: number }[];
  };
  const inCluster = await idle(lab.nodes.map(({ pid }) => pid));
  const memory = (nodes: readonly Idle[]): string => nodes.map(({ mb }) => `${mb.toFixed(0)} MB`).join(", ");
  const processor = (nodes: readonly Idle[]): string =>
    nodes.map(({ processorPercent }) => `${processorPercent.toFixed(1)} %`).join(", ");

  printTable(
    "A whole node",
    ["what", "measured", "aim"],
    [
      [
        `\`up\` to Ready, packages present, median of ${rounds} (slowest)`,
        `${median(upSeconds).toFixed(1)} s (${Math.max(...upSeconds).toFixed(1)} s)`,
        "10 s",
      ],
      ["resident memory, idle for 60 s, single node", memory(alone), "135 MB"],
      ["resident memory, idle for 60 s, each of three nodes", memory(inCluster), "135 MB"],
      ["processor time of the idle node, of a core", processor(alone), ""],
      ["processor time of each of three idle nodes, of a core", processor(inCluster), ""],
    ],
  );
} finally {
  trivet(["lab", "down"], home);
  trivet(["reset", "--yes"], home);
  rmSync(home, { recursive: true, force: true });
}
