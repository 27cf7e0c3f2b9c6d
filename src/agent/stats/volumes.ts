/** How many volumes the node's pods have, and how full those of claims are, under the kubelet's names. */
import { gauge } from "#base/exposition.ts";
import type { Family } from "#base/exposition.ts";
import type { KnownVolume } from "../volumes/volume-manager.ts";
import { diskUsage } from "./usage.ts";
import type { DiskUsage } from "./usage.ts";

const measures: Readonly<Record<string, keyof DiskUsage>> = {
  available_bytes: "availableBytes",
  capacity_bytes: "capacityBytes",
  used_bytes: "usedBytes",
  inodes: "inodes",
  inodes_free: "inodesFree",
  inodes_used: "inodesUsed",
};

export async function volumeFamilies(volumes: readonly KnownVolume[]): Promise<Family[]> {
  const counts = [...Map.groupBy(volumes, ({ plugin }) => plugin)].flatMap(([plugin, all]) =>
    Object.entries({
      desired_state_of_world: all.length,
      actual_state_of_world: all.filter(({ path }) => path !== undefined).length,
    }).map(([state, value]) => ({ labels: { plugin_name: plugin, state }, value })),
  );
  const claims = await claimUsage(volumes);
  return [
    gauge("volume_manager_total_volumes", "Volumes that are wanted, and that are there.", counts),
    ...Object.entries(measures).map(([name, field]) =>
      gauge(
        `kubelet_volume_stats_${name}`,
        "Of the file system that a claim's volume lies on.",
        claims.map(({ labels, disk }) => ({ labels, value: disk[field] })),
      ),
    ),
  ];
}

/** Each claim once, however many pods have it. One whose directory has gone is left out. */
async function claimUsage(volumes: readonly KnownVolume[]) {
  const claims = new Map<string, { labels: Record<string, string>; disk: DiskUsage }>();
  for (const { namespace, claim, path } of volumes) {
    if (claim === undefined || path === undefined) continue;
    const disk = await diskUsage(path).catch(() => undefined);
    if (disk !== undefined)
      claims.set(`${namespace}/${claim}`, { labels: { namespace, persistentvolumeclaim: claim }, disk });
  }
  return [...claims.values()];
}
