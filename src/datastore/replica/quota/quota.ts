/**
 * Enforces the datastore's quota on one member. It refuses a write before that is proposed, and never while it is
 * applied, so replicas stay identical whatever their limits and releases. Members learn each other's capacity from the
 * leader's reports.
 */

import type { Operation, Transaction, TransactionResult } from "#lib/backend/backend.ts";
import { quotaError } from "#lib/backend/transaction.ts";
import { fullDiskBytes } from "#lib/host/disk-space.ts";
import type { Usage } from "#datastore/store/usage.ts";
import { addUsage } from "#datastore/store/usage.ts";
import { diskFullError } from "../errors.ts";
import type { LeaderReport } from "../peers/peer-messages.ts";
import type { Replica } from "../replica.ts";
import type { HostCapacity, QuotaStatus } from "../types.ts";
import type { QuotaMember } from "./limits.ts";
import { assessQuota, describeLimit, historyBudgetBytes, remedyFor } from "./limits.ts";

type Put = Operation & { type: "put" };

const sampleIntervalMs = 500;
/** More than the WAL can grow. */
const lowDiskBytes = 8 * fullDiskBytes;

export class Quota {
  readonly #replica: Replica;
  /** By member ID. An offline member keeps its entry, because it must still be able to start with the data. */
  readonly #capacities = new Map<string, HostCapacity>();
  #report: LeaderReport | undefined;
  #sampledMs = -Infinity;
  /** The store's `storedBytes` at the last sample. */
  #sampledStoredBytes = 0;
  /** The admitted writes that are not applied yet. */
  readonly #pending: Usage = { dataBytes: 0, memoryBytes: 0 };

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  get ownCapacity(): HostCapacity | undefined {
    return this.#capacities.get(this.#replica.config.memberId);
  }

  /** The fields for the leader's report. */
  get reportFields(): Pick<LeaderReport, "quota"> {
    if (this.#capacities.size === 0) return {};
    const capacities = [...this.#capacities].map(([id, capacity]) => ({ id, capacity }));
    return { quota: { capacities, usage: this.#replica.store.usage } };
  }

  get historyBudgetBytes(): number {
    return historyBudgetBytes(this.#members(0), this.#replica.store.historyBytes);
  }

  /** A member without a copy of the data reports the leader's usage. */
  status(replicates: boolean): QuotaStatus | undefined {
    const usage = replicates ? this.#replica.store.usage : this.#report?.quota?.usage;
    return usage && assessQuota(this.#members(0), usage);
  }

  tick(): void {
    const { config, ports, store } = this.#replica;
    const nowMs = ports.clock.monotonicMs();
    if (nowMs - this.#sampledMs < sampleIntervalMs) return;
    this.#sampledMs = nowMs;
    this.#sampledStoredBytes = store.storedBytes;
    const capacity = config.measureHost?.();
    if (capacity === undefined) return;
    store.isDiskLow = capacity.freeBytes < lowDiskBytes;
    // The database's free pages count too, as long as the WAL and the log have space.
    const canReuse = store.isDiskLow && capacity.freeBytes >= fullDiskBytes / 2;
    const freeBytes = capacity.freeBytes + (canReuse ? store.reusableBytes : 0);
    this.setCapacity(config.memberId, { ...capacity, freeBytes });
  }

  setCapacity(id: string, capacity: HostCapacity): void {
    this.#capacities.set(id, capacity);
  }

  /** Called with each report that this member sends or accepts. */
  onReport(report: LeaderReport): void {
    this.#report = report;
    const own = this.#replica.config.memberId;
    for (const { id, capacity } of report.quota?.capacities ?? [])
      if (id !== own) this.setCapacity(id, capacity);
    for (const id of this.#capacities.keys())
      if (id !== own && !report.members.some((member) => member.id === id)) this.#capacities.delete(id);
  }

  /** Runs the transaction, unless it adds data beyond the quota, or stores a value on disks that are nearly full. */
  async transact(transaction: Transaction): Promise<TransactionResult> {
    const puts = putsOf(transaction);
    if (puts.length > 0) this.#check(puts);
    for (const { key, value } of puts) addUsage(this.#pending, key, value.length, 1);
    try {
      return await this.#replica.transact(transaction);
    } finally {
      for (const { key, value } of puts) addUsage(this.#pending, key, value.length, -1);
    }
  }

  #check(puts: readonly Put[]): void {
    const { usage, storedBytes } = this.#replica.store;
    const pending = this.#pending;
    const unmeasuredBytes = Math.max(storedBytes - this.#sampledStoredBytes, 0) + pending.dataBytes;
    const quota = assessQuota(this.#members(unmeasuredBytes), {
      dataBytes: usage.dataBytes + pending.dataBytes,
      memoryBytes: usage.memoryBytes + pending.memoryBytes,
    });
    if (quota?.lacksSpace) throw diskFullError();
    for (const kind of ["data", "memory"] as const) {
      const limit = quota?.[kind];
      if (limit !== undefined && limit.usedBytes >= limit.maxBytes && this.#growth(puts)[`${kind}Bytes`] > 0)
        throw quotaError(`${describeLimit(kind, limit)}; ${remedyFor(limit)}`);
    }
  }

  #growth(puts: readonly Put[]): Usage {
    const growth = { dataBytes: 0, memoryBytes: 0 };
    for (const { key, value } of puts) {
      const [current] = this.#replica.store.read({ key }).kvs;
      if (current !== undefined) addUsage(growth, key, current.value.length, -1);
      addUsage(growth, key, value.length, 1);
    }
    return growth;
  }

  /** `unmeasuredBytes` will soon be missing from every member's free space. */
  #members(unmeasuredBytes: number): QuotaMember[] {
    const { members = [], cluster } = this.#report ?? {};
    return members.flatMap(({ id, role, online }) => {
      const record = cluster?.members.find((member) => member.id === id);
      const known = this.#capacities.get(id);
      const capacity = known && { ...known, freeBytes: known.freeBytes - unmeasuredBytes };
      return record ? { name: record.name, witness: record.witness, role, online, capacity } : [];
    });
  }
}

/** Includes both branches, because the comparisons are evaluated only later. */
function putsOf({ success, failure }: Transaction): Put[] {
  return [...success, ...failure].flatMap((operation) =>
    operation.type === "txn" ? putsOf(operation.txn) : operation.type === "put" ? operation : [],
  );
}
