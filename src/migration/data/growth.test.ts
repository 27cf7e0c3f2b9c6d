import assert from "node:assert/strict";
import { test } from "node:test";
import type { Usage } from "./directories.ts";
import { isFull, nextSizeBytes } from "./growth.ts";

const mebibyte = 2 ** 20;

function largestMiB(initialMiB: number, usage: Usage): number {
  const next = nextSizeBytes(initialMiB * mebibyte, usage);
  return next === undefined ? Math.floor(initialMiB) : largestMiB(next / mebibyte, usage);
}

test("a volume is full only if it lacks blocks or inodes", () => {
  assert.equal(isFull({ bytes: 50 * mebibyte, inodes: 4000 }), false);
  assert.equal(isFull({ bytes: 4096, inodes: 4000 }), true);
  assert.equal(isFull({ bytes: 50 * mebibyte, inodes: 0 }), true);
});

test("a volume stops growing at a bound that depends on the source's data", () => {
  assert.equal(largestMiB(64, { allocatedBytes: 8192, apparentBytes: 4098, inodes: 2 }), 64);
  const compressed = { allocatedBytes: 100 * mebibyte, apparentBytes: 1000 * mebibyte, inodes: 2 };
  assert.equal(largestMiB(125, compressed), 2064);
  assert.equal(largestMiB(64, { allocatedBytes: 0, apparentBytes: 0, inodes: 64_000 }), 1064);
});

test("a volume catches up with a source that has grown in one step", () => {
  const usage = { allocatedBytes: 800 * mebibyte, apparentBytes: 800 * mebibyte, inodes: 2 };
  assert.equal(nextSizeBytes(64 * mebibyte, usage), 1000 * mebibyte);
});
