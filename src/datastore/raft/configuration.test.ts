import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { configurationOf, hasQuorum, isJoint, nextConfiguration, validateChange } from "./configuration.ts";
import { parseChange } from "./testing/scenario-notation.ts";
import type { ConfState } from "./types.ts";
import { validateConfState } from "./validate.ts";

const after = (current: ConfState, ...steps: string[]): ConfState =>
  nextConfiguration(current, parseChange(steps));

test("a quorum is more than half of the voters, and of the outgoing voters", () => {
  const agree = (configuration: ConfState, ...ids: number[]): boolean =>
    hasQuorum(configuration, (id) => ids.includes(id));
  const four = configurationOf([1, 2, 3, 4], [5]);
  assert.deepEqual([agree(four, 1, 2, 5), agree(four, 1, 2, 3)], [false, true]);
  const joint = configurationOf([1, 4, 5], [], [1, 2, 3]);
  assert.deepEqual(
    [agree(joint, 1, 2, 3), agree(joint, 1, 4, 5), agree(joint, 1, 2, 4)],
    [false, false, true],
  );
  assert.equal(agree(configurationOf([]), 1), false);
});

test("a demoted voter votes until the joint configuration is left, and the stored JSON is that of all releases", () => {
  const joint = after(configurationOf([10, 2, 3], [4, 5]), "+4", "~3", "-2");
  assert.equal(
    JSON.stringify(joint),
    '{"voters":[4,10],"learners":[5],"votersOutgoing":[2,3,10],"learnersNext":[3],"autoLeave":true}',
  );
  assert.deepEqual(after(joint), configurationOf([4, 10], [3, 5]));
});

test("a step that is already in effect changes nothing, and the last step for a member decides", () => {
  const current = configurationOf([1, 2], [3]);
  for (const step of ["+1", "~3", "-9"]) assert.deepEqual(after(current, step), current);
  assert.deepEqual(after(after(current, "-2", "~2", "+2", "+9", "-9")), current);
});

test("every reachable configuration is valid, and its quorums overlap those of its predecessor", async () => {
  const step = fc
    .tuple(fc.constantFrom("+", "~", "-"), fc.integer({ min: 1, max: 6 }))
    .map((parts) => parts.join(""));
  const property = fc.property(fc.array(fc.array(step, { maxLength: 4 }), { minLength: 10 }), (changes) => {
    let current = configurationOf([1]);
    for (const steps of changes) {
      const change = parseChange(isJoint(current) ? [] : steps);
      if (validateChange(current, change) !== undefined) continue;
      const next = nextConfiguration(current, change);
      assert.equal(validateConfState(next), undefined);
      for (let split = 0; split < 64; split++) {
        const isLeft = (id: number): boolean => (split >> (id - 1)) % 2 === 1;
        assert.ok(!hasQuorum(current, isLeft) || !hasQuorum(next, (id) => !isLeft(id)));
      }
      current = next;
    }
  });
  await fc.assert(property, { numRuns: 200 });
});
