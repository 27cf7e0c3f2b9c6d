/** Reads and writes PID files. They include the boot ID and the process's start time, to detect a reused PID. */
import { readFileSync, writeFileSync } from "node:fs";
import * as v from "valibot";
import { version } from "#lib/base/version.ts";
import { parseJson } from "#lib/base/validate.ts";
import { readStat } from "./processes.ts";

export interface NodeProcess {
  pid: number;
  /** The version of the Trivet release that wrote the file. */
  version: string;
}

const pidFileSchema = v.object({
  pid: v.number(),
  startTicks: v.string(),
  bootId: v.exactOptional(v.string()),
  version: v.exactOptional(v.string()),
});

/** Returns undefined if the file is missing or invalid, or if the process has exited. */
export function processFromPidFile(path: string): NodeProcess | undefined {
  let record: v.InferOutput<typeof pidFileSchema>;
  try {
    record = parseJson(pidFileSchema, readFileSync(path), path);
  } catch {
    return undefined;
  }
  if (record.startTicks !== startTicks(record.pid)) return undefined;
  if (record.bootId !== undefined && record.bootId !== bootId()) return undefined;
  // Only the first release omitted the version.
  return { pid: record.pid, version: record.version ?? "0.1.0" };
}

export function writePidFile(path: string, pid: number): void {
  writeFileSync(path, JSON.stringify({ pid, startTicks: startTicks(pid), bootId: bootId(), version }), {
    mode: 0o600,
  });
}

export function bootId(): string {
  return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
}

function startTicks(pid: number): string | undefined {
  return readStat(pid)?.startTicks.toString();
}
