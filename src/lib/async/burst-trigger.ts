/**
 * Limits how often a burst of changes triggers work whose cost hardly depends on their number, such as starting a
 * process. The changes of a few objects pass immediately. When many objects change, the work runs twice a second.
 */
import type { Clock, Timer } from "#lib/base/ports.ts";

const windowMs = 500;
/** More objects than this in one window are a burst. */
const objectsMax = 5;

export class BurstTrigger {
  readonly #clock: Clock;
  readonly #fire: () => void;
  /** The objects that have changed in this window. Only the first few are recorded. */
  readonly #keys = new Set<string>();
  #endMs = -Infinity;
  #followsBurst = false;
  #timer: Timer | undefined;

  constructor(clock: Clock, fire: () => void) {
    this.#clock = clock;
    this.#fire = fire;
  }

  /** Calls `fire` now, or at the end of the current window. `key` identifies the object that has changed. */
  trigger(key: string): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#endMs) {
      this.#followsBurst = this.#keys.size > objectsMax && nowMs < this.#endMs + windowMs;
      this.#keys.clear();
      this.#endMs = nowMs + windowMs;
    }
    if (this.#keys.size <= objectsMax) this.#keys.add(key);
    if (!this.#followsBurst && this.#keys.size <= objectsMax) return this.#fire();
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
