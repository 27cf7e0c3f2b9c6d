/** Files that name a process. Its id may have been given to another since: the boot and the start time tell them apart. */
import { readFileSync, writeFileSync } from "node:fs";

export interface NodeProcess {
  pid: number;
}

/** Undefined where there is no file, or its process has ended. */
export function findProcess(path: string): NodeProcess | undefined {
  let record: { pid: number; startTicks?: string; bootId?: string };
  try {
    record = JSON.parse(readFileSync(path, "utf8")) as typeof record;
  } catch {
    return undefined;
  }
  if (record.startTicks === undefined || record.startTicks !== startTicks(record.pid)) return undefined;
  return record.bootId === undefined || record.bootId === bootId() ? { pid: record.pid } : undefined;
}

export function writeProcess(path: string, pid: number): void {
  writeFileSync(path, JSON.stringify({ pid, startTicks: startTicks(pid), bootId: bootId() }), {
    mode: 0o600,
  });
}

function bootId(): string {
  return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
}

function startTicks(pid: number): string | undefined {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, "utf8");
    const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
    return fields[0] === "Z" ? undefined : fields[19];
  } catch {
    return undefined;
  }
}
