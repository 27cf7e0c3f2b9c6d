/**
 * A simulated client that runs one operation at a time on a random machine and records the results. It writes unique
 * values, so that each write can be identified later. It is part of the datastore simulation, in which each machine
 * runs one Raft member.
 */

import type { Backend, RangeRequest, Transaction, TransactionResult } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { asCorruption } from "#datastore/store/corruption.ts";
import { utf8 } from "#lib/base/utf8.ts";
import type { Operation } from "./linearizability.ts";
import type { ReplicaMachine } from "./replica-machine.ts";
import type { Observation } from "./revision-checker.ts";
import type { SeededRandom } from "./seeded-random.ts";
import type { SimulatedTime } from "./simulated-time.ts";
import type { StoreInput, StoreOutput } from "./store-model.ts";

/** The results recorded by all clients. */
export interface ClientRecords {
  /** Operations on single keys. */
  history: Operation<StoreInput, StoreOutput>[];
  observations: Observation[];
  /** The writes that were definitely rejected, as "KEY VALUE". */
  rejected: Set<string>;
  /** Errors that no client should get. */
  unexpected: string[];
  completed: number;
  /** Returns true if an injected disk fault may have corrupted any machine's state. */
  mayAnyBeCorrupt: () => boolean;
}

/**
 * Returns true for a corruption error that an injected fault explains. Errors from another machine arrive as a
 * StatusError.
 */
export function isExpectedCorruption(error: unknown, { mayAnyBeCorrupt }: ClientRecords): boolean {
  const reportsCorruption =
    error instanceof StatusError && error.message.startsWith("the datastore is corrupt");
  return (reportsCorruption || asCorruption(error) !== undefined) && mayAnyBeCorrupt();
}

export interface ClientProfile {
  maxPauseMs: number;
  maxValueBytes: number;
}

const keys = ["a", "b", "c", "d"];
/** These keys are always written together, so a reader that sees different values has seen a partial transaction. */
const pair = ["x", "y"];

export class StoreClient {
  readonly number: number;
  isStopped = false;
  readonly #random: SeededRandom;
  readonly #time: SimulatedTime;
  readonly #records: ClientRecords;
  readonly #profile: ClientProfile;
  #counter = 0;
  /** The last value read for each key, used as the expected value in compare-and-swap. */
  readonly #lastValues = new Map<string, string>();
  #pairRevision = 0;
  #seenRevision = 1;

  constructor(
    number: number,
    options: { random: SeededRandom; time: SimulatedTime; records: ClientRecords; profile: ClientProfile },
  ) {
    this.number = number;
    this.#random = options.random;
    this.#time = options.time;
    this.#records = options.records;
    this.#profile = options.profile;
  }

