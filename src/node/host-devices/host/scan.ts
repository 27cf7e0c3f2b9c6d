/** Lists the host's USB devices, and the devices at the given paths. It opens none of them. */
import { lstatSync } from "node:fs";
import type { Stats } from "node:fs";
import { lstat } from "node:fs/promises";
import { formatNumber } from "../plan/device.ts";
import type { Device, DeviceNumber } from "../plan/device.ts";
import { DevWalker } from "./patterns.ts";
import type { HostTree, Match } from "./patterns.ts";
import { Sysfs } from "./sysfs.ts";

export interface Scan extends Pick<DevWalker, "directories" | "refused"> {
  devices: Device[];
}

/** The slaves of pseudo-terminals can be opened only on their own devpts mount. */
const ptyMajor = 136;

export async function scanDevices(
  { patterns, paths }: { patterns: Iterable<string>; paths: Iterable<string> },
  tree: HostTree = { root: "/", lstat },
): Promise<Scan> {
  const [walker, sysfs] = [new DevWalker(tree), new Sysfs(tree.root)];
  const devices: Device[] = [];
  // The node is read before sysfs. If it is still the same node later, sysfs therefore described its device.
  const add = async (match: Match | undefined, pattern?: string): Promise<void> => {
    const number = match && numberOf(match.stats);
    if (!number) return;
    const { path, node, stats } = match;
    if (number.type === "c" && number.major === ptyMajor)
      return void walker.refused.set(path, "is a pseudo-terminal, which only the host can open");
    const sysPath = await sysfs.pathOf(number);
    const identity = await sysfs.identify(path, sysPath);
    const optional = { ...(pattern && { pattern }), ...(sysPath && { sysPath }) };
    if (identity) devices.push({ ...identity, ...optional, path, node, number, inode: stats.ino });
  };
  // Makes the caller watch for new USB devices on a host that has none.
  await walker.expand("/dev/bus/usb/*/*");
  for (const path of new Set([...(await sysfs.usbNodes()), ...paths])) await add(await walker.resolve(path));
  for (const pattern of new Set(patterns))
    for (const match of await walker.expand(pattern)) await add(match, pattern);
  return { devices, directories: walker.directories, refused: walker.refused };
}

/** Reports whether the node that the scan saw still exists. */
export function isStillConnected(device: Device): boolean {
  const stats = lstatSync(device.node, { throwIfNoEntry: false });
  return stats?.ino === device.inode && hasNumber(stats, device.number);
}

export function hasNumber(stats: Stats, number: DeviceNumber): boolean {
  const actual = numberOf(stats);
  return actual !== undefined && formatNumber(actual) === formatNumber(number);
}

function numberOf(stats: Stats): DeviceNumber | undefined {
  if (!stats.isBlockDevice() && !stats.isCharacterDevice()) return undefined;
  const { rdev } = stats;
  return {
    type: stats.isBlockDevice() ? "b" : "c",
    major: (rdev >>> 8) & 0xfff,
    minor: (rdev & 0xff) | ((rdev >>> 12) & 0xfff00),
  };
}
