import assert from "node:assert/strict";
import { test } from "node:test";
import { sleep } from "#lib/async/wait.ts";
import { runWithClock } from "#ops/upgrade/cluster.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import type { AgentContext } from "../context.ts";
import { podOf } from "../plan/pod-fixture.test-support.ts";
import { stopWithin } from "./fencing.ts";

async function isUnmountedAfterStop(unmountMs: number): Promise<boolean> {
  const clock = new SimulatedClock();
  let isUnmounted = false;
  const context = {
    clock,
    cache: { view: () => ({ containers: [], sandboxes: [] }) },
    volumes: { release: () => sleep(unmountMs, { clock }).then(() => (isUnmounted = true)) },
  } as unknown as AgentContext;
  return runWithClock(
    clock,
    stopWithin(context, podOf({}), 20).then(() => isUnmounted),
  );
}

test("stopping a covered pod includes unmounting its volumes", async () => {
  assert.equal(await isUnmountedAfterStop(1000), true);
});

test("an unmount that hangs does not hold up the stop", async () => {
  assert.equal(await isUnmountedAfterStop(10_000), false);
});
