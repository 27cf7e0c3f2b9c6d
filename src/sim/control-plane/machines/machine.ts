/**
 * Simulates the actual state of a host, which can differ from its Node object: power, clocks, watchdog and running
 * pods. The pods survive a crash of the Trivet process, but not a power loss.
 */

import { stateAfterBoot } from "#node/kubelet/fencing/ports.ts";
import type { GuardState } from "#node/kubelet/fencing/ports.ts";
import type { Pod } from "#node/kubelet/types.ts";
import type { Clock, Timer } from "#lib/base/ports.ts";
import type { SeededRandom } from "../../seeded-random.ts";
import type { World } from "../world.ts";
import { ProcessClock } from "./process-clock.ts";
import { SimulatedWatchdog } from "./watchdog.ts";

export interface MachineOptions {
  index: number;
  isWorker: boolean;
  isUpstream: boolean;
  hasWatchdog: boolean;
}

/** The Trivet process, as the host sees it. */
interface Process {
  readonly clock: ProcessClock;
  readonly hasAgent: boolean;
  readonly link: { isOpen: boolean; isHealthy: boolean; holdWatches(plural: string): () => void };
  stop(): Promise<void>;
  kill(): void;
}

interface MachineSite {
  readonly world: World;
  readonly random: SeededRandom;
  readonly invariants: { onStart(machine: Machine, pod: Pod): void };
  spawn(machine: Machine, clock: ProcessClock): Process;
}

export class Machine implements Clock {
  readonly name: string;
  readonly index: number;
  readonly isWorker: boolean;
  readonly watchdog: SimulatedWatchdog;
  /** The running pods by UID. Each start creates a new object. */
  readonly running = new Map<string, Pod>();
  /** True if the host is a worker with upstream's kubelet, which has neither peer probes nor fencing. */
  readonly isUpstream: boolean;
  /** If true, pods cannot be killed until the host powers off, as in uninterruptible disk sleep. */
  isStuck = false;
  /** The offset of the host's wall clock. */
  aheadMs = 0;
  guardState: GuardState | undefined;
  process: Process | undefined;
  readonly #site: MachineSite;
  /** Each host's clock runs at a slightly different rate. */
  readonly #rate: number;
  #kernel: ProcessClock | undefined;
  #bootedAtMs = 0;

  constructor(site: MachineSite, options: MachineOptions) {
    this.name = `node-${options.index}`;
    this.index = options.index;
    this.isWorker = options.isWorker;
    this.isUpstream = options.isUpstream;
    this.#site = site;
    this.#rate = site.random.between(0.995, 1.005);
    this.watchdog = new SimulatedWatchdog(this, options.hasWatchdog, () => {
      this.trace("is reset by its watchdog");
      this.powerOff();
      this.setTimer(site.random.between(5000, 40_000), () => this.powerOn());
    });
  }

  /** True if the kernel is running. */
  get isUp(): boolean {
    return this.#kernel?.isRunning === true;
  }

  /** True if both the kernel and the Trivet process are running. */
  get isServing(): boolean {
    return this.isUp && this.process?.clock.isRunning === true;
  }

  nowMs(): number {
    return this.#site.world.clock.nowMs() + this.aheadMs;
  }

  monotonicMs(): number {
    return (this.#site.world.clock.monotonicMs() - this.#bootedAtMs) * this.#rate;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return this.#site.world.clock.setTimer(Math.ceil(delayMs / this.#rate), callback);
  }

  powerOn(): void {
    if (this.#kernel !== undefined) return;
    this.#bootedAtMs = this.#site.world.clock.monotonicMs();
    this.#kernel = new ProcessClock(this);
    this.startProcess();
  }

  powerOff(): void {
    this.trace("is off");
    this.killProcess();
    this.watchdog.disarm();
    this.#kernel?.kill();
    this.#kernel = undefined;
    this.isStuck = false;
    for (const uid of this.running.keys()) this.stopPod(uid);
    this.guardState &&= stateAfterBoot;
  }

  /** Pauses everything except the clocks and the watchdog. Returns a function that resumes the host. */
  pause(): () => void {
    this.trace("is paused");
    return this.#kernel?.pause() ?? (() => undefined);
  }

  startProcess(): void {
    const kernel = this.#kernel;
    kernel?.setTimer(0, () => {
      if (this.process !== undefined) return;
      this.trace("starts trivet");
      this.process = this.#site.spawn(this, new ProcessClock(kernel));
    });
  }

  killProcess(): void {
    if (this.process === undefined) return;
    this.trace("stops trivet");
    this.process.kill();
    this.process = undefined;
    this.watchdog.onProcessExit();
  }

  startPod(pod: Pod): void {
    this.trace(`runs ${pod.metadata.name}`);
    this.#site.invariants.onStart(this, pod);
    this.running.set(pod.metadata.uid, { ...pod });
  }

  /** Stops a pod. Returns true if it is no longer running. */
  stopPod(uid: string): boolean {
    const pod = this.running.get(uid);
    if (pod === undefined) return true;
    if (this.isStuck) return false;
    this.trace(`stops ${pod.metadata.name}`);
    return this.running.delete(uid);
  }

  trace(line: string): void {
    this.#site.world.trace(`${this.name} ${line}`);
  }
}
