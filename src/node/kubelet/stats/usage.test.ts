import assert from "node:assert/strict";
import { pbkdf2Sync } from "node:crypto";
import { test } from "node:test";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import type { AgentContext } from "../context.ts";
import { UsageReader } from "./usage.ts";
import type { NodeView } from "./usage.ts";

test("a reading soon after another one keeps the CPU rate, but has the current counter", async () => {
  const reader = new UsageReader({ clock: new SimulatedClock() } as unknown as AgentContext, {} as NodeView);
  const first = (await reader.process(process.pid))!;
  const start = process.cpuUsage();
  while (process.cpuUsage(start).user < 50_000) pbkdf2Sync("", "", 1000, 32, "sha256");
  const second = (await reader.process(process.pid))!;
  assert.equal(second.cpuNanoCores, first.cpuNanoCores);
  assert.ok(second.cpuNanoSeconds > first.cpuNanoSeconds);
});
