/**
 * A simulated client that creates leases, attaches keys, renews the leases through random machines, and then revokes or
 * abandons them. It records the acknowledged renewals, which `lease-checker.ts` compares with the applied history. It
 * is part of the datastore simulation, in which each machine runs one Raft member.
 */

import type { Backend, Transaction } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { utf8 } from "#lib/base/utf8.ts";
import type { GrantedLease } from "./lease-checker.ts";
import type { ReplicaMachine } from "./replica-machine.ts";
import type { SeededRandom } from "./seeded-random.ts";
import type { SimulatedTime } from "./simulated-time.ts";
import type { ClientRecords } from "./store-client.ts";
import { isExpectedCorruption } from "./store-client.ts";
import { Violation } from "./violation.ts";

const minTtlSeconds = 2;
const maxTtlSeconds = 4;

interface LeaseClientOptions {
  random: SeededRandom;
  time: SimulatedTime;
  records: ClientRecords;
  /** Collects all granted leases for the checker. */
  leases: GrantedLease[];
  /** Returns the machines that the client may use. */
  machines: () => ReplicaMachine[];
  /** Returns true if any machine has applied the lease's expiry or revocation. */
  hasEnded: (id: string) => boolean;
  onViolation: (violation: Violation) => void;
}

export class LeaseClient {
  isStopped = false;
  readonly #number: number;
  readonly #options: LeaseClientOptions;
  #counter = 0;

  constructor(number: number, options: LeaseClientOptions) {
    this.#number = number;
    this.#options = options;
  }

  /** Uses one lease after another until `isStopped` is set. */
  start(): void {
    void this.#run();
  }

  async #run(): Promise<void> {
    const { random } = this.#options;
    for (;;) {
      await this.#options.time.pause(random.between(50, 1500));
      if (this.isStopped) return;
      const lease = await this.#grant();
      if (lease === undefined || !(await this.#putKeys(lease))) continue;
      await this.#keepAlive(lease, random.integer(6));
      if (random.chance(0.4)) await this.#revoke(lease);
    }
  }

  async #grant(): Promise<GrantedLease | undefined> {
    const { random, leases } = this.#options;
    const id = String((this.#number + 1) * 100_000 + this.#counter++);
    const ttlSeconds = minTtlSeconds + random.integer(maxTtlSeconds - minTtlSeconds + 1);
    const granted = await this.#call((backend) => backend.leases.grant(id, ttlSeconds));
    if (granted === undefined) return undefined;
    const lease = { id, ttlSeconds, renewedAtMs: granted.callAt, isRevokeRequested: false };
    leases.push(lease);
    return lease;
  }

  async #putKeys(lease: GrantedLease): Promise<boolean> {
    const { records, random } = this.#options;
    const keys = Array.from({ length: 1 + random.integer(3) }, (_, index) => `lease/${lease.id}/${index}`);
    const transaction: Transaction = {
      compare: [],
      success: keys.map((key) => ({ type: "put", key, value: utf8(key), lease: lease.id })),
      failure: [],
    };
    const onRejected = (): void => keys.forEach((key) => records.rejected.add(`${key} ${key}`));
    const put = await this.#call((backend) => backend.transact(transaction), { lease, onRejected });
    if (put === undefined) return false;
    const { callAt, returnAt, value: result } = put;
    records.observations.push({ type: "transact", transaction, result, callAt, returnAt });
    return true;
  }

  /** Renews the lease `times` times. Some renewals are deliberately late. */
  async #keepAlive(lease: GrantedLease, times: number): Promise<void> {
    const { random } = this.#options;
    for (let time = 0; time < times && !this.isStopped; time++) {
      await this.#options.time.pause(lease.ttlSeconds * 1000 * random.between(0, 1.1));
      const renewed = await this.#call((backend) => backend.leases.renew(lease.id), { lease });
      if (renewed !== undefined) lease.renewedAtMs = Math.max(lease.renewedAtMs, renewed.callAt);
    }
  }

  async #revoke(lease: GrantedLease): Promise<void> {
    lease.isRevokeRequested = true;
    const { hasEnded, onViolation } = this.#options;
    const revoked = await this.#call((backend) => backend.leases.revoke(lease.id), { lease });
    if (revoked !== undefined && !hasEnded(lease.id))
      onViolation(
        new Violation(`lease ${lease.id} was reported as revoked, but no machine applied the revocation`),
      );
  }

  /**
   * Calls a random machine. Returns undefined if the call fails or times out. NotFound for an active lease is a
   * violation.
   */
  async #call<T>(
    work: (backend: Backend) => Promise<T>,
    context: { lease?: GrantedLease; onRejected?: () => void } = {},
  ): Promise<{ value: T; callAt: number; returnAt: number } | undefined> {
    const { time, random, records, machines, hasEnded, onViolation } = this.#options;
    const machine = random.pick(machines());
    if (machine?.backend === undefined) {
      context.onRejected?.();
      return undefined;
    }
    const { backend, incarnation } = machine;
    time.steps++;
    const callAt = time.nowMs;
    try {
      // A request to a machine that crashes never gets a response, so the client needs a timeout.
      const value = await Promise.race([work(backend), this.#timeout()]);
      if (machine.incarnation !== incarnation || value === undefined) return undefined;
      records.completed++;
      return { value, callAt, returnAt: time.nowMs };
    } catch (error) {
      if (isExpectedCorruption(error, records)) return undefined;
      if (!(error instanceof StatusError)) throw error;
      if (machine.incarnation !== incarnation) return undefined;
      const { reason, message } = error;
      if (reason === "ServiceUnavailable" || reason === "TooManyRequests") context.onRejected?.();
      else if (reason === "NotFound" && context.lease !== undefined) {
        if (!hasEnded(context.lease.id))
          onViolation(
            new Violation(`lease ${context.lease.id} is active, but ${machine.name} returned NotFound`),
          );
      } else if (reason !== "Timeout") records.unexpected.push(`${reason}: ${message}`);
      return undefined;
    }
  }

  async #timeout(): Promise<undefined> {
    await this.#options.time.pause(60_000);
    return undefined;
  }
}
