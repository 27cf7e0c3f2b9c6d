/**
 * Reads and writes PID files. They include the boot ID and the process's start time, to detect a reused PID. On a full
 * disk the file stays empty, and its content is stored in /run.
 */
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import * as v from "valibot";
import { hasCode, isExhaustion } from "#lib/base/errors.ts";
import { firstRelease } from "#lib/base/old-releases.ts";
import { version } from "#lib/base/version.ts";
import { parseJson } from "#lib/base/validate.ts";
import { readStat } from "./processes.ts";

export interface NodeProcess {
  pid: number;
  /** The version of the Trivet release that wrote the file. */
  version: string;
}

const overflowDirectory = "/run/trivet-pids";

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
    const content = readFileSync(path);
    record = parseJson(pidFileSchema, content.length > 0 ? content : readFileSync(overflowPath(path)), path);
  } catch (error) {
    if (isExhaustion(error)) throw error;
    return undefined;
  }
  if (record.startTicks !== startTicks(record.pid)) return undefined;
  if (record.bootId !== undefined && record.bootId !== bootId()) return undefined;
  return { pid: record.pid, version: record.version ?? firstRelease };
}

export function writePidFile(path: string, pid: number): void {
  const content = JSON.stringify({ pid, startTicks: startTicks(pid), bootId: bootId(), version });
  try {
    writeFileSync(path, content, { mode: 0o600 });
  } catch (error) {
    if (!hasCode(error, "ENOSPC", "EDQUOT") || !existsSync(path) || process.getuid?.() !== 0) throw error;
    mkdirSync(overflowDirectory, { recursive: true, mode: 0o700 });
    writeFileSync(overflowPath(path), content, { mode: 0o600 });
  }
}

export function bootId(): string {
  return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
}

/** The device and inode identify the directory, whichever path leads to it. */
function overflowPath(path: string): string {
  const { dev, ino } = statSync(dirname(path));
  return join(overflowDirectory, `${dev}-${ino}-${basename(path)}`);
}

function startTicks(pid: number): string | undefined {
  return readStat(pid)?.startTicks.toString();
}
