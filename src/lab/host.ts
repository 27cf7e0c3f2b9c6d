/**
 * Boots a lab host and runs commands on it. A host is a set of network, mount, PID, UTS, IPC and cgroup namespaces on
 * the real machine, with an init process that only reaps children. When init dies, the kernel kills every process on
 * the host, as in a power cut. The host's disk is a directory, which survives. `/run` is a tmpfs.
 */
import { existsSync, globSync } from "node:fs";
import { cp, mkdir, open, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { waitUntil } from "#lib/async/wait.ts";

import {
  createCgroups,
  cgroupHierarchies,
  hostCgroups,
  joinableCgroups,
  killCgroups,
  moveToLeafCgroups,
} from "./cgroups.ts";
import { restoreDiscardsOfFreeDevices } from "#lib/host/loop-discards.ts";
import { readIfExists } from "#lib/host/files.ts";
import { findCniPlugins } from "#lib/host/paths.ts";
import { execute, startProcess } from "#lib/host/subprocess.ts";
import { ownAccount } from "#ops/admin-client/home-files.ts";
import { settingKeys, envVariableOf } from "#ops/config/settings.ts";
import { mountDisk } from "./disk.ts";
import { gatewayOf } from "./layout.ts";
import { labCommand } from "./names.ts";
import { childrenOf, identifyProcess, isAlive, signal, waitForExit } from "./processes.ts";
import type { ProcessId } from "./processes.ts";
import { isPaused, pausedMessage } from "./state.ts";
import type { HostState, LabState, ServiceState } from "./state.ts";
import { createWatchdogPipeScript, startWatchdog } from "./watchdog.ts";

/**
 * The directories of which each host has a private copy, in addition to `/run`. /var/lib is mounted last, because it
 * may contain the lab's directory, which the mount then hides.
 */
const privateDirectories = ["/etc/cni", "/etc/containerd", "/etc/trivet", "/opt/cni", "/var/log", "/var/lib"];

export function diskOf(lab: LabState, host: HostState): string {
  return join(lab.dir, "hosts", host.name);
}

/** Translates a path on the host's disk to the path on the machine. */
export function pathOnMachine(lab: LabState, host: HostState, path: string): string {
  return join(diskOf(lab, host), path);
}

/** Creates the mount points that are missing on the machine. They are removed with the lab. */
export async function createMountPoints(lab: LabState): Promise<void> {
  for (const path of privateDirectories) {
    if (existsSync(path)) continue;
    lab.madePaths.push(path);
    await mkdir(path, { recursive: true });
  }
}

/** Boots the host, without a network. */
export async function boot(lab: LabState, host: HostState): Promise<ProcessId> {
  const disk = diskOf(lab, host);
  for (const path of privateDirectories) await mkdir(join(disk, path), { recursive: true });
  // The host's own /opt/cni hides the plugins of the package kubernetes-cni.
  const plugins = findCniPlugins();
  if (plugins?.startsWith("/opt/cni/"))
    await cp(plugins, join(disk, plugins), { recursive: true, force: false });
  const registries = "/etc/containerd/certs.d";
  if (existsSync(registries))
    await cp(registries, join(disk, registries), { recursive: true, force: false, dereference: true });
  await mountDisk(lab, host, join(disk, "var/lib"));
  await writeHostsFile(lab, host);
  await writeFile(join(disk, "etc/resolv.conf"), resolverConfig(lab));
  await createCgroups(lab.id, host.name);

  // Use a file, because an inline script would clutter every process listing.
  const script = join(disk, "boot.sh");
  await writeFile(script, bootScript(host, disk));
  const joinAndUnshare = [
    ...hostCgroups(lab.id, host.name).map((path) => `echo $$ > '${path}/cgroup.procs'`),
    'exec unshare --net --mount --uts --ipc --pid --cgroup --fork sh -e "$1"',
  ].join("\n");
  const child = await startProcess("sh", ["-ec", joinAndUnshare, "sh", script], {
    detached: true,
    stdio: ["ignore", "pipe", "pipe"],
  });
  let errorOutput = "";
  child.stderr.on("data", (chunk: Buffer) => (errorOutput += chunk.toString()));
  const pid = await new Promise<number>((resolve, reject) => {
    createInterface({ input: child.stdout }).once("line", (line) => resolve(Number(line)));
    child.once("exit", () => reject(new Error(`failed to boot host ${host.name}: ${errorOutput.trim()}`)));
  });
  child.removeAllListeners("exit");
  child.stdout.destroy();
  child.stderr.destroy();
  child.unref();
  await moveToLeafCgroups(lab.id, host.name);
  const init = identifyProcess(pid);
  if (init === undefined)
    throw new Error(`host ${host.name} exited immediately after boot: ${errorOutput.trim()}`);
  await startWatchdog(lab.dir, host.name, init);
  return init;
}

/** Without internet access, the host has no name server, because queries to the machine's would only time out. */
function resolverConfig(lab: LabState): string {
  const gateway = gatewayOf(lab);
  if (gateway === undefined) return "";
  const searchLines = readIfExists("/etc/resolv.conf")?.match(/^search\s.*$/gm) ?? [];
  return [`nameserver ${gateway.nameServer}`, ...searchLines, ""].join("\n");
}

/**
 * Returns the script that runs as the host's PID 1. It reads its PID on the machine before it remounts /proc. The final
 * loop reaps orphaned processes.
 */
function bootScript(host: HostState, disk: string): string {
  const lines = [
    "read -r pid rest < /proc/self/stat",
    `hostname '${host.name}'`,
    "mount -t proc proc /proc",
    dropCoveredMounts(disk),
    "mount -t sysfs sysfs /sys",
    "mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup",
  ];
  // Mount the outermost hierarchy first. On a pure cgroup v2 system, that is /sys/fs/cgroup itself.
  for (const { mountPoint, controllers } of cgroupHierarchies()) {
    lines.push(`mkdir -p '${mountPoint}'`);
    lines.push(
      controllers === undefined
        ? `mount -t cgroup2 cgroup2 '${mountPoint}'`
        : `mount -t cgroup -o '${controllers}' cgroup '${mountPoint}'`,
    );
  }
  lines.push(
    `mount --bind '${disk}/etc/hosts' /etc/hosts`,
    "resolver=$(readlink -m /etc/resolv.conf)",
    "mount -t tmpfs -o mode=755 tmpfs /run",
    createWatchdogPipeScript,
    "mkdir -p /run/lock",
    // With systemd-resolved or NetworkManager, /etc/resolv.conf is a symlink into /run.
    'case $resolver in /run/*) install -D /dev/null "$resolver" ;; esac',
    `test ! -f /etc/resolv.conf || mount --bind '${disk}/etc/resolv.conf' /etc/resolv.conf`,
    ...privateDirectories.map((path) => `mkdir -p '${path}'; mount --bind '${disk}${path}' '${path}'`),
    "echo $pid",
    "exec > /dev/null 2>&1",
    "while :; do sleep 2147483 & wait $!; done",
  );
  return lines.join("\n");
}

/**
 * Returns a script that unmounts inherited mounts under the host's private directories, such as pod volumes, Docker
 * containers and other hosts' disks. They would otherwise stay hidden in the host's mount table and be kept busy.
 * Mounts on the path to the host's own disk are kept.
 */
function dropCoveredMounts(disk: string): string {
  const covered = [...privateDirectories, "/run", "/sys"].map((path) => `${path}/*`).join("|");
  return `cut -d ' ' -f 2 /proc/self/mounts | sort | while read -r point; do
  point=$(printf %b "$point")
  case '${disk}/var/lib/' in "$point"/*) continue ;; esac
  # It may already have been unmounted with its parent.
  case $point in ${covered}) umount --lazy --no-mtab "$point" 2>/dev/null || : ;; esac
done`;
}

/** Writes the host's /etc/hosts in place, because a running host has the file bind-mounted. */
export async function writeHostsFile(lab: LabState, host: HostState): Promise<void> {
  const lines = ["127.0.0.1 localhost", "::1 localhost ip6-localhost ip6-loopback"];
  for (const { address, name } of lab.hosts) lines.push(`${address} ${name}`);
  await mkdir(pathOnMachine(lab, host, "/etc"), { recursive: true });
  await writeFile(pathOnMachine(lab, host, "/etc/hosts"), `${lines.join("\n")}\n`);
}

/** Kills all of the host's processes. Resolves when they have exited and the host's cgroups are removed. */
export async function powerOff(lab: LabState, host: HostState): Promise<void> {
  if (host.init !== undefined) signal(host.init, "SIGKILL");
  // The cgroups also contain the processes that hold the namespaces open from outside, and those of an interrupted boot.
  await killCgroups(lab.id, host.name);
  if (host.init !== undefined && !(await waitForExit(host.init, 20_000)))
    throw new Error(`failed to kill the init process of host ${host.name}`);
  await detachImages(diskOf(lab, host));
  await restoreDiscardsOfFreeDevices();
  delete host.init;
  for (const service of Object.values(host.services)) delete service.process;
}

/**
 * Detaches the loop devices of block volumes, which are not namespaced and would outlive the host. Other loop devices
 * are released with their mounts.
 */
async function detachImages(disk: string): Promise<void> {
  // The pattern includes the hosts of a nested lab.
  for (const image of globSync("{,var/lib/*/hosts/*/}var/lib/*/storage/*/image", { cwd: disk })) {
    const listArgs = ["--noheadings", "--output", "NAME,AUTOCLEAR", "--associated", join(disk, image)];
    const [, device] = /^(\S+) +0$/m.exec((await execute("losetup", listArgs)).stdout) ?? [];
    if (device !== undefined) await execute("losetup", ["--detach", device]);
  }
}

/** Returns a command line that joins the host's cgroups, enters its namespaces, and runs `argv`. */
function nsenterCommand(lab: LabState, host: HostState, argv: readonly string[]): string[] {
  if (isPaused(lab)) throw new Error(pausedMessage(lab));
  if (!isAlive(host.init))
    throw new Error(`host ${host.name} is off; start it with \`${labCommand(lab.dir, "start", host.name)}\``);
  const join = joinableCgroups(lab.id, host.name).map((path) => `echo $$ > '${path}/cgroup.procs'`);
  const enter = `exec nsenter -t ${host.init.pid} -n -m -u -i -p -C -- "$@"`;
  return ["sh", "-ec", [...join, enter].join("\n"), "sh", ...argv];
}

/**
 * Returns the caller's environment without the variables that apply only to the machine: the sudo user, Trivet
 * settings, and proxies, which a host cannot reach.
 */
function hostEnvironment(): NodeJS.ProcessEnv {
  const machineOnly = /^(SUDO_.*|DOAS_USER|TRIVET_CONFIG|TRIVET_LAB|(https?|all)_proxy)$/i;
  const settings = settingKeys.map(envVariableOf);
  const kept = Object.entries(process.env).filter(
    ([name]) => !machineOnly.test(name) && !settings.includes(name),
  );
  const { home } = ownAccount();
  const isHomeShared = !privateDirectories.some((path) => `${home}/`.startsWith(`${path}/`));
  return {
    ...Object.fromEntries(kept),
    // Install commands elsewhere, because /usr/local is shared with the machine.
    TRIVET_COMMANDS_PREFIX: "/var/lib/trivet-lab-local",
    TRIVET_LAB_SHARED_ETC: "1",
    ...(isHomeShared && { TRIVET_LAB_SHARED_HOME: home }),
  };
}

export interface CommandResult {
  /** -1 if the command could not be started or was killed. */
  code: number;
  stdout: string;
  stderr: string;
}

export interface RunOptions {
  input?: string | AsyncIterable<Uint8Array>;
  timeoutMs?: number;
  env?: Record<string, string>;
}

/** Runs a command on the host and waits for it to exit. */
export async function runOn(
  lab: LabState,
  host: HostState,
  argv: readonly string[],
  options: RunOptions = {},
): Promise<CommandResult> {
  const [command, ...args] = nsenterCommand(lab, host, argv) as [string, ...string[]];
  const timeoutMs = options.timeoutMs ?? 60_000;
  const result = await execute(command, args, { ...options, timeoutMs, baseEnv: hostEnvironment() });
  const { exitCode: code = -1, stdout, stderr, failure } = result;
  return { code, stdout, stderr: stderr || (failure?.error.message ?? "") };
}

/** Runs a program on the host with the caller's terminal; resolves with its exit code. */
export async function attachOn(lab: LabState, host: HostState, argv: readonly string[]): Promise<number> {
  const [command, ...args] = nsenterCommand(lab, host, argv) as [string, ...string[]];
  const child = await startProcess(command, args, { stdio: "inherit", env: hostEnvironment() });
  return new Promise((resolve) => child.once("exit", (code) => resolve(code ?? 1)));
}

/** Starts a detached process that outlives the `lab` command. Its output goes to the service's log file. */
export async function spawnOn(lab: LabState, host: HostState, service: ServiceState): Promise<ProcessId> {
  const [command, ...args] = nsenterCommand(lab, host, service.argv) as [string, ...string[]];
  await mkdir(dirname(service.logFile), { recursive: true });
  const log = await open(service.logFile, "a");
  try {
    const child = await startProcess(command, args, {
      detached: true,
      stdio: ["ignore", log.fd, log.fd],
      env: {
        ...hostEnvironment(),
        TRIVET_LAB_MACHINE_ADDRESS: lab.machineAddress,
        ...service.env,
        ...clockEnvironment(lab, service.env),
      },
    });
    // nsenter stays outside the PID namespace, so the service is its child process.
    let found: ProcessId | undefined;
    await waitUntil(
      () => {
        found = childrenOf(child.pid!)[0];
        return found !== undefined || child.exitCode !== null;
      },
      { timeoutMs: 10_000 },
    );
    child.unref();
    if (found === undefined)
      throw new Error(`failed to start ${service.argv[0]} on ${host.name}: see ${service.logFile}`);
    return found;
  } finally {
    await log.close();
  }
}

/** The file on the host that holds its wall clock offset from the machine, in milliseconds. */
export const clockFile = "/var/lib/trivet-lab-clock";

function clockEnvironment(lab: LabState, env: Record<string, string>): Record<string, string> {
  if (lab.movableClocks !== true) return {};
  const preload = `--require=${join(import.meta.dirname, "movable-clock.ts")}`;
  const options = [env["NODE_OPTIONS"] ?? process.env["NODE_OPTIONS"], preload];
  return { TRIVET_LAB_CLOCK: clockFile, NODE_OPTIONS: options.filter(Boolean).join(" ") };
}
