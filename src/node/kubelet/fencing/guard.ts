/**
 * Enforces the node's fencing promise: its guarantee to the leader that certain pods have stopped by a deadline (see
 * DESIGN.md). Kills those pods if the promise is not renewed in time, and keeps the watchdog armed while any are left.
 * Works without the API server and the container runtime.
 */
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { fencingTimes } from "#kube/contracts/fencing.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { stateAfterBoot, watchdogSeconds } from "./ports.ts";
import type { GuardState, GuardStateStore, Watchdog } from "./ports.ts";

export interface GuardOptions {
  /** The clock's monotonic time must continue across process restarts. */
  clock: Clock;
  logger: Logger;
  watchdog: Watchdog;
  store: GuardStateStore;
  /** Sends SIGKILL to all processes of a pod. Returns true if none is left. */
  kill(uid: string): boolean;
}

const checkIntervalMs = 1000;
const killRetryMs = 100;
const closeTimeoutMs = 5000;

export class FencingGuard {
  /**
   * Called once each time the promise expires, with the pods that will be killed. If unset, they are killed
   * immediately.
   */
  onExpiry: ((uids: readonly string[]) => void) | undefined;
  readonly #options: GuardOptions;
  #state: GuardState | undefined;
  /** The watchdog device. Undefined if none has been found yet, or if it has failed. */
  #device: string | undefined;
  #armedDevice: string | undefined;
  #hasReportedExpiry = false;
  #timer: Timer | undefined;

  /** Immediately resumes enforcing the promise of a previous process. */
  constructor(options: GuardOptions) {
    this.#options = options;
    this.#state = options.store.load();
    if (this.covered.length > 0) this.#armedDevice = this.#device = this.#state?.device;
    this.#enforce();
  }

  /** True if the cluster may hold a promise from this node. */
  get hasPromise(): boolean {
    return this.#state !== undefined;
  }

  get hasExpired(): boolean {
    return this.hasPromise && this.#ageMs() >= fencingTimes.expiryMs;
  }

  get device(): string | undefined {
    return this.#device;
  }

  get covered(): readonly string[] {
    return this.#state?.covered ?? [];
  }

  get spared(): readonly string[] {
    return this.#state?.spared ?? [];
  }

  /** Rejects with the reason if there is no usable watchdog. */
  async findWatchdog(): Promise<void> {
    if (this.#device === undefined && this.#armedDevice !== undefined)
      throw new Error(`watchdog ${this.#armedDevice} has failed`);
    this.#device ??= await this.#options.watchdog.find();
  }

  /**
   * Must be called before sending a promise that covers `pods` except `spared`. Returns false if it could not be
   * enforced.
   */
  prepare(pods: readonly string[], spared: readonly string[]): boolean {
    const { renewedAtMs, spared: before } = this.#state ?? {
      renewedAtMs: this.#options.clock.monotonicMs(),
      spared,
    };
    const sparedByBoth = before.filter((uid) => spared.includes(uid));
    const covered = this.hasExpired ? this.covered : pods.filter((uid) => !sparedByBoth.includes(uid));
    this.#updateState({ renewedAtMs, covered, spared: sparedByBoth });
    return this.#device !== undefined;
  }

  /** Records that the cluster accepted a promise sent at `renewedAtMs`. Undefined means that the node was fenced. */
  confirm(renewedAtMs: number | undefined, spared: readonly string[]): void {
    this.#updateState({ renewedAtMs, spared, covered: this.covered.filter((uid) => !spared.includes(uid)) });
  }

