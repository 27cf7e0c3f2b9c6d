/** What the soak benchmark watches on each node. */
import { readdirSync, readFileSync } from "node:fs";
import type { Lab } from "#lab/lab.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import { memoryOf } from "../datastore/process-memory.ts";
import type { Limits } from "./verdict.ts";

interface Gauge extends Limits {
  label: string;
  read(node: { lab: Lab; name: string; pid: number }): number | Promise<number>;
}

const counted = (label: string, script: string): Gauge => ({
  label,
  read: async ({ lab, name }) => Number.parseFloat(await lab.mustRun(name, ["sh", "-c", script])),
});
/** A file that is deleted meanwhile makes du fail. */
const disk = (label: string, paths: string): Gauge =>
  counted(`disk: ${label}, MB`, `cd ${defaultDataDir}; du --total -xm ${paths} 2>/dev/null | tail -n 1`);

const logs = ["trivet.log", "containerd/containerd.log"].flatMap((path) => [path, `${path}.1`]);
const measuredApart = ["replica", "undo", "audit", "storage", ...logs];

export const gauges: readonly Gauge[] = [
  { label: "anonymous memory, MB", maxLastHourGrowth: 0.01, read: ({ pid }) => memoryOf(pid).privateMb },
  // Resident memory includes mapped code, which the kernel drops and reads again, so it cannot identify a leak.
  counted(
    "containerd's anonymous memory, MB",
    "awk '/^RssAnon/ { print $2 / 1024 }' /proc/$(pidof -s containerd)/status",
  ),
  { label: "descriptors", read: ({ pid }) => readdirSync(`/proc/${pid}/fd`).length },
  {
    label: "mounts",
    read: ({ pid }) => readFileSync(`/proc/${pid}/mountinfo`, "utf8").split("\n").length - 1,
  },
  counted("nftables lines", "nft list ruleset | wc -l"),
  counted("network interfaces", "ip -o link | wc -l"),
  counted("cgroups", "find /sys/fs/cgroup -type d | wc -l"),
  disk("datastore", "replica"),
  disk("undo journal", "undo"),
  disk("audit log", "audit"),
  disk("volumes and trash", "storage"),
  {
    ...counted(
      "disk: largest log, KB",
      `cd ${defaultDataDir}; du -k ${logs.join(" ")} 2>/dev/null | sort -rn`,
    ),
    // A log is rotated within a minute of reaching 2048 KB.
    maxPerNode: 2200,
  },
  disk(
    "the rest",
    `${measuredApart.map((path) => `--exclude=./${path}`).join(" ")} . /var/log /var/lib/kubelet`,
  ),
];

/** Returns the sum over all nodes for each gauge. */
export async function sample(lab: Lab): Promise<number[]> {
  const sums = gauges.map(() => 0);
  for (const { name, pid } of lab.status())
    for (const [index, gauge] of gauges.entries()) sums[index]! += await gauge.read({ lab, name, pid: pid! });
  return sums;
}
