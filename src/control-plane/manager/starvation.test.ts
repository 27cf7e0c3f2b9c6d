/** Failing and hanging keys must not delay new work. All times are simulated. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { requeueAfter } from "#control-plane/controllers/controller.ts";
import type { Controller } from "#control-plane/controllers/controller.ts";
import { namespaceController } from "#control-plane/controllers/namespace.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { ControlLoop } from "./control-loop.ts";
import { Executor } from "./executor.ts";
import type { SharedView } from "./shared-view.ts";

const secrets = {
  group: "",
  version: "v1",
  plural: "secrets",
  kind: "Secret",
  namespaced: true,
  hasScale: false,
  verbs: ["list", "delete"],
};

test("namespaces that are stuck behind a dead APIService do not delay another", async (t) => {
  const loop = startLoop(t, { ...namespaceController, triggers: [], reads: [] }, 900);
  await loop.addFailing(272, 120_000);
  assert.equal((await loop.requestTimesOfNewKey())[0], 0);
});

for (const [title, failsAfterMs] of [
  ["fail quickly", 200],
  ["time out", 30_000],
  ["hang", 1e9],
] as const) {
  test(`keys that ${title} delay neither a new key nor its timer`, async (t) => {
    const loop = startLoop(t, periodicController(1), failsAfterMs);
    await loop.addFailing(50, 60_000);
    assert.deepEqual((await loop.requestTimesOfNewKey()).slice(0, 2), [0, 5000]);
  });
}

test("the number of hanging requests is bounded", async (t) => {
  const loop = startLoop(t, periodicController(5), 1e9);
  await loop.addFailing(200, 60_000);
  assert.equal(loop.requests.peak, 5 + 64);
});

function periodicController(concurrency: number): Controller {
  return {
    name: "test",
    triggers: [],
    writes: [],
    concurrency,
    *plan(_view, key) {
      yield { type: "list", resource: secrets, namespace: key };
      yield* requeueAfter(5000);
    },
  };
}

/** Every namespace is terminating. Lists fail after the given time, except in the namespace "new". */
function startLoop(t: TestContext, controller: Controller, failsAfterMs: number) {
  const clock = new SimulatedClock();
  const requests = { open: 0, peak: 0 };
  const timesMs: number[] = [];
  const get = (_resource: unknown, _namespace: unknown, name: string) => ({
    metadata: { name, deletionTimestamp: "2020-01-01T00:00:00Z" },
    spec: { finalizers: ["kubernetes"] },
    status: {},
  });
  const client = {
    get,
    update: (_resource: unknown, object: unknown) => Promise.resolve(object),
    async list(_resource: unknown, { namespace }: { namespace: string }) {
      requests.peak = Math.max(requests.peak, requests.open + 1);
      if (namespace === "new") {
        timesMs.push(clock.monotonicMs());
        return { items: [] };
      }
      requests.open++;
      await clock.sleep(failsAfterMs);
      requests.open--;
      throw new StatusError("ServiceUnavailable", "the server is down");
    },
  } as unknown as ApiClient;
  const view = { apply() {}, get } as unknown as SharedView;
  const discover = () => Promise.resolve({ resources: [secrets], failures: { "dead.example/v1": "down" } });
  const executor = new Executor({ client, view, clock, logger: silentLogger, fenceTerm: 1, discover });
  const loop = new ControlLoop({ controller, view, executor, clock, logger: silentLogger });
  const runFor = (durationMs: number) => clock.runUntil(clock.monotonicMs() + durationMs, () => 0);
  loop.start();
  t.after(() => loop.stop());
  return {
    requests,
    addFailing(count: number, runForMs: number): Promise<void> {
      for (let index = 0; index < count; index++) loop.add(`failing-${index}`);
      return runFor(runForMs);
    },
    async requestTimesOfNewKey(): Promise<number[]> {
      const startMs = clock.monotonicMs();
      loop.add("new");
      await runFor(60_000);
      return timesMs.map((each) => each - startMs);
    },
  };
}
