/**
 * Limits how often a burst of changes triggers work whose cost hardly depends on their number, such as starting a
 * process. The changes of a few objects pass immediately, and so does the first second of a burst. After that, the
 * work runs twice a second.
 */
import type { Clock, Timer } from "#lib/base/ports.ts";

const windowMs = 500;
/** More objects than this in one window are a burst. */
const objectsMax = 5;
/** A short burst is not delayed, because it may remove the endpoints of pods that are about to exit, as in a drain. */
const undelayedWindows = 2;

export class BurstTrigger {
  readonly #clock: Clock;
  readonly #fire: () => void;
  /** The objects that have changed in this window. Only the first few are recorded. */
  readonly #keys = new Set<string>();
  #endMs = -Infinity;
  /** The number of windows with a burst that directly precede this one. */
  #burstWindows = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, fire: () => void) {
    this.#clock = clock;
    this.#fire = fire;
  }

  /** Calls `fire` now, or at the end of the current window. `key` identifies the object that has changed. */
  trigger(key: string): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#endMs) {
      const continuesBurst = this.#keys.size > objectsMax && nowMs < this.#endMs + windowMs;
      this.#burstWindows = continuesBurst ? this.#burstWindows + 1 : 0;
      this.#keys.clear();
      this.#endMs = nowMs + windowMs;
    }
    if (this.#keys.size <= objectsMax) this.#keys.add(key);
    if (this.#burstWindows < undelayedWindows) return this.#fire();
    this.#timer ??= this.#clock.setTimer(this.#endMs - nowMs, () => {
      this.#timer = undefined;
      this.#fire();
    });
  }

  /** Drops a delayed call. */
  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
