import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import {
  descriptorLimit,
  holdDescriptorReserve,
  isShortOfDescriptors,
  withDescriptorReserve,
} from "./descriptors.ts";

const countOpen = (): number => readdirSync("/proc/self/fd").length;

test("descriptors are short near the limit", () => {
  assert.deepEqual([isShortOfDescriptors(1), isShortOfDescriptors(descriptorLimit())], [false, true]);
});

test("the reserve is spent as needed, and taken back", () => {
  holdDescriptorReserve();
  const before = countOpen();
  const needing = (count: number) => (): number => {
    if (before - countOpen() >= count) return before - countOpen();
    throw Object.assign(new Error("too many open files"), { code: "EMFILE" });
  };
  assert.equal(withDescriptorReserve(needing(3)), 3);
  assert.throws(() => withDescriptorReserve(needing(100)), { code: "EMFILE" });
  assert.throws(() => withDescriptorReserve(() => new DatabaseSync("/dev/null/state.db")), { errcode: 14 });
  assert.equal(countOpen(), before);
});
