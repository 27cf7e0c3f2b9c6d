/**
 * A whole control plane from one seed: the real API over a datastore in memory, the real control loops and
 * scheduler, and nodes that only pretend. People and faults disturb it for a while; it must keep its promises all
 * the time, and afterwards come to what was asked for and be quiet.
 */

import { Violation } from "../violation.ts";
import { AddressSeekers, checkAddresses } from "./addresses.ts";
import { Adversary } from "./adversary.ts";
import type { FaultKind } from "./adversary.ts";
import { unfinished } from "./convergence.ts";
import { checkDevices, DeviceUsers } from "./devices.ts";
import { Kubelets } from "./kubelets.ts";
import { Leaders } from "./leaders.ts";
import { OnceInvariants } from "./once-invariants.ts";
import { checkQuotas, Tenant } from "./quotas.ts";
import { SizeInvariants } from "./size-invariants.ts";
import { Workload } from "./workload.ts";
import { World } from "./world.ts";

const nodeCount = 6;
const faultyMs = 240_000;
/** Longer than the longest pause between attempts, and than a pod takes that waits for a lost node. */
const convergenceLimitMs = 1_800_000;
const quietMs = 90_000;

export interface ControlPlaneOptions {
  trace?: (line: string) => void;
  /** Instead of the kinds of faults that the seed draws. */
  only?: readonly FaultKind[];
  /** Deliberate mistake: writes of former leaders are taken. */
  ignoresFence?: boolean;
}

export interface ControlPlaneReport {
  seed: number;
  /** Transactions of the datastore. */
  steps: number;
  /** From the end of the faults until everything was as asked for. */
  convergedMs: number;
  /** Writes of former leaders that the datastore refused. */
  refusedWrites: number;
  hash: number;
}

export class ControlPlaneSimulation {
  readonly #seed: number;
  readonly #options: ControlPlaneOptions;
  readonly #world: World;
  readonly #sizes: SizeInvariants;
  readonly #leaders: Leaders;
  readonly #kubelets: Kubelets;
  readonly #workload: Workload;
  readonly #tenant: Tenant;
  readonly #deviceUsers: DeviceUsers;

  constructor(seed: number, options: ControlPlaneOptions = {}) {
    this.#seed = seed;
    this.#options = options;
    this.#world = new World(seed, options.trace);
    const { api, backend, clock, truth, logger, trace, admin } = this.#world;
    backend.ignoresFence = options.ignoresFence === true;
    this.#sizes = new SizeInvariants(clock, truth);
    new OnceInvariants(clock, truth, this.#sizes.lostCreations);
    checkQuotas(truth);
    checkDevices(truth);
    checkAddresses(truth);
    this.#leaders = new Leaders({
      api,
      backend,
      clock,
      seed,
      logger,
      trace,
      onLostAnswer: ({ method, path, body }) => {
        if (method === "POST" && path.endsWith("/pods")) this.#noteLostCreation(body);
      },
    });
    this.#kubelets = new Kubelets({
      api,
      clock,
      random: this.#world.stream("kubelets"),
      truth,
      count: nodeCount,
      trace,
    });
    this.#tenant = new Tenant(admin, this.#world.stream("tenant"), truth);
    this.#deviceUsers = new DeviceUsers(admin, this.#world.stream("devices"), truth);
    this.#workload = new Workload({
      client: admin,
      random: this.#world.stream("people"),
      truth,
      sizes: this.#sizes,
      trace,
    });
  }

  /** Rejects with the first broken promise. */
  async run(): Promise<ControlPlaneReport> {
    try {
      await this.#begin();
      await this.#disturb();
      const convergedMs = await this.#converge();
      await this.#beQuiet();
      const { transactions, refusedWrites } = this.#world.backend;
      return {
        seed: this.#seed,
        steps: transactions,
        convergedMs,
        refusedWrites,
        hash: this.#world.truth.hash,
      };
    } finally {
      this.#leaders.close();
      await this.#world.close();
    }
  }

  async #begin(): Promise<void> {
    await this.#world.begin();
    await this.#world.until(this.#kubelets.start());
    this.#leaders.elect();
    await this.#world.pass(2000);
    await this.#world.until(this.#workload.start());
    await this.#world.until(this.#tenant.start());
    await this.#world.until(this.#deviceUsers.start());
  }

  async #disturb(): Promise<void> {
    const random = this.#world.stream("faults");
    const adversary = new Adversary(
      {
        clock: this.#world.clock,
        random,
        leaders: this.#leaders,
        kubelets: this.#kubelets,
        truth: this.#world.truth,
        trace: this.#world.trace,
      },
      this.#options.only,
    );
    void adversary.run();
    const seekers = new AddressSeekers(this.#world);
    const seeking = seekers.run();
    const endMs = this.#world.clock.monotonicMs() + faultyMs;
    const hurryMs = random.between(4000, 20_000);
    while (this.#world.clock.monotonicMs() < endMs) {
      await this.#world.pass(random.between(0, 2 * hurryMs));
      await this.#world.until(this.#workload.act());
      await this.#world.until(this.#tenant.act());
      await this.#world.until(this.#deviceUsers.act());
    }
    this.#world.trace("the faults end");
    adversary.stop();
    seekers.stop();
    await this.#world.until(this.#workload.finish());
    await this.#world.until(this.#tenant.finish());
    await this.#world.until(this.#deviceUsers.finish());
    await this.#world.until(seeking, 60_000);
  }

  /** How long it took. */
  async #converge(): Promise<number> {
    const beganMs = this.#world.clock.monotonicMs();
    for (let left = ["not looked at"]; left.length > 0; left = unfinished(this.#world.truth)) {
      if (this.#world.clock.monotonicMs() - beganMs > convergenceLimitMs)
        throw new Violation(
          `no convergence in ${convergenceLimitMs / 60_000} minutes: ${left.slice(0, 5).join("; ")}`,
        );
      await this.#world.pass(1000);
    }
    return this.#world.clock.monotonicMs() - beganMs;
  }

  /** Whoever has what was asked for has nothing to do. */
  async #beQuiet(): Promise<void> {
    await this.#world.pass(60_000);
    const before = this.#world.truth.changes;
    await this.#world.pass(quietMs);
    const changes = this.#world.truth.changes - before;
    if (changes > 0)
      throw new Violation(
        `${changes} changes after everything was done: ${this.#world.truth.last.slice(-4).join("; ")}`,
      );
    const left = unfinished(this.#world.truth);
    if (left.length > 0) throw new Violation(`it did not stay so: ${left.slice(0, 5).join("; ")}`);
  }

  #noteLostCreation(body: Uint8Array): void {
    const pod = JSON.parse(new TextDecoder().decode(body)) as {
      metadata: { ownerReferences?: { uid: string }[] };
    };
    for (const { uid } of pod.metadata.ownerReferences ?? []) this.#sizes.lostCreations.add(uid);
  }
}
