/**
 * Migrates a PostgreSQL that keeps receiving writes, to another machine and on the same machine. Measures the copy next
 * to plain rsync, the longest time without a committed write, and memory. A small database shows whether memory grows.
 *
 *     npm run bench -- migrate [--bytes 1073741824] [--quick]
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { hasCode } from "#lib/base/errors.ts";
import { programName } from "#lab/processes.ts";
import { assertServes } from "../e2e/migration/source/assertions.ts";
import { skipUnlessSource, SourceCluster } from "../e2e/migration/source/cluster.ts";
import { startOrdering } from "../e2e/migration/source/observers.ts";
import type { Shop } from "../e2e/migration/source/shop-state.ts";
import { deployShop } from "../e2e/migration/source/shop.ts";
import { Target } from "../e2e/migration/target.ts";
import { logProgress } from "./datastore/options.ts";
import { printTable } from "./table.ts";

const { values } = parseArgs({
  options: { quick: { type: "boolean" }, bytes: { type: "string" } },
  strict: false,
});
const smallMiB = 64;
const largeMiB = Math.ceil(Number(values.bytes ?? (values.quick ? 2 ** 27 : 2 ** 30)) / 2 ** 20);
if (skipUnlessSource) throw new Error(`the benchmark ${skipUnlessSource}`);

const rows = [await measure("another", largeMiB)];
if (!values.quick) rows.push(await measure("another", smallMiB), await measure("same", largeMiB));
printTable(
  "Migration of PostgreSQL",
  [
    "machine",
    "table",
    "plain rsync",
    "first copy",
    "speed ratio (target: 0.8)",
    "checksums",
    "downtime (target: 60 s)",
    "peak memory: command, largest rsync",
  ],
  rows,
);

async function measure(machine: "another" | "same", databaseMiB: number): Promise<string[]> {
  const source = await SourceCluster.start({ distribution: "k3s" });
  try {
    const shop = await deployShop(source, { databaseMiB });
    const target = machine === "same" ? Target.onSameMachine(source) : await Target.onNewMachine(source);
    await using ordering = startOrdering(shop, [...new Set([source.nodes[0]!.address, target.address])]);
    const plain = await plainRsyncSeconds(shop, target.host);
    const run = await target.start("--yes");
    const peaks = { command: 0, rsync: 0 };
    for (; run.isRunning(); await sleep(200)) {
      peaks.command = Math.max(peaks.command, peakMiB(run.pid));
      peaks.rsync = Math.max(peaks.rsync, ...rsyncPids().map(peakMiB));
    }
    const output = run.output();
    assert.match(output, /migration is complete/);
    logProgress(output.match(/^.*\([\d.]+ s\)$/gm)!.join("\n"));
    const { longestOutageMs } = await ordering.stop();
    await assertServes(shop, target);
    const stepSeconds = (title: string) =>
      Number(new RegExp(String.raw`${title}.*\(([\d.]+) s\)`).exec(output)![1]);
    const seconds = (value: number) => `${value.toFixed(1)} s`;
    const copy = stepSeconds("copying volumes");
    return [
      machine,
      `${databaseMiB} MiB`,
      seconds(plain),
      seconds(copy),
      (plain / copy).toFixed(2),
      seconds(stepSeconds("verifying checksums")),
      seconds(longestOutageMs / 1000),
      `${peaks.command} MiB, ${peaks.rsync} MiB`,
    ];
  } finally {
    await source.close();
  }
}

/** Copies the same volumes to a plain directory. The time includes a flush, as the migration's does. */
async function plainRsyncSeconds({ source }: Shop, host: string): Promise<number> {
  const { name, address } = source.nodes[0]!;
  const from = `${host === name ? "" : `${address}:`}${source.distribution.storage.directory}/`;
  const to = "/var/lib/plain-rsync";
  await source.mustRun(host, ["sync", "-f", "/var/lib"]);
  const startedMs = performance.now();
  await source.mustRun(host, ["rsync", "-a", `--rsh=ssh -F ${source.sshConfig}`, from, to]);
  await source.mustRun(host, ["sync", "-f", to]);
  const seconds = (performance.now() - startedMs) / 1000;
  await source.mustRun(host, ["rm", "-r", to]);
  return seconds;
}

/** The test host has its own PID namespace, so every rsync is the migration's. */
function rsyncPids(): number[] {
  return readdirSync("/proc")
    .map(Number)
    .filter((pid) => Number.isInteger(pid) && programName(pid) === "rsync");
}

/** Returns 0 for a process that has exited. */
function peakMiB(pid: number): number {
  try {
    return Math.round(
      Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) / 1024,
    );
  } catch (error) {
    if (hasCode(error, "ENOENT", "ESRCH")) return 0;
    throw error;
  }
}
