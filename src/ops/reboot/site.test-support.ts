/** Simulates machines that a rolling reboot acts on, and asserts at each reboot that it is safe. */
import assert from "node:assert/strict";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { factsOf, healthOf, podOn, volumeIn } from "#ops/upgrade/cluster.test-support.ts";
import type { Health } from "#ops/upgrade/health.ts";
import type { NodeFacts } from "#ops/upgrade/steps.ts";
import type { RebootCluster } from "./cluster.ts";
import { planReboot } from "./plan.ts";
import type { RebootRequest } from "./plan.ts";
import type { Reboot } from "./record.ts";

export class Machine {
  readonly name: string;
  reboots = 0;
  isCordoned = false;
  isDrained = false;
  isRebootRequired = true;
  /** How many more rounds of evictions a budget refuses. */
  refusals = 0;
  /** How long the shutdown, the boot, and then the recovery of its volume and its pod take. */
  delaysMs = { shutdown: 3_000, boot: 30_000, volume: 20_000, pod: 20_000 };
  rebootedMs = -Infinity;
  outage = { fromMs: 0, untilMs: 0 };

  constructor(name: string) {
    this.name = name;
  }
}

export class Site implements RebootCluster {
  readonly clock = new SimulatedClock();
  readonly machines = ["a", "b", "c"].map((name) => new Machine(name));
  record: Reboot | undefined;
  isLocked = false;
  /** Called before and after each call. It may throw, as a lost request or response does. */
  disturb = (): void => undefined;

  readonly read = () => this.#call(() => structuredClone(this.record));
  readonly lock = () => this.#call(() => void (this.isLocked = true));
  readonly unlock = () => this.#call(() => void (this.isLocked = false));
  readonly health = () => this.#call(() => this.#health());
  readonly isCordoned = (node: string) => this.#call(() => this.machine(node).isCordoned);
  readonly setCordoned = (node: string, isOn: boolean) =>
    this.#call(() => void (this.machine(node).isCordoned = isOn));
  readonly violations: string[] = [];

  machine(name: string): Machine {
    return this.machines.find((each) => each.name === name)!;
  }

  async plan(request: RebootRequest) {
    const inspected = this.machines.map((each) =>
      this.#isUp(each) ? this.#facts(each) : new Error(`${each.name} is down`),
    );
    return planReboot(inspected, this.#health(), request);
  }

  write(reboot: Reboot): Promise<void> {
    return this.#call(() => {
      assert.equal(reboot.revision, this.record?.revision ?? 0);
      this.record = { ...reboot, revision: reboot.revision + 1 };
    });
  }

  evictPods(node: string): Promise<string | undefined> {
    return this.#call(() => {
      const machine = this.machine(node);
      machine.isDrained = machine.isCordoned && machine.refusals-- <= 0;
      return machine.isDrained ? undefined : "a budget allows no eviction";
    });
  }

  async stepsOf(node: string) {
    const machine = this.machine(node);
    const whileUp = <T>(step: () => T): Promise<T> =>
      this.#call(() => (this.#isUp(machine) ? step() : assert.fail(`${node} is down`)));
    return {
      inspect: () => whileUp(() => this.#facts(machine)),
      reboot: (bootId: string) => whileUp(() => this.#reboot(machine, bootId)),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {}

  #reboot(machine: Machine, bootId: string): void {
    if (bootId !== this.#facts(machine).boot?.id || this.#sinceDown(machine) < 0) return;
    const others = this.machines.filter((each) => each !== machine);
    const { pods, volumes } = this.#health();
    const conditions = {
      "another node is down": others.some((each) => !this.#isUp(each) || this.#sinceDown(each) < 0),
      "a volume has one copy": volumes?.[0]?.status?.phase !== "Healthy",
      "a workload is down": pods.some(({ isReady, node }) => !isReady && node !== machine.name),
      "the node is not drained": !machine.isDrained || !machine.isCordoned,
      "the lock is free": !this.isLocked,
      "the node has been rebooted": machine.reboots > 0,
    };
    this.violations.push(...Object.entries(conditions).flatMap(([text, isTrue]) => (isTrue ? text : [])));
    machine.reboots++;
    machine.isRebootRequired = false;
    machine.rebootedMs = this.clock.monotonicMs();
  }

  #health(): Health {
    const health = healthOf("a", "b", "c");
    const hasRecovered = (each: Machine, part: "volume" | "pod"): boolean =>
      this.#sinceDown(each) < 0 || this.#sinceDown(each) >= each.delaysMs.boot + each.delaysMs[part];
    return {
      leader: "a",
      members: health.members.map((each) => ({ ...each, online: this.#isUp(this.machine(each.name)) })),
      nodes: health.nodes.map((each) => ({ ...each, isReady: this.#isUp(this.machine(each.name)) })),
      pods: this.machines.map((each) => ({ ...podOn(each.name), isReady: hasRecovered(each, "pod") })),
      volumes: [
        volumeIn(this.machines.every((each) => hasRecovered(each, "volume")) ? "Healthy" : "Degraded"),
      ],
    };
  }

  #facts(machine: Machine): NodeFacts {
    const id = String(machine.reboots - Number(this.#sinceDown(machine) < 0));
    return factsOf(machine.name, { boot: { id, isRebootRequired: machine.isRebootRequired } });
  }

  #isUp(machine: Machine): boolean {
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= machine.outage.fromMs && nowMs < machine.outage.untilMs) return false;
    return this.#sinceDown(machine) < 0 || this.#sinceDown(machine) >= machine.delaysMs.boot;
  }

  /** Negative during the shutdown. */
  #sinceDown({ rebootedMs, delaysMs }: Machine): number {
    return this.clock.monotonicMs() - rebootedMs - delaysMs.shutdown;
  }

  async #call<T>(act: () => T): Promise<T> {
    this.disturb();
    const result = act();
    this.disturb();
    return result;
  }
}
