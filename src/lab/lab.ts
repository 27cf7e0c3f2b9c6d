/**
 * The lab runs several nodes on one machine and injects faults into them. In this module, "machine" is the real
 * computer, and a "host" is a set of namespaces that simulates one node's computer and is attached to a virtual switch.
 * A host runs services, which the lab starts again after a power cut. All state is stored in the lab's directory, so
 * any command works after a crash. Commands can run at the same time; see `locks.ts`.
 */
import { writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";

import { processesOf, processesOutsideContainers } from "./cgroups.ts";
import { dropUnflushedData, fillDisk, freeDisk } from "./disk.ts";
import {
  attachOn,
  boot,
  clockFile,
  diskOf,
  createMountPoints,
  pathOnMachine,
  powerOff,
  runOn,
  spawnOn,
  writeHostsFile,
} from "./host.ts";
import type { CommandResult, RunOptions } from "./host.ts";
import { connectInternet } from "./internet.ts";
import { allocateSubnet } from "./inventory.ts";
import { delayOf, initialLabState, nextHost, requireDistinctPorts } from "./layout.ts";
import type { DelayOptions, LabOptions } from "./layout.ts";
import { requireUnusedNames } from "./lab-directory.ts";
import { lockHost, lockLab, lockMachine, removedLabError } from "./locks.ts";
import { defaultLabDir, labCommand, namedLabsDir } from "./names.ts";
import { findNodeProcess } from "./node-process.ts";
import { childrenOf, identifyProcess, isAlive, programName, signal, waitForExit } from "./processes.ts";
import { closePorts, openPorts, replacePorts } from "./published-ports.ts";
import { loadState, reloadHost, saveHost, saveState, updateState } from "./state.ts";
import type { FaultState, HostState, LabState, PublishedPort, ServiceState } from "./state.ts";
import { applyFaults, createSwitch, machinePort, plugIn, setPortBlocked, unplug } from "./switch.ts";
import { powerOffLab, remountAfterPowerCut, removeLab } from "./teardown.ts";

export interface PartitionOptions {
  /** Drops only the frames that the node sends. It still receives. */
  oneWay?: boolean;
  /** The nodes to cut it off from. Defaults to all others. */
  from?: readonly string[];
  /** Also cuts the node off from the machine. */
  machine?: boolean;
}

export interface KillOptions {
  /**
   * Simulates a power cut: peers see timeouts instead of closed connections, and a disk image (`diskSizeMiB`) loses its
   * unflushed data.
   */
  power?: boolean;
  /** Leaves the containers, their shims and the ingress proxy running, and kills everything else. */
  keepPods?: boolean;
}

export interface PauseOptions {
  /** Also blocks all network traffic, so that not even the kernel responds, as with a paused virtual machine. */
  machine?: boolean;
}

export interface SpawnOptions {
  env?: Record<string, string>;
  once?: boolean;
}

export type HostStatus = {
  name: string;
  address: string;
  role: HostState["role"];
  /** "stopped" means that the host is on but the node process is not running. */
  state: "running" | "stopped" | "paused" | "off";
  pid: number | undefined;
  processes: number;
  cutOffFrom: string[];
};

/** The service whose PID and state are reported for the node. */
export const nodeService = "trivet";
const stopTimeoutMs = 60_000;

/** Creates the switch, and boots and connects the hosts. No services are started. */
export async function createLab(options: LabOptions): Promise<Lab> {
  const dir = options.dir ?? defaultLabDir;
  // Validate the options before the lock creates the directory.
  initialLabState(dir, options);
  await using creating = new AsyncDisposableStack();
  creating.use(await lockLab(dir, "exclusive"));
  if ((await loadState(dir)) !== undefined)
    throw new Error(
      `a lab already exists in ${dir}; start it with \`${labCommand(dir, "start")}\`, remove it with \`${labCommand(dir, "down")}\`, or choose another --name`,
    );
  requireUnusedNames(dir);
  creating.use(await lockMachine());
  const subnet = options.subnet ?? (dirname(dir) === namedLabsDir ? await allocateSubnet() : undefined);
  const state = initialLabState(dir, { ...options, ...(subnet && { subnet }) });
  await saveState(state);
  const lab = new Lab(state);
  try {
    await updateState(state, createMountPoints).finally(() => creating.disposeAsync());
    for (const { name } of state.hosts) await lab.powerOn(name);
    await lab.connect();
  } catch (error) {
    await lab.down();
    throw error;
  }
  return lab;
}

/** Opens an existing lab, whatever its state. */
export async function openLab(dir = defaultLabDir): Promise<Lab> {
  const state = await loadState(dir);
  if (state === undefined)
    throw new Error(`there is no lab in ${dir}; create one with \`${labCommand(dir, "up")}\``);
  return new Lab(state);
}

export class Lab {
  readonly #state: LabState;

  constructor(state: LabState) {
    this.#state = state;
  }

  get dir(): string {
    return this.#state.dir;
  }

  /** Identifies the lab's resources on the machine. Its switch and its cgroups are named `trivet-ID`. */
  get id(): string {
    return this.#state.id;
  }

  get machineAddress(): string {
    return this.#state.machineAddress;
  }

  get hosts(): readonly Readonly<HostState>[] {
    return this.#state.hosts;
  }

  host(name: string): Readonly<HostState> {
    return this.#host(name);
  }

  /** Translates a path on the host's disk (under /var/lib, /var/log or /etc/cni) to the path on the machine. */
  pathOf(name: string, path: string): string {
    return pathOnMachine(this.#state, this.#host(name), path);
  }

  run(name: string, argv: readonly string[], options?: RunOptions): Promise<CommandResult> {
    return runOn(this.#state, this.#host(name), argv, options);
  }

  /** Runs a command and returns its stdout. Rejects with the command's error output if it fails. */
  async mustRun(name: string, argv: readonly string[], options?: RunOptions): Promise<string> {
    const { code, stdout, stderr } = await this.run(name, argv, options);
    if (code !== 0)
      throw new Error(
        `${argv.join(" ")} on ${name}: ${stderr.trim() || stdout.trim() || `exit code ${code}`}`,
      );
    return stdout;
  }

  /** Runs a command attached to the caller's terminal, and returns its exit code. */
  exec(name: string, argv: readonly string[]): Promise<number> {
    return attachOn(this.#state, this.#host(name), argv);
  }

  /** Starts a service on the host and returns its PID on the machine. `start` restarts it, unless `once` is set. */
  async spawn(
    name: string,
    service: string,
    argv: readonly string[],
    options: SpawnOptions = {},
  ): Promise<number> {
    const { env = {}, once = false } = options;
    const logFile = join(this.dir, "logs", `${name}-${service}.log`);
    const entry: ServiceState = { argv: [...argv], env, once, logFile };
    return this.#withHost(name, async (host) => {
      host.services[service] = entry;
      entry.process = await spawnOn(this.#state, host, entry);
      await saveHost(this.#state, host);
      return entry.process.pid;
    });
  }

  /** Creates, boots and connects another host. No services are started. */
  async addHost(role: HostState["role"]): Promise<Readonly<HostState>> {
    // The ports of the user-space switch are fixed when its relay starts.
    if (this.#state.userSwitch === true)
      throw new Error("cannot add a node to a lab created with --delay: create all nodes with `lab up`");
    const name = await this.#changeShared(async (latest) => {
      const host = nextHost(latest, role);
      latest.hosts.push(host);
      for (const each of latest.hosts) await writeHostsFile(latest, each);
      return host.name;
    });
    await this.powerOn(name);
    return this.#host(name);
  }

  /** Boots the host if it is off, and starts the services that are not running. */
  start(name: string): Promise<void> {
    return this.#withHost(name, async (host) => {
      if (!isAlive(host.init) || host.needsRemount) await this.#powerOn(host);
      for (const service of Object.values(host.services)) {
        if (!service.once && !isAlive(service.process))
          service.process = await spawnOn(this.#state, host, service);
      }
      await saveHost(this.#state, host);
    });
  }

  /** Stops the host's services gracefully, in reverse start order. Containers keep running. */
  async stop(name: string): Promise<void> {
    // Wait without the lock, so that another command can kill or resume a host that hangs.
    const services = await this.#withHost(name, async (host) => structuredClone(host.services));
    for (const [service, { process, logFile }] of Object.entries(services).toReversed()) {
      if (!isAlive(process)) continue;
      signal(process, "SIGTERM");
      if (!(await waitForExit(process, stopTimeoutMs)))
        throw new Error(
          `${service} on ${name} did not stop within ${stopTimeoutMs / 1000} s, see ${logFile}`,
        );
    }
  }

  /** Sends SIGKILL to every process on the host, including containers, and leaves the host off. See `KillOptions`. */
  kill(name: string, options: KillOptions = {}): Promise<void> {
    return this.#withHost(name, async (host) => {
      if (options.keepPods) return this.#killExceptContainers(host);
      if (!options.power) this.#signalAll(host, "SIGKILL");
      // Unplug first, because unplugging takes seconds while the kernel is tearing down the namespace.
      await unplug(this.#state, host);
      try {
        if (options.power) await this.#dropUnflushedData(host);
      } finally {
        await powerOff(this.#state, host);
        host.paused = false;
        await saveHost(this.#state, host);
      }
      await remountAfterPowerCut(this.#state, host);
    });
  }

  /** Sends SIGSTOP to every process on the host. Connections stay open but unresponsive. */
  pause(name: string, options: PauseOptions = {}): Promise<void> {
    return this.#withHost(name, (host) => this.#pause(host, options));
  }

  resume(name: string): Promise<void> {
    return this.#withHost(name, async (host) => {
      if (isAlive(host.init)) await setPortBlocked(this.#state, host, false);
      this.#signalAll(host, "SIGCONT");
      host.paused = false;
      await saveHost(this.#state, host);
    });
  }

  async partition(name: string, options: PartitionOptions = {}): Promise<void> {
    this.#host(name);
    const others = options.from ?? this.hosts.map((host) => host.name).filter((other) => other !== name);
    for (const other of others) this.#host(other);
    const peers = options.machine ? [...others, machinePort] : others;
    await this.#changeFaults(({ cuts }) => {
      const cut = (from: string, to: string) => {
        if (!cuts.some(([a, b]) => a === from && b === to)) cuts.push([from, to]);
      };
      for (const other of peers) {
        cut(name, other);
        if (!options.oneWay) cut(other, name);
      }
    });
  }

  /** Drops this percentage of the frames that the host sends. */
  async setPacketLoss(name: string, percent: number): Promise<void> {
    this.#host(name);
    if (!(percent >= 0 && percent <= 100))
      throw new Error(`packet loss must be between 0 and 100 percent, not ${percent}`);
    await this.#changeFaults(({ loss }) => {
      if (percent === 0) delete loss[name];
      else loss[name] = Math.round(percent);
    });
  }

  /** Delays every frame that the host sends; 0 removes the delay. Requires a lab created with `delayMs`. */
  async delay(name: string, delayMs: number, options: DelayOptions = {}): Promise<void> {
    this.#host(name);
    if (this.#state.userSwitch !== true)
      throw new Error(
        "this lab uses a kernel bridge, which cannot delay packets: create the lab with `lab up --delay 0`",
      );
    const delay = delayOf(delayMs, options);
    const isNone = Object.values(delay).every((value) => value === 0);
    await this.#changeFaults((faults) => {
      faults.delay ??= {};
      if (isNone) delete faults.delay[name];
      else faults.delay[name] = delay;
    });
  }

  /** Fills the host's disk. Requires a lab created with `diskSizeMiB`. */
  fillDisk(name: string): Promise<void> {
    return this.#withHost(name, () => fillDisk(this.#state, this.pathOf(name, "/var/lib")));
  }

  freeDisk(name: string): Promise<void> {
    return this.#withHost(name, () => freeDisk(this.#state, this.pathOf(name, "/var/lib")));
  }

  /** Offsets the wall clock of the host's services from the machine's. Requires a lab created with `movableClocks`. */
  async setClock(name: string, offsetMs: number): Promise<void> {
    if (this.#state.movableClocks !== true)
      throw new Error("the lab's nodes share the machine's clock: create the lab with `lab up --clock-skew`");
    if (!Number.isFinite(offsetMs)) throw new Error("the clock's offset must be a number of milliseconds");
    await this.#withHost(name, () =>
      writeFile(this.pathOf(name, clockFile), `${offsetMs}\n`, { flush: true }),
    );
  }

  /** Removes all network faults that involve the host. */
  async heal(name: string): Promise<void> {
    this.#host(name);
    await this.#changeFaults((faults) => {
      faults.cuts = faults.cuts.filter((cut) => !cut.includes(name));
      delete faults.loss[name];
      delete faults.delay?.[name];
    });
  }

  status(): HostStatus[] {
    return this.#state.hosts.map((host) => {
      this.#refreshNodeProcess(host);
      const process = host.services[nodeService]?.process;
      const running = isAlive(process);
      const paused = host.paused || this.#state.pause !== undefined;
      const { cuts } = this.#state.faults;
      const cutOff = cuts.filter((cut) => cut.includes(host.name)).flat();
      return {
        name: host.name,
        address: host.address,
        role: host.role,
        state: !isAlive(host.init) ? "off" : paused ? "paused" : running ? "running" : "stopped",
        pid: running ? process.pid : undefined,
        processes: processesOf(this.#state.id, host.name).length,
        cutOffFrom: [...new Set(cutOff)].filter((other) => other !== host.name),
      };
    });
  }

  /** Starts the internet access and the published ports, if the lab has any and they are not running. */
  connect(): Promise<void> {
    return this.#changeShared(async (latest) => {
      await connectInternet(latest);
      await openPorts(latest);
    });
  }

  /** Saves other published ports, and serves them unless the lab is off. */
  changePorts(change: (ports: PublishedPort[]) => PublishedPort[]): Promise<void> {
    return this.#changeShared(async (latest) => {
      const ports = requireDistinctPorts(change(latest.ports ?? []));
      if (latest.hosts.some(({ init }) => isAlive(init))) await replacePorts(latest, ports);
      else await closePorts(latest);
      latest.ports = ports;
    });
  }

  /** Kills all hosts, and leaves only the lab's files. `whileOff` runs before any other command can start a host. */
  async powerOffAll(whileOff?: (state: LabState) => Promise<void>): Promise<void> {
    await using _lock = await this.#lockAndPowerOff();
    if ((await loadState(this.dir)) === undefined) throw removedLabError(this.dir);
    await whileOff?.(this.#state);
    await saveState(this.#state);
  }

  /** Removes everything that the lab created on the machine. */
  async down(warn: (message: string) => void = () => {}): Promise<void> {
    await using _lock = await this.#lockAndPowerOff();
    await removeLab(this.#state, warn);
  }

  /** Boots the host from its existing disk and connects it to the switch. */
  powerOn(name: string): Promise<void> {
    return this.#withHost(name, (host) => this.#powerOn(host));
  }

  /** Returns the directory on the machine that holds the host's disk. */
  diskOf(name: string): string {
    return diskOf(this.#state, this.#host(name));
  }

  #host(name: string): HostState {
    const host = this.#state.hosts.find((candidate) => candidate.name === name);
    if (host !== undefined) return host;
    const names = this.#state.hosts.map((candidate) => candidate.name).join(", ");
    throw new Error(`there is no node ${name} in the lab; its nodes are ${names}`);
  }

  /** Runs `work` on the host's latest state, while no other command changes that host. */
  async #withHost<T>(name: string, work: (host: HostState) => Promise<T>): Promise<T> {
    const host = this.#host(name);
    await using _lab = await lockLab(this.dir, "shared");
    await using _host = await lockHost(this.dir, name);
    await reloadHost(this.#state, host);
    this.#refreshNodeProcess(host);
    return await work(host);
  }

  /** Changes what all hosts share. */
  async #changeShared<T>(change: (latest: LabState) => Promise<T>): Promise<T> {
    await using _lab = await lockLab(this.dir, "shared");
    return await updateState(this.#state, change);
  }

  async #powerOn(host: HostState): Promise<void> {
    await unplug(this.#state, host);
    await powerOff(this.#state, host); // Cleans up after an interrupted boot.
    await remountAfterPowerCut(this.#state, host);
    host.init = await boot(this.#state, host);
    host.paused = false;
    await saveHost(this.#state, host);
    await updateState(this.#state, async (latest) => {
      await writeHostsFile(latest, host);
      await createSwitch(latest);
      await applyFaults(latest);
      await plugIn(latest, host);
      await connectInternet(latest);
    });
  }

  async #pause(host: HostState, options: PauseOptions = {}): Promise<void> {
    this.#requirePoweredOn(host);
    host.paused = true;
    await saveHost(this.#state, host);
    if (options.machine) await setPortBlocked(this.#state, host, true);
    // Repeat until no new process appears, because a process may fork just before it is stopped.
    const stopped = new Set<number>();
    for (;;) {
      const fresh = processesOf(this.#state.id, host.name).filter(
        (pid) => !stopped.has(pid) && pid !== host.init?.pid,
      );
      if (fresh.length === 0) return;
      for (const pid of fresh) {
        stopped.add(pid);
        const found = identifyProcess(pid);
        if (found !== undefined) signal(found, "SIGSTOP");
      }
    }
  }

  /** Finds the current node process, because an upgrade or a restart replaces the one that the lab started. */
  #refreshNodeProcess(host: HostState): void {
    const service = host.services[nodeService];
    if (service === undefined || isAlive(service.process)) return;
    const found = findNodeProcess(this.#state.id, host.name);
    if (found !== undefined) service.process = found;
  }

  /**
   * Stops the processes instead of killing them, because their exit would unmount overlays and volumes, which flushes
   * the disk.
   */
  async #dropUnflushedData(host: HostState): Promise<void> {
    if (this.#state.diskSizeMiB === undefined || !isAlive(host.init) || host.needsRemount) return;
    host.needsRemount = true;
    await this.#pause(host);
    await dropUnflushedData(this.#state, host, this.pathOf(host.name, "/var/lib"));
  }

  async #lockAndPowerOff(): Promise<AsyncDisposable> {
    await using held = new AsyncDisposableStack();
    held.use(await lockLab(this.dir, "exclusive"));
    Object.assign(this.#state, await loadState(this.dir));
    await powerOffLab(this.#state);
    return held.move();
  }

  #requirePoweredOn(host: HostState): void {
    if (!isAlive(host.init)) throw new Error(`node ${host.name} is off`);
  }

  /** Signals every process except those that hold the host's namespaces. */
  #signalAll(host: HostState, name: NodeJS.Signals): void {
    for (const pid of processesOf(this.#state.id, host.name)) {
      const found = pid === host.init?.pid ? undefined : identifyProcess(pid);
      if (found !== undefined && programName(pid) !== "unshare") signal(found, name);
    }
  }

  #changeFaults(change: (faults: FaultState) => void): Promise<void> {
    return this.#changeShared((latest) => {
      change(latest.faults);
      return applyFaults(latest);
    });
  }

  async #killExceptContainers(host: HostState): Promise<void> {
    this.#requirePoweredOn(host);
    // Spare the host's init process, its `sleep` child, and the `unshare` that created the namespaces.
    const sleepers = childrenOf(host.init!.pid).filter(({ pid }) => programName(pid) === "sleep");
    const initPids = new Set([host.init!.pid, ...sleepers.map(({ pid }) => pid)]);
    const spared = (pid: number) =>
      initPids.has(pid) || /^(containerd-shim|unshare$|nginx)/.test(programName(pid));
    for (const pid of processesOutsideContainers(this.#state.id, host.name)) {
      const found = identifyProcess(pid);
      if (found !== undefined && !spared(pid)) signal(found, "SIGKILL");
    }
    for (const service of Object.values(host.services)) {
      if (service.process !== undefined) await waitForExit(service.process, 10_000);
    }
  }
}
