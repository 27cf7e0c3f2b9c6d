/** Injects a fault into the leader while clients write through another member. */
import { setTimeout as delay } from "node:timers/promises";
import { monotonicMs } from "#lab/processes.ts";
import type { FailoverCluster } from "./cluster-interface.ts";
import type { Acknowledged } from "./steady-writes.ts";
import { steadyPrefix } from "./steady-writes.ts";

export interface Interruption {
  writes: Acknowledged[];
  /** When the fault was injected, on the monotonic clock. */
  faultMs: number;
  endMs: number;
}

const warmUpMs = 500;
/**
 * etcd holds a write that was lost with its leader for 7 s, so a patient client would measure that timeout instead of
 * the election. dqlite's client is connected to the leader, so its write fails immediately.
 */
const requestTimeoutsMs = { Trivet: undefined, etcd: 200, dqlite: undefined };

/** Keeps writing for `afterMs` after the fault, then restarts the leader, whose process must have exited by then. */
export async function interruptLeader(
  cluster: FailoverCluster,
  writers: number,
  afterMs: number,
  fault: (leader: number) => Promise<void>,
): Promise<Interruption> {
  const leader = await cluster.leader();
  const follower = (leader + 1 + Math.floor(Math.random() * (cluster.size - 1))) % cluster.size;
  const durationMs = warmUpMs + Math.random() * 200 + afterMs;
  const requestTimeoutMs = requestTimeoutsMs[cluster.name];
  const writing = cluster.directDriver(follower)("steadyWrites", { writers, durationMs, requestTimeoutMs });
  const endMs = monotonicMs() + durationMs;
  await delay(durationMs - afterMs);
  const faultMs = monotonicMs();
  const faultDone = fault(leader);
  const writes = await writing;
  await faultDone;
  await cluster.restart(leader);
  await cluster.leader();
  if (!writes.some(({ endedMs }) => endedMs < faultMs))
    throw new Error("nothing was written before the fault");
  return { writes, faultMs, endMs };
}

/** Returns the number of acknowledged writes that are missing from the cluster. */
export async function countLost(cluster: FailoverCluster, acknowledged: Acknowledged[]): Promise<number> {
  const keys = new Set(await cluster.directDriver(await cluster.leader())("listKeys", steadyPrefix));
  return acknowledged.filter(({ key }) => !keys.has(key)).length;
}
