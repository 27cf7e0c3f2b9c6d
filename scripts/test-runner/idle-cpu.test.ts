import assert from "node:assert/strict";
import os from "node:os";
import { test } from "node:test";
import { hasIdleCpu } from "./idle-cpu.ts";

test("there is room for a test if half a core is idle, summed over all cores", async (t) => {
  const times = { idle: 1000 };
  t.mock.method(os, "cpus", () => [{ times }, { times }]);
  const measureWith = (idleMsPerCore: number) => {
    const result = hasIdleCpu(20);
    times.idle += idleMsPerCore;
    return result;
  };
  assert.equal(await measureWith(4), false);
  assert.equal(await measureWith(5), true);
});
