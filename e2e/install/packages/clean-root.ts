/**
 * Provides "clean roots" for package tests. A clean root is a simulated host (a set of Linux namespaces, managed by
 * `Lab`) whose root file system is a freshly installed OS. It contains nothing from this checkout or the real host, can
 * reach only other clean roots, and has no init system.
 */
import { hash, randomUUID } from "node:crypto";
import { lstatSync, readFileSync, readlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { labWatchdogPath } from "#lib/host/paths.ts";
import { createLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { walk } from "../../../scripts/package/files.ts";
import { must } from "../../harness/harness.ts";
import type { Outcome } from "../../harness/harness.ts";
import { installedSystem, sudoPath } from "./systems.ts";
import type { System } from "./systems.ts";

/** Maps each path to a fingerprint of its mode, owner and content. */
export type Files = ReadonlyMap<string, string>;

/**
 * Pivots into an overlay of the OS, with changes on the lab host's disk. /var is a copy, because containerd cannot
 * mount overlays on an overlay.
 */
const changeRoot = `
cd /var/lib
mkdir -p changes work root
[ -d var ] || cp -a "$1/var" var
mount -t overlay -o "lowerdir=$1,upperdir=changes,workdir=work" overlay root
mount --bind var root/var
for directory in proc sys run; do mount --rbind /$directory root/$directory; done
# Trivet must treat this as a real host, so hide both the lab's watchdog and the real hardware.
rm ${labWatchdogPath}
mount -t tmpfs -o mode=755 tmpfs root/dev
(cd /dev && cp -a null zero full random urandom tty fd stdin stdout stderr /var/lib/root/dev)
mkdir -m 1777 root/dev/pts root/dev/shm
mount -t devpts -o ptmxmode=666 devpts root/dev/pts
ln -s pts/ptmx root/dev
cp /etc/hosts /etc/resolv.conf root/etc
cp "$(command -v busybox)" /run/umount
mkdir /run/machine
cd root
pivot_root . run/machine
/run/umount -l /run/machine
rm -d /run/umount /run/machine`;

const notOnDisk = new Set(["proc", "sys", "dev", "run", "media"]);

/** Boots clean roots on one network, and registers their removal with `owner`, which is usually a test context. */
export async function bootCleanRoots(
  owner: { after(end: () => Promise<void>): void },
  system: System,
  count = 1,
): Promise<[CleanRoot, ...CleanRoot[]]> {
  const directory = await installedSystem(system);
  const lab = await createLab({ dir: `/var/lib/trivet-roots-${randomUUID()}`, nodes: count });
  owner.after(() => lab.down());
  const roots = lab.hosts.map(({ name }) => new CleanRoot(lab, name, directory, sudoPath(system)));
  for (const root of roots) await root.boot();
  return roots as [CleanRoot, ...CleanRoot[]];
}

export class CleanRoot {
  readonly name: string;
  readonly #lab: Lab;
  readonly #system: string;
  readonly #searchPath: string;

  constructor(lab: Lab, name: string, system: string, searchPath: string) {
    this.name = name;
    this.#lab = lab;
    this.#system = system;
    this.#searchPath = searchPath;
  }

  get address(): string {
    return this.#lab.host(this.name).address;
  }

  async boot(): Promise<void> {
    await this.#lab.start(this.name);
    await this.#lab.mustRun(this.name, ["sh", "-ec", changeRoot, "sh", this.#system]);
  }

  /** Kills all processes, as a power cut would, and boots again. */
  async reboot(): Promise<void> {
    await this.#lab.kill(this.name);
    await this.boot();
  }

  /** Runs commands with `bash -e` in /media, with the environment that sudo would provide. */
  run(commands: string): Promise<Outcome> {
    const environment = ["HOME=/root", `PATH=${this.#searchPath}`, "DEBIAN_FRONTEND=noninteractive"];
    const argv = ["/usr/bin/env", "-i", "-C", "/media", ...environment, "bash", "--norc", "-ec", commands];
    return this.#lab.run(this.name, argv, { timeoutMs: 600_000 });
  }

  /** Like `run`, but throws on failure and returns the trimmed output. */
  async must(commands: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(commands);
    if (code !== 0) throw new Error(`${commands}\nexited with ${code} on ${this.name}\n${stdout}${stderr}`);
    return stdout.trim();
  }

  /** Copies a file or directory to /media, which `files` ignores, and returns its path there. */
  async copy(path: string): Promise<string> {
    await must("cp", ["-RH", path, this.pathOf("/media")]);
    return join("/media", basename(path));
  }

  /** Translates a path in the clean root to one that this process can open. */
  pathOf(path: string): string {
    return join(`/proc/${this.#lab.host(this.name).init?.pid}/root`, path);
  }

  files(): Files {
    const entries = walk(this.pathOf("/"), (path) => !notOnDisk.has(path));
    return new Map(entries.map(({ path }) => [`/${path}`, this.#describe(path)]));
  }

  /** Returns lines such as "added /etc/trivet". */
  changesSince(before: Files): string[] {
    const now = this.files();
    return [...new Set([...before.keys(), ...now.keys()])]
      .filter((path) => before.get(path) !== now.get(path))
      .map((path) => `${before.has(path) ? (now.has(path) ? "changed" : "removed") : "added"} ${path}`);
  }

  #describe(name: string): string {
    const path = this.pathOf(name);
    const stats = lstatSync(path);
    const content = stats.isFile() ? hash("sha1", readFileSync(path)) : "";
    return [stats.mode, stats.uid, stats.gid, stats.isSymbolicLink() ? readlinkSync(path) : content].join();
  }
}
