/**
 * Simulates clock skew for `trivet lab`, whose nodes share one machine and its system clock. It shifts a node's wall
 * clock by the offset in a file, in milliseconds. It is preloaded into every thread with NODE_OPTIONS=--require, and
 * affects only JavaScript's `Date`. TLS still validates certificates by the system clock, and timers and `performance`
 * are monotonic anyway.
 */
import { readFileSync } from "node:fs";

const file = process.env["TRIVET_LAB_CLOCK"];
if (file !== undefined) shiftClock(file);

function shiftClock(path: string): void {
  const Original = Date;
  const now = Original.now.bind(Original);
  const reloadIntervalMs = 100;
  let readAtMs = -Infinity;
  let offsetMs = 0;

  const shiftedNow = (): number => {
    const elapsedMs = performance.now();
    if (elapsedMs - readAtMs >= reloadIntervalMs) {
      readAtMs = elapsedMs;
      offsetMs = readOffset(path);
    }
    return now() + offsetMs;
  };
  globalThis.Date = new Proxy(Original, {
    construct: (target, args: unknown[], newTarget) =>
      Reflect.construct(target, args.length === 0 ? [shiftedNow()] : args, newTarget) as object,
    apply: () => new Original(shiftedNow()).toString(),
    get: (target, name) => (name === "now" ? shiftedNow : (Reflect.get(target, name) as unknown)),
  });
}

/** Returns 0 if the file is missing or invalid. */
function readOffset(path: string): number {
  try {
    const offsetMs = Number(readFileSync(path, "utf8"));
    return Number.isFinite(offsetMs) ? offsetMs : 0;
  } catch {
    return 0;
  }
}
