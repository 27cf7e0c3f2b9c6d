import assert from "node:assert/strict";
import { test } from "node:test";
import { fileSystemProblems } from "#ops/service/host-platform.ts";
import { needsAttention, resultOf, skipped } from "./result.ts";

test("a warning needs attention like a failure, and a supported limit does not", () => {
  const outcomes = ["ext4", "overlay", "tmpfs", "vfat"].map((type) => {
    const result = resultOf("platform", fileSystemProblems("/data", type));
    return [result.status, needsAttention(result), result.problems.length, result.notes?.length];
  });
  assert.deepEqual(outcomes, [
    ["passed", false, 0, undefined],
    ["passed", false, 0, 1],
    ["warning", true, 1, undefined],
    ["failed", true, 1, undefined],
  ]);
  assert.equal(needsAttention(skipped("packets", "only one node runs pods")), false);
});
