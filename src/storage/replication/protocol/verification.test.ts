import assert from "node:assert/strict";
import { test } from "node:test";
import type { CopyReport, CopySet } from "#kube/kinds/storage/replicated-volume.ts";
import { initialStatus, verifyCopySet } from "./verification.ts";

function copySet(epoch: number, primary: string, ...others: string[]): CopySet {
  return { epoch, primary, current: [primary, ...others] };
}

function verify(stored: CopySet, saved: Record<string, CopySet>, datastoreId = "new"): object {
  const copies = Object.entries(saved).map(([node, known]): CopyReport => ({
    node,
    state: "Idle",
    epoch: 0,
    lastKnown: { ...known, datastoreId },
  }));
  const result = verifyCopySet({ ...initialStatus("a"), ...stored, copies }, "new");
  if (!("verified" in result)) return result;
  const { epoch, primary, current } = result.verified;
  return { epoch, primary, current };
}

test("a node that has saved that it is the only current one needs no other report", () => {
  assert.deepEqual(verify(copySet(5, "a", "b"), { b: copySet(6, "b") }), copySet(7, "b"));
});

test("a report to another datastore does not count", () => {
  assert.deepEqual(verify(copySet(5, "a"), { a: copySet(5, "a") }, "old"), { waitingFor: ["a"] });
});

test("a takeover that its node has not saved is not adopted", () => {
  const b = copySet(5, "a", "b");
  assert.deepEqual(verify(copySet(6, "b"), { b }), { waitingFor: ["a"] });
  assert.deepEqual(verify(copySet(6, "b"), { c: copySet(6, "b"), b, a: copySet(6, "a") }), copySet(7, "a"));
});