  /** Like `confirm`, but only postpones the deadline. An expired promise stays expired. */
  extend(renewedAtMs: number): void {
    if (!this.hasExpired && renewedAtMs > (this.#state?.renewedAtMs ?? Infinity))
      this.#updateState({ renewedAtMs });
  }

  /**
   * Returns whether the pod may start now. An admitted pod becomes covered, unless it is spared or there is no promise.
   */
  admit(uid: string): boolean {
    if (!this.hasPromise || this.spared.includes(uid)) return true;
    if (this.hasExpired) return false;
    if (!this.covered.includes(uid)) this.#updateState({ covered: [...this.covered, uid] });
    return this.#device !== undefined;
  }

  /** Expires the promise regardless of the clock. */
  expire(): void {
    if (this.hasPromise) this.#updateState({ renewedAtMs: undefined });
  }

  /** Stops enforcement. Call this only after the cluster has confirmed that it holds no promise. */
  release(): void {
    this.#disarm();
    this.#options.store.save(undefined);
    this.#state = undefined;
    this.#timer?.cancel();
    void this.#releaseWatchdog();
  }

  /**
   * Kills the covered pods now, because this process will be gone at the deadline. The watchdog stays armed if any
   * survive.
   */
  async close(): Promise<void> {
    const { clock } = this.#options;
    // This expiry is intended, and the kubelet has already stopped.
    this.#hasReportedExpiry = true;
    this.expire();
    await waitUntil(() => this.covered.length === 0, {
      clock,
      timeoutMs: closeTimeoutMs,
      intervalMs: killRetryMs,
    });
    this.#timer?.cancel();
    if (this.covered.length === 0) await this.#releaseWatchdog();
  }

  async #releaseWatchdog(): Promise<void> {
    const { logger, watchdog } = this.#options;
    this.#device = undefined;
    await watchdog
      .release?.()
      .catch((error: unknown) => logger.error("failed to release watchdog", { error: String(error) }));
  }

  #ageMs(): number {
    return this.#options.clock.monotonicMs() - (this.#state?.renewedAtMs ?? -Infinity);
  }

  #updateState(change: Partial<GuardState>): void {
    const state = { ...stateAfterBoot, ...this.#state, ...change, device: this.#armedDevice ?? this.#device };
    // The next process assumes that the watchdog is armed if, and only if, it finds covered pods.
    if (state.covered.length === 0) this.#disarm();
    this.#options.store.save(state);
    this.#state = state;
    this.#enforce();
  }

  #enforce(): void {
    const { clock, logger } = this.#options;
    this.#timer?.cancel();
    const { covered, hasExpired } = this;
    if (covered.length === 0) return;
    const remainingMs = (this.onExpiry ? fencingTimes.killMs : fencingTimes.expiryMs) - this.#ageMs();
    this.#timer = clock.setTimer(Math.min(Math.max(remainingMs, killRetryMs), checkIntervalMs), () =>
      this.#enforce(),
    );
    this.#feed();
    if (hasExpired && !this.#hasReportedExpiry) {
      logger.warn("fencing lease expired; terminating pods that must not run twice", { pods: covered });
      this.onExpiry?.(covered);
    }
    this.#hasReportedExpiry = hasExpired;
    if (remainingMs <= 0) this.#killAll();
  }

  #killAll(): void {
    try {
      const alive = this.covered.filter((uid) => !this.#options.kill(uid));
      if (alive.length === 0) this.#updateState({ covered: [] });
    } catch (error) {
      this.#options.logger.error("failed to kill pods for fencing", { error: String(error) });
    }
  }

  /**
   * Sets the timeout to half of the remaining time, because the kernel feeds the watchdog once more if this process
   * dies.
   */
  #feed(): void {
    const device = this.#armedDevice ?? this.#device;
    const seconds = Math.floor((fencingTimes.endedMs - this.#ageMs()) / 2000);
    if (device === undefined || seconds < watchdogSeconds.shortest) return;
    try {
      this.#options.watchdog.feed(device, Math.min(seconds, watchdogSeconds.longest));
      this.#armedDevice = device;
    } catch (error) {
      this.#options.logger.error("failed to feed watchdog", { device, error: String(error) });
      this.#device = undefined;
    }
  }

  #disarm(): void {
    const device = this.#armedDevice;
    this.#armedDevice = undefined;
    try {
      if (device !== undefined) this.#options.watchdog.disarm(device);
    } catch (error) {
      this.#options.logger.error("failed to disarm watchdog", { device, error: String(error) });
    }
  }
}
