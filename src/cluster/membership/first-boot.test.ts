import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { planFirstBoot } from "./first-boot.ts";
import type { FounderState } from "./first-boot.ts";

interface Machine {
  address: string;
  isOn: boolean;
  /** A slow machine has a node that does not serve yet. */
  isServing: boolean;
  cluster?: number;
}

/** Founders, and one more machine from the same image. */
class Site {
  readonly machines: Machine[];
  readonly #founders: string[];
  #clusters = 0;

  constructor(founders: number) {
    this.machines = Array.from({ length: founders + 1 }, (_, index) => ({
      address: `10.0.0.${index}`,
      isOn: false,
      isServing: false,
    }));
    this.#founders = this.machines.slice(0, founders).map(({ address }) => address);
  }

  /** One round of `trivet up`, in which the messages to the machines in the bit set `lost` are dropped. */
  run(machine: Machine, lost = 0): void {
    if (!machine.isOn) return;
    if (machine.cluster !== undefined) return void (machine.isServing = true);
    const founders = this.machines.slice(0, this.#founders.length);
    const stateOf = ({ isOn, isServing, cluster }: Machine, index: number): FounderState =>
      !isOn || lost & (1 << index)
        ? "silent"
        : cluster === undefined
          ? "empty"
          : isServing
            ? "cluster"
            : "silent";
    const states = new Map(founders.map((each, index) => [each.address, stateOf(each, index)]));
    const { action } = planFirstBoot(states, founders.includes(machine) ? machine.address : undefined);
    if (action === "join")
      machine.cluster = founders.find(({ address }) => states.get(address) === "cluster")!.cluster!;
    if (action !== "create") return;
    assert.ok(
      founders.every(({ cluster }) => cluster === undefined),
      "a second cluster was created",
    );
    machine.cluster = ++this.#clusters;
  }
}

const event = fc.record({
  kind: fc.constantFrom("run", "run", "run", "run", "boot", "boot", "power off", "replace"),
  index: fc.nat(),
  lost: fc.oneof(fc.constant(0), fc.nat(31)),
});

test("founders form one cluster in any order, whatever is slow, cut off, powered off or replaced", async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 5 }),
      fc.array(event, { maxLength: 200, size: "max" }),
      (count, events) => {
        const site = new Site(count);
        for (const { kind, index, lost } of events) {
          const machine = site.machines[index % site.machines.length]!;
          if (kind === "run") site.run(machine, lost);
          else if (kind === "boot") machine.isOn = true;
          else Object.assign(machine, { isOn: false, isServing: false });
          if (kind === "replace") delete machine.cluster;
        }
        for (const machine of site.machines) machine.isOn = true;
        for (let round = 0; round < 3; round++) for (const machine of site.machines) site.run(machine);
        assert.ok(site.machines.every(({ cluster }) => cluster !== undefined));
        assert.equal(new Set(site.machines.slice(0, count).map(({ cluster }) => cluster)).size, 1);
      },
    ),
    { numRuns: 1000 },
  );
});
