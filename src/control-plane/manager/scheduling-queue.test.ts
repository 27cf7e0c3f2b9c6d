/**
 * Runs the golden scenarios in `testdata/scheduling-queue.txt`. The format is that of
 * `controllers/scenario.test-support.ts`, and UPDATE_GOLDEN=1 regenerates the output after each "----".
 *
 *   add POD [PRIORITY]     adds a pod, or reports an update that may help it
 *   reject POD PLUGIN...   fails the attempt; "error" means an error, and no plugin means an unknown cause
 *   change CHANGE...       reports cluster changes
 *   remove POD             removes a pod
 *   within 10s             advances the clock, and prints the pods that were dequeued
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { runBlock } from "#control-plane/controllers/scenario.test-support.ts";
import type { ClusterChange } from "#control-plane/scheduler/queueing-hints.ts";
import { assertGolden } from "#lib/testing/golden.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { SchedulingQueue } from "./scheduling-queue.ts";

const path = join(import.meta.dirname, "testdata", "scheduling-queue.txt");

test("the scheduling queue matches its golden scenarios", async () => {
  const recorded = readFileSync(path, "utf8");
  let scenario = new Scenario();
  const results: string[] = [];
  for (const block of recorded.trimEnd().split(/\n\n+/)) {
    if (block.startsWith("# ")) scenario = new Scenario();
    const output = await scenario.run(block);
    results.push(runBlock(block, () => output));
  }
  const actual = `${results.join("\n\n")}\n`;
  assertGolden(path, actual);
});

class Scenario {
  readonly #clock = new SimulatedClock();
  readonly #queue = new SchedulingQueue(this.#clock);
  readonly #dequeued: string[] = [];
  #isWorking = false;

  async #work(): Promise<void> {
    for (let pod = await this.#queue.take(); pod !== undefined; pod = await this.#queue.take())
      this.#dequeued.push(pod);
  }

  /** Runs all commands of a block, and returns the output of the last. */
  async run(block: string): Promise<string[]> {
    let output: string[] = [];
    for (const line of block.split("\n")) {
      if (line === "----") break;
      if (!line.startsWith("#")) output = await this.#command(line.split(" "));
    }
    return output;
  }

  async #command([verb, ...words]: string[]): Promise<string[]> {
    const [first = "", ...rest] = words;
    switch (verb) {
      case "add":
        this.#queue.add(first, Number(rest[0] ?? 0));
        return [];
      case "remove":
        this.#queue.remove(first);
        return [];
      case "reject":
        this.#queue.failed(first, rest[0] === "error" ? "error" : new Set(rest));
        return [];
      case "change":
        for (const each of words) this.#queue.changed(each as ClusterChange);
        return [];
      case "within": {
        if (!this.#isWorking) void this.#work();
        this.#isWorking = true;
        const endMs = this.#clock.monotonicMs() + Number.parseFloat(first) * 1000;
        await this.#clock.runUntil(endMs, () => this.#dequeued.length);
        const dequeued = this.#dequeued.splice(0);
        return [dequeued.length === 0 ? "none" : dequeued.join(", ")];
      }
      default:
        throw new Error(`unknown command: ${verb}`);
    }
  }
}
