/** Reads a process's memory usage from /proc. */
import { readFileSync } from "node:fs";

export interface Memory {
  residentMb: number;
  /** The anonymous (not file-backed) part of the resident memory. */
  privateMb: number;
}

export function memoryOf(pid: number): Memory {
  const text = readFileSync(`/proc/${pid}/smaps_rollup`, "utf8");
  return { residentMb: field(text, "Rss") / 1024, privateMb: field(text, "Anonymous") / 1024 };
}

export function peakResidentMb(pid: number): number {
  return field(readFileSync(`/proc/${pid}/status`, "utf8"), "VmHWM") / 1024;
}

function field(text: string, name: string): number {
  return Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(text)?.[1] ?? NaN);
}
