import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { StartLimit } from "./start-limit.ts";

for (const pods of [20, 100])
  test(`in a burst of ${pods} pods, four starts run at once, and few sandboxes wait for their containers`, async () => {
    const limit = new StartLimit();
    const [current, peak] = [
      { starts: 0, waiting: 0 },
      { starts: 0, waiting: 0 },
    ];
    const add = (key: keyof typeof current, change: number) => {
      current[key] += change;
      peak[key] = Math.max(peak[key], current[key]);
    };
    const start = async () => {
      add("starts", 1);
      await nextTurn();
      add("starts", -1);
    };
    const startPod = async () => {
      await limit.forSandbox(start);
      add("waiting", 1);
      await limit.forContainer(start);
      add("waiting", -1);
    };
    await Promise.all(Array.from({ length: pods }, startPod));
    assert.equal(peak.starts, 4);
    assert.ok(peak.waiting <= 8, `${peak.waiting} sandboxes waited`);
  });
