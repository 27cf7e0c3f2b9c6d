/** Reads the cgroup counters that the runtime does not report: CPU throttling, page cache, swap, OOM kills and disk I/O. */
import { readlink } from "node:fs/promises";
import { basename } from "node:path";
import { readCgroupPsi, numberOf, swapBytes } from "./cgroup-usage.ts";
import type { CgroupFiles } from "./cgroup-usage.ts";

export interface CgroupCount {
  /** The cAdvisor metric name, without the "container_" prefix. */
  name: string;
  /** The device number of a per-disk counter, such as "8:0". */
  device?: string;
  value: number;
}

/** Counters that the kernel does not provide are omitted. */
export async function cgroupCounts(version: 1 | 2, read: CgroupFiles): Promise<CgroupCount[]> {
  const [cpu, memory] = await Promise.all([read("cpu", "cpu.stat"), read("memory", "memory.stat")]);
  const isV2 = version === 2;
  const totals = {
    cpu_cfs_periods_total: numberOf(cpu, "nr_periods"),
    cpu_cfs_throttled_periods_total: numberOf(cpu, "nr_throttled"),
    cpu_cfs_throttled_seconds_total: isV2
      ? numberOf(cpu, "throttled_usec") / 1e6
      : numberOf(cpu, "throttled_time") / 1e9,
    memory_cache: numberOf(memory, isV2 ? "file" : "total_cache"),
    memory_swap: await swapBytes(version, read),
    oom_events_total: numberOf(
      await read("memory", isV2 ? "memory.events" : "memory.oom_control"),
      "oom_kill",
    ),
    ...(isV2 && (await psiCounts(read))),
  };
  const disks = isV2
    ? disksOfV2(await read("io", "io.stat"))
    : [
        ...disksOfV1(await read("blkio", "blkio.throttle.io_serviced_recursive"), "total"),
        ...disksOfV1(await read("blkio", "blkio.throttle.io_service_bytes_recursive"), "bytes_total"),
      ];
  const counts = [...Object.entries(totals).map(([name, value]) => ({ name, value })), ...disks];
  return counts.filter(({ value }) => !Number.isNaN(value));
}

async function psiCounts(read: CgroupFiles): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (const resource of ["cpu", "memory", "io"]) {
    const { some, full } = (await readCgroupPsi(read, resource)) ?? {};
    counts[`pressure_${resource}_waiting_seconds_total`] = Number(some?.total) / 1e6;
    counts[`pressure_${resource}_stalled_seconds_total`] = Number(full?.total) / 1e6;
  }
  return counts;
}

function disksOfV2(text: string): CgroupCount[] {
  const names = { rios: "reads", wios: "writes", rbytes: "reads_bytes", wbytes: "writes_bytes" };
  return [...text.matchAll(/^(\d+:\d+) (.*)$/gm)].flatMap(([, device = "", counts = ""]) =>
    Object.entries(names).map(([key, name]) => ({
      name: `fs_${name}_total`,
      device,
      value: Number(new RegExp(`\\b${key}=(\\d+)`).exec(counts)?.[1]),
    })),
  );
}

function disksOfV1(text: string, suffix: string): CgroupCount[] {
  return Array.from(
    text.matchAll(/^(\d+:\d+) (Read|Write) (\d+)$/gm),
    ([, device = "", direction = "", value]) => ({
      name: `fs_${direction.toLowerCase()}s_${suffix}`,
      device,
      value: Number(value),
    }),
  );
}

/** Maps "8:0" to "/dev/sda". Returns the device number if sysfs has no name for it. */
export function deviceName(deviceNumber: string): Promise<string> {
  return readlink(`/sys/dev/block/${deviceNumber}`).then(
    (path) => `/dev/${basename(path)}`,
    () => deviceNumber,
  );
}
