/** Three machines with real files, and a client that knows every write that they have acknowledged. */

import { setImmediate } from "node:timers/promises";
import { join } from "node:path";
import type { Transaction } from "#lib/backend/backend.ts";
import type { JoinGrant } from "#datastore/replica/types.ts";
import { SeededRandom } from "../seeded-random.ts";
import { SimulatedLinks } from "../simulated-links.ts";
import { SimulatedTime } from "../simulated-time.ts";
import { SimulatedNetwork } from "../simulated-transport.ts";
import { Violation } from "../violation.ts";
import { FileMachine } from "./machine.ts";

export const keys = Array.from({ length: 120 }, (_, at) => `/registry/configmaps/default/object-${at}`);
const allKeys = { key: "/", end: "0" };

export class FileCluster {
  readonly time = new SimulatedTime();
  readonly machines: FileMachine[];
  /** The acknowledged value of each existing key. */
  readonly values: Map<string, string>;
  readonly #random: SeededRandom;

  constructor(
    directory: string,
    seed: number,
    values: ReadonlyMap<string, string>,
    trace: (line: string) => void,
  ) {
    const { time } = this;
    const random = (this.#random = new SeededRandom(seed, "cluster"));
    const network = new SimulatedNetwork(time, new SimulatedLinks(random), random);
    const world = {
      time,
      network,
      random,
      isRemoved: (id: string) =>
        this.machines.some(({ replica }) => replica?.node.view.cluster().removed.includes(id)),
      trace: (line: string) => trace(`${time.nowMs.toFixed(0)} ${line}`),
    };
    this.machines = ["n1", "n2", "n3"].map((name) => new FileMachine(name, join(directory, name), world));
    this.values = new Map(values);
  }

  async bootstrap(): Promise<void> {
    const [first, ...others] = this.machines as [FileMachine, ...FileMachine[]];
    const record = (name: string) => ({ name, apiAddress: "", failureDomain: "" });
    await first.start({ type: "bootstrap", member: record(first.name) });
    for (const machine of others) {
      const member = { ...record(machine.name), address: `${machine.name}:1` };
      const grant = (await this.during(first.replica!.node.admin("addMember", member))) as JoinGrant;
      await machine.start({ type: "join", grant });
    }
    await this.untilHealthy();
  }

  get leader(): FileMachine | undefined {
    return this.machines.find(({ replica }) => replica?.node.replica.leadership.leading);
  }

  /** Waits until all machines are voters that know of no problem. */
  untilHealthy(): Promise<void> {
    const isHealthy = ({ replica }: FileMachine): boolean => {
      if (replica === undefined || replica.node.replica.stopped) return false;
      const { highlyAvailable, corruption, members, memberId } = replica.node.status();
      const isVoter = members.some(({ id, role }) => id === memberId && role === "voter");
      return (
        highlyAvailable && isVoter && corruption === undefined && members.every((each) => !each.stateMismatch)
      );
    };
    return this.until(() => this.machines.every(isHealthy), "three healthy voters");
  }

  /**
   * Puts or deletes a random key through `first`, if it still has its known value. After a failure, repeats the write
   * through `fallback` until that acknowledges it.
   */
  async write(first: FileMachine, fallback = first, isResultChecked = true): Promise<void> {
    const key = this.#random.pick(keys)!;
    const value = this.#random.chance(0.15)
      ? undefined
      : `${this.time.nowMs} `.padEnd(this.#random.pick([30, 30, 400])!, "x");
    const known = this.values.get(key);
    const change = (expected: Transaction["compare"]): Transaction => ({
      compare: expected,
      success: [
        value === undefined ? { type: "delete", key } : { type: "put", key, value: Buffer.from(value) },
      ],
      failure: [],
    });
    const isKnown: Transaction["compare"][number] =
      known === undefined
        ? { key, target: "version", operator: "=", number: 0 }
        : { key, target: "value", operator: "=", value: Buffer.from(known) };
    let result = await this.attempt(first.replica?.backend.transact(change([isKnown])));
    if (result?.succeeded === false && isResultChecked)
      throw new Violation(`${first.name} rejected a write that expected the acknowledged value of ${key}`);
    for (const deadlineMs = this.time.nowMs + 10_000; result?.succeeded !== true; await this.runFor(10)) {
      if (this.time.nowMs > deadlineMs) throw new Violation(`${fallback.name} has stopped serving writes`);
      result = await this.attempt(fallback.replica?.backend.transact(change([])));
    }
    if (value === undefined) this.values.delete(key);
    else this.values.set(key, value);
  }

  /** Lists all keys, and gets some. Returns false if the machine failed a request, and throws on wrong data. */
  async read(machine: FileMachine): Promise<boolean> {
    const requests = [allKeys, ...Array.from({ length: 10 }, () => ({ key: this.#random.pick(keys)! }))];
    const results =
      (await this.attempt(
        Promise.all(requests.map((each) => orUndefined(machine.replica?.backend.range(each)))),
      )) ?? [];
    for (const [at, request] of requests.entries()) {
      const found = results[at]?.kvs.map(({ key, value }) => `${key}=${Buffer.from(value).toString()}`);
      const expected = [...this.values].filter(([key]) => request === allKeys || key === request.key);
      if (
        found !== undefined &&
        found.toSorted().join() !==
          expected
            .map((pair) => pair.join("="))
            .toSorted()
            .join()
      )
        throw new Violation(`${machine.name} served wrong data for ${request.key}`);
    }
    return requests.every((_, at) => results[at] !== undefined);
  }

  /** Resolves to undefined if the request fails, or if its process ends without a response. */
  attempt<T>(request: Promise<T> | undefined): Promise<T | undefined> {
    return this.during(Promise.race([orUndefined(request), this.time.pause(5000).then(() => undefined)]));
  }

  async during<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const settle = () => (isSettled = true);
    promise.then(settle, settle);
    await this.#settle();
    for (const deadlineMs = this.time.nowMs + 60_000; !isSettled;)
      if (!(await this.#step(deadlineMs))) throw new Violation("no progress: a call never returned");
    return promise;
  }

  async until(condition: () => boolean, description: string): Promise<void> {
    for (const deadlineMs = this.time.nowMs + 120_000; !condition(); await this.runFor(100))
      if (this.time.nowMs > deadlineMs) throw new Violation(`no progress: waited for ${description}`);
  }

  async runFor(ms: number): Promise<void> {
    const untilMs = this.time.nowMs + ms;
    await this.#settle();
    while (await this.#step(untilMs));
  }

  async #step(untilMs: number): Promise<boolean> {
    const hasMore = this.time.step(untilMs);
    this.time.steps++;
    await this.#settle();
    return hasMore;
  }

  /** File operations take no simulated time. */
  async #settle(): Promise<void> {
    do await setImmediate();
    while (process.getActiveResourcesInfo().some((name) => /^FSReq|CloseReq$/.test(name)));
  }
}

async function orUndefined<T>(request: Promise<T> | undefined): Promise<T | undefined> {
  return request?.catch(() => undefined);
}
