/** Fake clocks. To run timers in order while promises settle between them, use the simulator's `SimulatedClock`. */
import { systemClock } from "#lib/async/system-clock.ts";
import type { Clock, Timer } from "#lib/base/ports.ts";

/** A clock that starts at 0 and moves only when `advance` is called. */
export class ManualClock implements Clock {
  #nowMs = 0;
  #timers: { dueMs: number; callback: () => void }[] = [];
  readonly nowMs = (): number => this.#nowMs;
  readonly monotonicMs = this.nowMs;

  setTimer(delayMs: number, callback: () => void): Timer {
    const timer = { dueMs: this.#nowMs + delayMs, callback };
    this.#timers.push(timer);
    return { cancel: () => void (this.#timers = this.#timers.filter((each) => each !== timer)) };
  }

  /** Moves the time in one step, and then fires the timers that are due. */
  advance(ms: number): void {
    this.#nowMs += ms;
    const due = this.#timers.filter((timer) => timer.dueMs <= this.#nowMs);
    this.#timers = this.#timers.filter((timer) => timer.dueMs > this.#nowMs);
    for (const timer of due) timer.callback();
  }

  get pending(): number {
    return this.#timers.length;
  }
}

/** Returns a clock whose timers fire immediately and advance the time by their delay. */
export function skippingClock(): Clock {
  let nowMs = 0;
  return {
    nowMs: () => nowMs,
    monotonicMs: () => nowMs,
    setTimer(delayMs, callback) {
      nowMs += delayMs;
      const immediate = setImmediate(callback);
      return { cancel: () => clearImmediate(immediate) };
    },
  };
}

/** Returns the system's clock with timers that fire `speed` times sooner. */
export function clockWithFastTimers(speed: number): Clock {
  return { ...systemClock, setTimer: (delayMs, callback) => systemClock.setTimer(delayMs / speed, callback) };
}
