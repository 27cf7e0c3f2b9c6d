/** Inspects directories on the nodes of either cluster. */
import { executeOn, HostError, runOn } from "#migration/hosts/host.ts";
import type { Directory } from "./rsync.ts";

export interface Usage {
  allocatedBytes: number;
  /** The sum of the files' lengths. */
  apparentBytes: number;
  inodes: number;
}

export interface FreeSpace {
  bytes: number;
  inodes: number;
}

/** Returns undefined if there is no such directory. */
export function measureBytes(directory: Directory): Promise<number | undefined> {
  return du(directory, "--block-size=1");
}

export async function measureUsage(directory: Directory): Promise<Usage> {
  return {
    allocatedBytes: (await measureBytes(directory)) ?? 0,
    apparentBytes: (await du(directory, "--bytes")) ?? 0,
    inodes: (await du(directory, "--inodes")) ?? 0,
  };
}

async function du({ host, path }: Directory, flag: string): Promise<number | undefined> {
  // du prints the total even if it fails because a file has vanished.
  const script = 'if [ -d "$0" ]; then du -s "$1" "$0/"; else echo missing; fi';
  const { stdout } = await executeOn(host, ["sh", "-c", script, path, flag]);
  if (stdout === "missing\n") return undefined;
  const total = Number.parseInt(stdout);
  if (Number.isNaN(total)) throw new HostError(`failed to measure ${path} on node ${host.name}`);
  return total;
}

/** Ignores files of up to 1 MiB. `%S` is the allocated fraction of a file's length. */
export async function hasSparseFiles({ host, path }: Directory): Promise<boolean> {
  const script = String.raw`find "$0/" -type f -size +1M -printf '%S\n' | grep -q -e ^0 -e e-`;
  return (await executeOn(host, ["sh", "-c", script, path])).exitCode === 0;
}

/** Returns the free space of the file system on which the directory is or would be. */
export async function freeSpaceAt({ host, path }: Directory): Promise<FreeSpace> {
  const script =
    'path=$0; until [ -e "$path" ]; do path=$(dirname "$path"); done; stat -f -c "%a %S %c %d" "$path"';
  const output = await runOn(host, ["sh", "-c", script, path]);
  const [blocks = 0, blockBytes = 0, totalInodes, inodes = 0] = output.split(" ").map(Number);
  // Btrfs has no fixed number of inodes.
  return { bytes: blocks * blockBytes, inodes: totalInodes === 0 ? Infinity : inodes };
}

/** Reports whether `to` is missing or empty, and is not `from` itself on a network file system. */
export async function isVacant(to: Directory, from: Directory): Promise<boolean> {
  const script =
    '[ ! -e "$0" ] || { stat -L -c "%i %z" "$0" && ls -A "$0/" | grep -vxF lost+found | head -n 1; }';
  const describe = async ({ host, path }: Directory): Promise<string[]> =>
    (await runOn(host, ["env", "TZ=UTC", "sh", "-c", script, path])).split("\n").slice(0, -1);
  const [identity, ...entries] = await describe(to);
  return identity === undefined || (entries.length === 0 && identity !== (await describe(from))[0]);
}

/**
 * Returns a text that changes if the directory is replaced or hidden by a mount, and is empty if it is missing. It has the
 * birth time, mount point and file system type, because device and inode numbers can change with a reboot.
 */
export function identifyDirectory({ host, path }: Directory): Promise<string> {
  const script = '[ ! -d "$0" ] || { stat -c "%w %m" "$0/." && stat -f -c %t "$0/."; }';
  return runOn(host, ["env", "TZ=UTC", "sh", "-c", script, path]);
}

/** Does nothing unless the directory still has that identity. Keeps the directory itself, which may be a mount point. */
export async function emptyDirectory({ host, path }: Directory, identity: string | undefined): Promise<void> {
  if ((await identifyDirectory({ host, path })) !== identity) return;
  await runOn(host, ["sh", "-c", '[ ! -d "$0" ] || flock "$0" find "$0/" -xdev -mindepth 1 -delete', path]);
}
