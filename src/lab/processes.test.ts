import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";

import { childrenOf, identifyProcess, isAlive, signal, waitForExit } from "./processes.ts";

test("a process is identified by its PID and start time", async () => {
  const child = spawn("sleep", ["1000"], { stdio: "ignore" });
  await once(child, "spawn");
  const id = identifyProcess(child.pid!)!;
  assert.ok(isAlive(id));
  assert.ok(!isAlive({ ...id, startTicks: id.startTicks + 1 }), "another process with the same pid");
  assert.ok(!isAlive({ ...id, bootId: "earlier" }), "a process of an earlier boot");
  assert.ok(childrenOf(process.pid).some(({ pid }) => pid === child.pid));
  signal(id, "SIGKILL");
  assert.ok(await waitForExit(id, 5_000));
  signal(id, "SIGKILL");
});
