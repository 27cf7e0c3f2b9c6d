/**
 * The server side of `trivet drill`, a failover test that takes down the datastore's Raft leader and measures how long
 * writes stall. This file has the safety check, the measurement and the simulated outage. The CLI coordinates the
 * drill, so this code acts only on the local node.
 */
import * as v from "valibot";
import type { Backend } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { ReplicaStatus } from "#datastore/replica/types.ts";
import { sleep } from "#lib/async/wait.ts";

/** The replica operations that a drill uses. */
export interface DrillOperations {
  status(): Promise<ReplicaStatus>;
  /** Stops the replica for the given time, and resolves when it is running again. */
  outage(durationMs: number): Promise<void>;
  transferLeadership(): Promise<void>;
  logError(message: string, error: unknown): void;
}

/** The part of the cluster status that determines whether a drill is safe. */
export interface DrillView {
  failuresToQuorumLoss: number;
  members: { name: string; role: string; online: boolean; lagEntries: number; isLeader: boolean }[];
  /** Set if the datastore is an external etcd. */
  external?: object;
}

export interface DrillWrites {
  acknowledged: number;
  refused: number;
  /** The longest time between two acknowledged writes, or between the last one and the end of the measurement. */
  longestGapMs: number;
}

export const drillRequestSchema = v.object({
  durationMs: v.exactOptional(v.number()),
  graceful: v.exactOptional(v.boolean()),
});

export const drillPrefix = "/trivet/drill/";
const maxLagEntries = 1000;
const maxOutageMs = 60_000;
const maxWritesMs = 120_000;
const pauseMs = 5;

/** Returns the reason why a drill is unsafe now, or undefined if it is safe. */
export function findDrillBlocker({ members, failuresToQuorumLoss, external }: DrillView): string | undefined {
  if (external !== undefined)
    return "the datastore is external, and drills only support the built-in datastore";
  if (!members.some(({ isLeader }) => isLeader)) return "the datastore has no leader";
  const voters = members.filter(({ role }) => role === "voter");
  if (voters.length < 3)
    return `the datastore is not highly available: it has ${voters.length} ${voters.length === 1 ? "voter" : "voters"}, three are needed (see "trivet add-node")`;
  const offline = voters.filter(({ online }) => !online).map(({ name }) => name);
  if (offline.length > 0) return `not all voters are online: ${offline.join(", ")}`;
  const behind = voters.filter(({ lagEntries }) => lagEntries < 0 || lagEntries > maxLagEntries);
  if (behind.length > 0) return `not all voters have caught up: ${behind.map(({ name }) => name).join(", ")}`;
  if (failuresToQuorumLoss < 1) return "the cluster cannot currently tolerate a node failure";
  return undefined;
}

/** Writes one key repeatedly through this node's replica, and deletes the key afterwards. */
export async function measureWrites(backend: Backend, key: string, durationMs: number): Promise<DrillWrites> {
  const begin = performance.now();
  const end = begin + durationMs;
  const measured: DrillWrites = { acknowledged: 0, refused: 0, longestGapMs: 0 };
  let last = begin;
  const recordGap = (): void => {
    const now = performance.now();
    measured.longestGapMs = Math.max(measured.longestGapMs, Math.round(now - last));
    last = now;
  };
  while (performance.now() < end) {
    try {
      const value = new TextEncoder().encode(String(measured.acknowledged));
      await backend.transact({ compare: [], success: [{ type: "put", key, value }], failure: [] });
      measured.acknowledged++;
      recordGap();
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      measured.refused++;
    }
    await sleep(pauseMs);
  }
  recordGap();
  await backend.transact({ compare: [], success: [{ type: "delete", key }], failure: [] });
  return measured;
}

/** Handles the admin requests `POST drill/writes {durationMs}` and `POST drill/outage {durationMs, graceful}`. */
export async function handleDrillRequest(
  name: string,
  backend: Backend,
  drill: DrillOperations,
  body: v.InferOutput<typeof drillRequestSchema>,
): Promise<object> {
  const durationMs = body.durationMs ?? 0;
  if (name === "writes") {
    requireBetween(durationMs, 1000, maxWritesMs);
    const { memberId } = await drill.status();
    return measureWrites(backend, `${drillPrefix}${memberId}`, durationMs);
  }
  if (name !== "outage") throw new StatusError("NotFound", `unknown drill "${name}"`);
  const status = await drill.status();
  // Only the leader's status is current. A follower's is half a second old.
  if (status.leaderId !== status.memberId)
    throw new StatusError("Conflict", "the leader has changed: run the drill again");
  const blocker = findDrillBlocker(status);
  if (blocker !== undefined) throw new StatusError("Conflict", `cannot run a drill now: ${blocker}`);
  if (body.graceful === true) await drill.transferLeadership();
  else {
    requireBetween(durationMs, 1000, maxOutageMs);
    drill.outage(durationMs).catch((error: unknown) => {
      drill.logError("failed to restart the replica after a drill", error);
    });
  }
  return {};
}

function requireBetween(durationMs: number, minMs: number, maxMs: number): void {
  if (!(durationMs >= minMs && durationMs <= maxMs))
    throw new StatusError(
      "BadRequest",
      `the drill duration must be between ${minMs / 1000} and ${maxMs / 1000} s`,
    );
}
