/** Lets periodic tasks with the same interval wake the process together. A wake-up costs more than a small task. */
import type { Clock } from "#lib/base/ports.ts";

interface Group {
  callbacks: Set<() => void>;
  cancel(): void;
}

const groupsOfClock = new WeakMap<Clock, Map<number, Group>>();

/**
 * Returns a clock whose timers join a pending timer with the same delay, if a caller of this function has set one. A
 * timer can therefore fire early, but never late. Once two tasks have fired together, both keep their full interval.
 */
export function withSharedTimers(clock: Clock): Clock {
  const groups = groupsOfClock.getOrInsertComputed(clock, () => new Map());
  const startGroup = (delayMs: number): Group => {
    const callbacks = new Set<() => void>();
    const timer = clock.setTimer(delayMs, () => {
      groups.delete(delayMs);
      for (const callback of callbacks) callback();
    });
    return { callbacks, cancel: () => timer.cancel() };
  };
  return {
    nowMs: () => clock.nowMs(),
    monotonicMs: () => clock.monotonicMs(),
    setTimer(delayMs, callback) {
      const group = groups.getOrInsertComputed(delayMs, startGroup);
      const entry = () => callback();
      group.callbacks.add(entry);
      return {
        cancel() {
          group.callbacks.delete(entry);
          if (group.callbacks.size > 0 || groups.get(delayMs) !== group) return;
          groups.delete(delayMs);
          group.cancel();
        },
      };
    },
  };
}
