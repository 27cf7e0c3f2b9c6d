import assert from "node:assert/strict";
import { test } from "node:test";
import { equal } from "./comparison.ts";

test("a set equals a list with the same elements in any order, but not one that repeats an element", () => {
  const set = Object.assign(["a", "b"], { identity: String });
  assert.deepEqual([equal(set, ["b", "a"]), equal(set, ["a", "a"])], [true, false]);
});
