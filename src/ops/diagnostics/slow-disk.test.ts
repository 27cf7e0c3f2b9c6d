import assert from "node:assert/strict";
import { test } from "node:test";
import { slowDiskProblem, slowDiskWarnings } from "./slow-disk.ts";

test("a disk is slow from 250 ms per flush", () => {
  assert.equal(slowDiskProblem("n1", 249), undefined);
  assert.match(
    slowDiskWarnings([{ name: "n1", flushMs: 250.4 }]).join(),
    /^node n1 has a slow disk: a flush takes 250 ms.*; .*SSD$/,
  );
});

test("only members with a slow disk are named", () => {
  const members = [{ name: "n1" }, { name: "n2", flushMs: 1500 }, { name: "n3", flushMs: 50 }];
  assert.match(slowDiskWarnings(members).join("\n"), /^node n2 .* 1500 ms.*$/);
});
