/** Derives the datastore's limits from its members' disks and memory. Does no I/O. */

import { fullDiskBytes } from "#lib/host/disk-space.ts";
import type { Usage } from "#datastore/store/usage.ts";
import type { HostCapacity, QuotaLimit, QuotaStatus, ReplicaRole } from "../types.ts";

export interface QuotaMember {
  name: string;
  role: ReplicaRole;
  online: boolean;
  witness: boolean;
  /** Undefined for a member of the previous release, or one that has not reported yet. */
  capacity: HostCapacity | undefined;
}

const mebibyte = 2 ** 20;
const maxDataBytes = 8192 * mebibyte;
/** What a node needs without any data. */
const baseMemoryBytes = 256 * mebibyte;
const minMemoryBytes = 32 * mebibyte;
/** V8's heap cannot grow beyond 4 GiB. */
const maxMemoryBytes = 3072 * mebibyte;
const minHistoryBytes = 4 * mebibyte;
const maxHistoryBytes = 512 * mebibyte;
const warningRatio = 0.8;

/**
 * The quota follows the size of a disk and not its free space, so that one full disk does not stop the cluster. Returns
 * undefined if no member's capacity is known.
 */
export function assessQuota(members: readonly QuotaMember[], usage: Usage): QuotaStatus | undefined {
  let data: QuotaLimit | undefined;
  let memory: QuotaLimit | undefined;
  for (const { name: member, witness, capacity } of members) {
    if (capacity === undefined) continue;
    const usedBytes = usage.dataBytes;
    // Value files can be half empty, and a member that has fallen behind receives a second copy.
    const diskBytes = Math.min(Math.floor(capacity.diskBytes / 4), maxDataBytes);
    data = lower(data, { usedBytes, maxBytes: diskBytes, member, resource: "disk" });
    if (witness) continue;
    data = lower(data, { usedBytes, maxBytes: 2 * capacity.memoryBytes, member, resource: "memory" });
    // The other half is for garbage and for the peaks of a start.
    const maxBytes = clamp((capacity.memoryBytes - baseMemoryBytes) / 2, minMemoryBytes, maxMemoryBytes);
    memory = lower(memory, { usedBytes: usage.memoryBytes, maxBytes, member, resource: "memory" });
  }
  return data && { data, ...(memory && { memory }), lacksSpace: lacksSpace(members) };
}

/** The history may take a quarter of what the fullest disk has for it. Returns Infinity if no capacity is known. */
export function historyBudgetBytes(members: readonly QuotaMember[], historyBytes: number): number {
  const budgets = members.flatMap(({ role, online, capacity }) =>
    role === "spare" || !online || capacity === undefined
      ? []
      : clamp((historyBytes + capacity.freeBytes - 2 * fullDiskBytes) / 4, minHistoryBytes, maxHistoryBytes),
  );
  return Math.min(...budgets);
}

/** Each warning has the form "what is wrong; what to do". */
export function quotaWarnings(quota: QuotaStatus | undefined): string[] {
  const warnings = (["data", "memory"] as const).flatMap((kind) => {
    const limit = quota?.[kind];
    if (limit === undefined || limit.usedBytes < limit.maxBytes * warningRatio) return [];
    const effect = limit.usedBytes < limit.maxBytes ? "will be refused at 100%" : "are refused";
    return `${describeLimit(kind, limit)}, and writes that add data ${effect}; ${remedyFor(limit)}`;
  });
  if (quota?.lacksSpace)
    warnings.unshift(
      "the datastore accepts only deletions, because too many of its disks are full; delete objects, or free up space",
    );
  return warnings;
}

export function describeLimit(kind: "data" | "memory", { usedBytes, maxBytes }: QuotaLimit): string {
  const subject = kind === "data" ? "the datastore's data" : "the memory for the datastore's objects";
  return `${subject} is at ${Math.floor((100 * usedBytes) / maxBytes)}% of its quota of ${Math.round(maxBytes / mebibyte)} MiB`;
}

export function remedyFor({ member, resource, maxBytes }: QuotaLimit): string {
  if (maxBytes === maxDataBytes || maxBytes === maxMemoryBytes) return "delete objects";
  return `delete objects, or give node ${member} ${resource === "disk" ? "a larger disk" : "more memory"}`;
}

/** Whether a quorum needs a voter whose disk is nearly full. The rest of that disk is for deletions and compaction. */
function lacksSpace(members: readonly QuotaMember[]): boolean {
  const voters = members.filter(({ role }) => role === "voter");
  const online = voters.filter((each) => each.online);
  const writable = online.filter(
    ({ capacity }) => capacity === undefined || capacity.freeBytes >= fullDiskBytes,
  );
  return writable.length < online.length && writable.length <= voters.length / 2;
}

function lower(limit: QuotaLimit | undefined, other: QuotaLimit): QuotaLimit {
  return limit !== undefined && limit.maxBytes <= other.maxBytes ? limit : other;
}

function clamp(value: number, min: number, max: number): number {
  return Math.floor(Math.min(Math.max(value, min), max));
}