  start(machines: () => ReplicaMachine[]): void {
    this.#time.after(this.#random.between(1, this.#profile.maxPauseMs), () => {
      if (this.isStopped) return;
      this.#time.steps++;
      const machine = this.#random.pick(machines());
      if (machine === undefined) this.start(machines);
      else void this.#runRandomOperation(machine).finally(() => this.start(machines));
    });
  }

  /** Runs one operation on one key. Resolves to true if it succeeded. */
  async perform(machine: ReplicaMachine, input: StoreInput): Promise<boolean> {
    const { history } = this.#records;
    const operation: (typeof history)[0] = {
      client: this.number,
      input,
      output: undefined,
      callAt: this.#time.nowMs,
      returnAt: Infinity,
    };
    history.push(operation);
    const outcome = await this.#call(machine, (backend) => this.#execute(backend, input));
    if (outcome.type === "rejected") history.splice(history.indexOf(operation), 1);
    if (outcome.type === "rejected" && "value" in input) {
      this.#records.rejected.add(`${input.key} ${input.value}`);
    }
    if (outcome.type !== "success") return false;
    operation.output = outcome.value;
    operation.returnAt = this.#time.nowMs;
    if (outcome.value.value !== undefined) this.#lastValues.set(input.key, outcome.value.value);
    return true;
  }

  #runRandomOperation(machine: ReplicaMachine): Promise<unknown> {
    const kind = this.#random.integer(14);
    if (kind < 10) return this.perform(machine, this.#nextInput(kind));
    if (kind < 12) return this.#writePair(machine);
    return this.#list(machine);
  }

  #nextInput(kind: number): StoreInput {
    const key = this.#random.pick(keys) ?? "a";
    const value = this.#nextValue();
    if (kind < 4) return { type: "get", key };
    if (kind < 7) return { type: "put", key, value };
    if (kind < 8) return { type: "delete", key };
    return { type: "swap", key, expected: this.#lastValues.get(key) ?? "", value };
  }

  #nextValue(): string {
    const label = `${this.number}.${this.#counter++}`;
    return label.padEnd(this.#random.integer(this.#profile.maxValueBytes), "-");
  }

  async #writePair(machine: ReplicaMachine): Promise<void> {
    const value = this.#nextValue();
    const transaction: Transaction = {
      compare: this.#random.chance(0.5)
        ? [{ key: "x", operator: "=", target: "mod", number: this.#pairRevision }]
        : [],
      success: pair.map((key) => ({ type: "put", key, value: utf8(value) })),
      failure: [{ type: "range", request: { key: "x" } }],
    };
    const outcome = await this.#call(machine, (backend) => this.#transact(backend, transaction));
    if (outcome.type === "rejected") for (const key of pair) this.#records.rejected.add(`${key} ${value}`);
    if (outcome.type !== "success") return;
    const [first] = outcome.value.results;
    if (outcome.value.succeeded) this.#pairRevision = outcome.value.revision;
    else if (first?.type === "range") this.#pairRevision = first.result.kvs[0]?.modRevision ?? 0;
  }

  /** Lists all keys with a linearizable, serializable or historical read. */
  async #list(machine: ReplicaMachine): Promise<void> {
    const request: RangeRequest = { key: "\0", end: "\0" };
    // A serializable read requests no revision, because a lagging replica may not have reached it.
    if (this.#random.chance(0.3)) request.serializable = true;
    else if (this.#random.chance(0.4)) {
      request.revision = Math.max(1, this.#seenRevision - this.#random.integer(10));
    }
    await this.#call(machine, (backend) => this.#range(backend, request));
  }

  async #execute(backend: Backend, input: StoreInput): Promise<StoreOutput> {
    const { key } = input;
    if (input.type === "get") {
      const { kvs } = await this.#range(backend, { key });
      return { value: text(kvs[0]?.value) };
    }
    if (input.type === "delete") {
      await this.#transact(backend, { compare: [], success: [{ type: "delete", key }], failure: [] });
      return {};
    }
    const put = { type: "put" as const, key, value: utf8(input.value) };
    if (input.type === "put") {
      await this.#transact(backend, { compare: [], success: [put], failure: [] });
      return {};
    }
    const { succeeded } = await this.#transact(backend, {
      compare: [
        input.expected === ""
          ? { key, operator: "=", target: "version", number: 0 }
          : { key, operator: "=", target: "value", value: utf8(input.expected) },
      ],
      success: [put],
      failure: [],
    });
    return { succeeded };
  }

  async #range(backend: Backend, request: RangeRequest) {
    const callAt = this.#time.nowMs;
    const result = await backend.range(request);
    this.#observe(() => ({ type: "range", request, result, callAt, returnAt: this.#time.nowMs }));
    return result;
  }

  async #transact(backend: Backend, transaction: Transaction): Promise<TransactionResult> {
    const callAt = this.#time.nowMs;
    const result = await backend.transact(transaction);
    this.#observe(() => ({ type: "transact", transaction, result, callAt, returnAt: this.#time.nowMs }));
    return result;
  }

  #observation: (() => Observation) | undefined;

  #observe(create: () => Observation): void {
    this.#observation = create;
  }

  /** Runs a call and classifies its outcome. If the machine crashes during the call, the outcome is unknown. */
  async #call<T>(
    machine: ReplicaMachine,
    work: (backend: Backend) => Promise<T>,
  ): Promise<{ type: "success"; value: T } | { type: "rejected" | "unknown" }> {
    const { backend, incarnation } = machine;
    if (backend === undefined) return { type: "rejected" };
    this.#observation = undefined;
    try {
      const value = await work(backend);
      if (machine.incarnation !== incarnation) return { type: "unknown" };
      const observation = this.#observation as (() => Observation) | undefined;
      if (observation !== undefined) {
        const observed = observation();
        this.#records.observations.push(observed);
        this.#seenRevision = Math.max(this.#seenRevision, observed.result.revision);
      }
      this.#records.completed++;
      return { type: "success", value };
    } catch (error) {
      if (isExpectedCorruption(error, this.#records)) return { type: "unknown" };
      if (!(error instanceof StatusError)) throw error;
      if (machine.incarnation !== incarnation) return { type: "unknown" };
      // These errors guarantee that the write was not applied and never will be.
      if (error.reason === "ServiceUnavailable" || error.reason === "TooManyRequests")
        return { type: "rejected" };
      const isExpected = error.reason === "Timeout" || error.reason === "Expired";
      if (!isExpected) this.#records.unexpected.push(`${error.reason}: ${error.message}`);
      return { type: "unknown" };
    }
  }
}

function text(value: Uint8Array | undefined): string {
  return new TextDecoder().decode(value);
}
