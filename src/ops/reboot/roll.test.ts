import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { drive } from "./driver.ts";
import { describeReboot } from "./record.ts";
import { Site } from "./site.test-support.ts";

const allDay = "00:00-00:00";

/** Starts a new driver after each failure, as the leader does. */
async function run(site: Site, window?: string): Promise<void> {
  for (let isDone = false; !isDone;) {
    const driver = drive(site, window).then(
      () => (isDone = true),
      () => false,
    );
    while ((await Promise.race([driver, turn()])) === undefined)
      site.clock.time.step(site.clock.time.nowMs + 2_000);
  }
}

async function start(site: Site): Promise<void> {
  const { reboot, blockers } = await site.plan({ onlyRequired: false, timeoutMs: 300_000 });
  assert.deepEqual(blockers, []);
  await site.write({ ...reboot, revision: 0 });
}

const rebootsIn = (site: Site) => site.machines.map(({ reboots }) => reboots);

test("whatever fails, no reboot is unsafe, and the result is true", async () => {
  const delayMs = fc.oneof({ weight: 12, arbitrary: fc.nat(60_000) }, fc.constant(Infinity));
  const machine = fc.record({
    isCordoned: fc.boolean(),
    refusals: delayMs.map((ms) => ms / 2_000),
    delaysMs: fc.record({ shutdown: fc.nat(20_000), boot: delayMs, volume: delayMs, pod: delayMs }),
    outage: fc
      .tuple(fc.integer({ min: 1, max: 400_000 }), delayMs)
      .map(([fromMs, ms]) => ({ fromMs, untilMs: fromMs + ms })),
  });
  const scenario = fc.record({
    machines: fc.tuple(machine, machine, machine),
    failingCalls: fc.array(fc.nat(3_000), { maxLength: 60, size: "max" }),
    cancelAt: fc.nat(8_000),
  });
  const endings = new Set();
  await fc.assert(
    fc.property(scenario, async ({ machines, failingCalls, cancelAt }) => {
      const site = new Site();
      const startMs = site.clock.monotonicMs();
      for (const [index, each] of machines.entries()) {
        const outage = { fromMs: startMs + each.outage.fromMs, untilMs: startMs + each.outage.untilMs };
        Object.assign(site.machines[index]!, each, { outage });
      }
      await start(site);
      let calls = 0;
      site.disturb = () => {
        if (++calls === cancelAt)
          site.record = { ...site.record!, revision: site.record!.revision + 1, isCancelRequested: true };
        if (failingCalls.includes(calls)) throw new Error("the connection was lost");
      };

      await run(site);

      const { state, reason } = site.record!;
      endings.add(state);
      assert.deepEqual(site.violations, []);
      assert.equal(site.isLocked, false);
      assert.deepEqual(
        site.machines.map((each) => each.isCordoned),
        machines.map((each) => each.isCordoned),
      );
      if (state === "done") assert.deepEqual(rebootsIn(site), [1, 1, 1]);
      const hasLastingFault = machines.some((each) =>
        [each.refusals, ...Object.values(each.delaysMs), each.outage.untilMs].includes(Infinity),
      );
      if (state === "failed") assert.ok(hasLastingFault && reason, String(reason));
    }),
    { numRuns: 150 },
  );
  assert.ok(endings.has("done") && endings.has("failed"));
});

test("a node that does not return stops the reboot, and automatic ones too", async () => {
  const site = new Site();
  site.machine("b").delaysMs.boot = Infinity;
  await run(site, allDay);
  assert.match(describeReboot(site.record!)!, /^stopped, because b has not returned/);

  site.machine("b").delaysMs.boot = 0;
  await run(site, allDay);
  assert.deepEqual(rebootsIn(site), [0, 1, 0]);
});

test("a window reboots only the nodes that ask, and waits while a node is down", async () => {
  const site = new Site();
  site.machine("b").isRebootRequired = false;
  site.machine("b").outage = { fromMs: 0, untilMs: Infinity };
  await run(site, allDay);
  assert.equal(describeReboot(site.record!), "postponed, because b is down");

  site.machine("b").outage.untilMs = 0;
  await run(site, allDay);
  assert.deepEqual(
    [site.record?.state, site.record?.rebooted, rebootsIn(site)],
    ["done", ["c", "a"], [1, 0, 1]],
  );
});

test("no drain begins after the window has closed", async () => {
  const site = new Site();
  const timeIn = (ms: number) => new Date(site.clock.nowMs() + ms).toISOString().slice(11, 16);
  site.machine("b").delaysMs.boot = 180_000;
  await run(site, `${timeIn(0)}-${timeIn(120_000)}`);
  assert.deepEqual([site.record?.state, rebootsIn(site)], ["done", [0, 1, 0]]);
});

test("a workload that was broken at the start is not waited for", async () => {
  const site = new Site();
  Object.assign(site.machine("a"), {
    rebootedMs: -1e9,
    delaysMs: { shutdown: 0, boot: 0, volume: 0, pod: Infinity },
  });
  await start(site);
  await run(site);
  assert.deepEqual([site.record?.state, rebootsIn(site)], ["done", [1, 1, 1]]);
});
