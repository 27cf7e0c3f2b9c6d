import assert from "node:assert/strict";
import { test } from "node:test";
import { assert as assertInvariant } from "#lib/base/assert.ts";
import { StatusError } from "#lib/base/errors.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { Controller, Plan } from "#control-plane/controllers/controller.ts";
import { pods } from "#kube/kinds/resources.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { ControlLoop, yieldToEventLoop } from "./control-loop.ts";
import type { Executor } from "./executor.ts";
import type { SharedView } from "./shared-view.ts";

test("a plan does not continue after the loop is stopped", async () => {
  const steps: string[] = [];
  const controller: Controller = {
    name: "test",
    triggers: [],
    writes: [],
    *plan(): Plan {
      steps.push("first");
      yield { type: "discover" };
      steps.push("second");
    },
  };
  let respond: (() => void) | undefined;
  const executor = {
    execute: () => new Promise<void>((resolve) => (respond = resolve)),
  } as unknown as Executor;
  const errors: string[] = [];
  const logger = { debug() {}, info() {}, warn() {}, error: (text: string) => void errors.push(text) };
  const view = {} as SharedView;
  const loop = new ControlLoop({ controller, view, executor, clock: systemClock, logger });
  loop.start();
  loop.add("key");
  while (respond === undefined) await yieldToEventLoop();
  loop.stop();
  respond();
  await yieldToEventLoop();
  await yieldToEventLoop();
  assert.deepEqual(steps, ["first"]);
  assert.deepEqual(errors, []);
});

test("a plan that fails because the namespace is terminating is not retried", async () => {
  const attempts = { active: 0, terminating: 0 };
  const controller: Controller = {
    name: "test",
    triggers: [],
    writes: [],
    // oxlint-disable-next-line require-yield
    *plan(_view, key): Plan {
      attempts[key as keyof typeof attempts] += 1;
      const causes = key === "terminating" ? [{ reason: "NamespaceTerminating" }] : [];
      throw new StatusError("Forbidden", "no", { details: { causes } });
    },
  };
  const options = {
    controller,
    view: {} as SharedView,
    executor: {} as Executor,
    clock: systemClock,
    logger: silentLogger,
  };
  const loop = new ControlLoop(options);
  loop.start();
  loop.add("active");
  loop.add("terminating");
  while (attempts.active < 4) await yieldToEventLoop();
  loop.stop();
  assert.equal(attempts.terminating, 1);
});

test("a failed assertion ends only that plan, which is logged and retried while other keys continue", async () => {
  const executed: string[] = [];
  const controller: Controller = {
    name: "test",
    triggers: [],
    writes: [],
    *plan(_view, key): Plan {
      assertInvariant(key !== "broken", "the invariant");
      yield { type: "getPath", path: key, query: {} };
    },
  };
  const executor = {
    execute: async ({ path }: { path: string }) => executed.push(path),
  } as unknown as Executor;
  const errors: string[] = [];
  const logger = {
    debug() {},
    info() {},
    warn() {},
    error: (...line: unknown[]) => void errors.push(JSON.stringify(line)),
  };
  const loop = new ControlLoop({ controller, view: {} as SharedView, executor, clock: systemClock, logger });
  loop.start();
  loop.add("broken");
  loop.add("healthy");
  while (errors.length < 2 || executed.length === 0) await yieldToEventLoop();
  loop.stop();
  assert.deepEqual(executed, ["healthy"]);
  assert.match(errors[1]!, /"key":"broken","failures":2,"error":"the invariant"/);
});

test("a burst causes no more writes on a slow server than on a fast one", async () => {
  /** 50 changes arrive at the rate at which the server writes. */
  async function countWrites(writeMs: number): Promise<number> {
    const clock = new SimulatedClock();
    let writes = 0;
    const controller: Controller = {
      name: "test",
      triggers: [],
      writes: [],
      cooldownMs: 20,
      batchesUnderLoad: true,
      *plan(): Plan {
        writes++;
        yield { type: "update", resource: pods, object: { metadata: {} } };
      },
    };
    const executor = { execute: () => clock.sleep(writeMs) } as unknown as Executor;
    const loop = new ControlLoop({
      controller,
      view: {} as SharedView,
      executor,
      clock,
      logger: silentLogger,
    });
    loop.start();
    for (let change = 0; change < 50; change++) clock.setTimer(change * writeMs, () => loop.add("key"));
    await clock.runUntil(10_000, () => writes);
    loop.stop();
    return writes;
  }
  assert.deepEqual([await countWrites(1), await countWrites(40)], [4, 4]);
});
