import assert from "node:assert/strict";
import { test } from "node:test";
import { judge } from "./verdict.ts";

test("memory passes only if it is level in the last hour", () => {
  const passes = (...medians: number[]) => judge(medians, { maxLastHourGrowth: 0.01 }, 3).hasPassed;
  assert.equal(passes(250, 300, 315, 320, 322, 323), true);
  assert.equal(passes(250, 300, 315, 320, 322, 324), false, "still rising");
  assert.equal(passes(250, 300, 340, 340, 340, 340), false, "over 10 % after the warm-up");
  assert.equal(passes(0, 0, 0, 0, 0, 0), false, "a broken gauge");
});

test("other gauges may grow by 10 %, or up to their bound", () => {
  assert.equal(judge([1, 100, 102, 104, 106, 108], {}, 3).hasPassed, true);
  assert.equal(judge([1, 2, 3, 4, 5, 6], { maxPerNode: 2 }, 3).hasPassed, true);
  assert.equal(judge([1, 2, 3, 4, 5, 7], { maxPerNode: 2 }, 3).hasPassed, false);
});
