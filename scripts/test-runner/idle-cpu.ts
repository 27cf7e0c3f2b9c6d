/**
 * Decides when the machine has room for another end-to-end test. A cluster's heartbeats and clients use CPU for as long as
 * its test runs, so on saturated cores one more test lengthens the whole run.
 */
import os from "node:os";
import { sleep } from "#lib/async/wait.ts";

const minIdleCores = 0.5;

/** Measures the load for the given time. */
export async function hasIdleCpu(durationMs: number): Promise<boolean> {
  const before = idleMs();
  await sleep(durationMs);
  return idleMs() - before >= minIdleCores * durationMs;
}

function idleMs(): number {
  return os.cpus().reduce((sum, { times }) => sum + times.idle, 0);
}
