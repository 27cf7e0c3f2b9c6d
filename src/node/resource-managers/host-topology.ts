/** Reads the host's CPU and NUMA topology from sysfs. */
import { totalmem } from "node:os";
import { join } from "node:path";
import { readIfExists } from "#lib/host/files.ts";
import { parseCpuList } from "#node/config/cpu-list.ts";
import { readHugePages } from "./huge-pages.ts";
import { sum } from "./plan/topology.ts";
import type { Topology } from "./plan/topology.ts";

/** A kernel without NUMA is reported as a single NUMA node. */
export function readTopology(sys = "/sys"): Topology {
  const system = join(sys, "devices/system");
  const text = (path: string) => readIfExists(join(system, path)) ?? "";
  const list = (path: string) => parseCpuList(text(path)) ?? [];
  const online = list("node/online");
  const nodes = (online.length > 0 ? online : [0]).map((id) => {
    const kibibytes = /MemTotal:\s+(\d+)/.exec(text(`node/node${id}/meminfo`))?.[1];
    const pages = readHugePages(online.length > 0 ? join(system, `node/node${id}`) : join(sys, "kernel/mm"));
    const totalBytes = kibibytes === undefined ? totalmem() : Number(kibibytes) * 1024;
    return {
      id,
      memory: { memory: totalBytes - sum(Object.values(pages)), ...pages },
      distances: (text(`node/node${id}/distance`).match(/\d+/g) ?? []).map(Number),
      cpus: list(`node/node${id}/cpulist`),
    };
  });
  // A container may be restricted to some of the CPUs. The paths are those of cgroup v2 and v1.
  const cpuset = ["cpuset.cpus.effective", "cpuset/cpuset.effective_cpus"].flatMap(
    (file) => parseCpuList(readIfExists(join(sys, "fs/cgroup", file)) ?? "") ?? [],
  );
  const usable = list("cpu/online").filter((id) => cpuset.length === 0 || cpuset.includes(id));
  // Identify each group by its first CPU, because the kernel's core IDs repeat in each socket.
  const cpus = usable.map((id) => {
    const socket = list(`cpu/cpu${id}/topology/core_siblings_list`)[0] ?? 0;
    return {
      id,
      core: list(`cpu/cpu${id}/topology/thread_siblings_list`)[0] ?? id,
      cache: list(`cpu/cpu${id}/cache/index3/shared_cpu_list`)[0] ?? socket,
      socket,
      node: nodes.find((each) => each.cpus.includes(id))?.id ?? 0,
    };
  });
  return { cpus, nodes };
}
