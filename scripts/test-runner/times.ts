/**
 * Measures and records the wall and CPU time of test files. The runner schedules by `times.json`, and updates it if it
 * is given `--record-times`.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cgroupHierarchies } from "#lab/cgroups.ts";

export interface Times {
  wallSeconds: number;
  cpuSeconds: number;
}

const recordPath = join(import.meta.dirname, "times.json");
/** The order of shorter files does not matter. */
const minRecordedSeconds = 10;
const ticksPerSecond = 100;

/**
 * Returns a counter of the CPU time of the tests that this process starts. On a test host it is that of the host's
 * cgroup, which includes daemons, containers and labs. Elsewhere it covers the processes that have been waited for.
 */
export function usedCpuSeconds(isOnTestHost: boolean): number {
  if (!isOnTestHost) {
    const [user, system] = readFileSync("/proc/self/stat", "utf8")
      .split(") ")
      .at(-1)!
      .split(" ")
      .slice(13, 15);
    return (Number(user) + Number(system)) / ticksPerSecond;
  }
  const mounts = cgroupHierarchies().map(({ mountPoint }) => mountPoint);
  const version1 = mounts.map((each) => join(each, "cpuacct.usage")).find(existsSync);
  if (version1 !== undefined) return Number(readFileSync(version1, "utf8")) / 1e9;
  return Number(/^usage_usec (\d+)/m.exec(readFileSync(join(mounts[0]!, "cpu.stat"), "utf8"))?.[1]) / 1e6;
}

export function readRecordedTimes(): Map<string, Times> {
  const record = JSON.parse(readFileSync(recordPath, "utf8")) as Record<string, [number, number]>;
  return new Map(
    Object.entries(record).map(([file, [wallSeconds, cpuSeconds]]) => [file, { wallSeconds, cpuSeconds }]),
  );
}

export function recordTimes(measured: ReadonlyMap<string, Times>): void {
  const lines = [...new Map([...readRecordedTimes(), ...measured])]
    .filter(([file, { wallSeconds }]) => existsSync(file) && wallSeconds >= minRecordedSeconds)
    .map(([file, each]) => `  "${file}": [${Math.round(each.wallSeconds)}, ${Math.round(each.cpuSeconds)}]`);
  writeFileSync(recordPath, `{\n${lines.toSorted().join(",\n")}\n}\n`);
}

/**
 * Puts the longest files first, so that no lane ends long after the others. A lane without a core of its own counts only
 * the time for which a file waits.
 */
export function schedule(
  files: readonly string[],
  recorded: ReadonlyMap<string, Times>,
  { hasCore }: { hasCore: boolean },
): string[] {
  const secondsOf = (file: string): number => {
    const { wallSeconds = 0, cpuSeconds = 0 } = recorded.get(file) ?? {};
    return hasCore ? wallSeconds : wallSeconds - cpuSeconds;
  };
  return files.toSorted((a, b) => secondsOf(b) - secondsOf(a));
}

/** Lists the ten files with the most CPU time, and the sum of all. */
export function formatLargest(measured: ReadonlyMap<string, Times>): string {
  const sum = (key: keyof Times): number => measured.values().reduce((all, each) => all + each[key], 0);
  const rows: [string, Times][] = [
    ...[...measured].toSorted(([, a], [, b]) => b.cpuSeconds - a.cpuSeconds).slice(0, 10),
    [`all ${measured.size} files`, { wallSeconds: sum("wallSeconds"), cpuSeconds: sum("cpuSeconds") }],
  ];
  const cell = (seconds: number): string => seconds.toFixed(1).padStart(8);
  const lines = rows.map(([name, each]) => `${cell(each.cpuSeconds)}${cell(each.wallSeconds)}  ${name}\n`);
  return `\n   CPU s  wall s\n${lines.join("")}`;
}
