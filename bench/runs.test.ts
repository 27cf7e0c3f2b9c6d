import assert from "node:assert/strict";
import { test } from "node:test";
import { medianTables } from "./runs.ts";

test("repeated runs give the median of each number, and list cells that cannot be combined", () => {
  const run = (...cells: string[]) => [
    { title: "Idle", header: ["nodes", "memory", "time"], rows: [["3, 100", ...cells]] },
  ];
  const [table] = medianTables([
    run("1,200 (9.5) MB", "900 ms"),
    run("980 (10.5) MB", "1.1 s"),
    run("1,100 (12.0) MB", "950 ms"),
  ]);
  assert.equal(table?.title, "Idle: medians of 3 runs");
  assert.deepEqual(table?.rows, [["3, 100", "1100 (10.5) MB", "900 ms; 1.1 s; 950 ms"]]);
});

test("a median includes negative numbers, and keeps the hyphen of a range", () => {
  const runs = ["1.8 MB, 1-2", "-0.8 MB, 1-3", "-1.9 MB, 1-4"].map((cell) => [
    { title: "Growth", header: ["memory"], rows: [[cell]] },
  ]);
  assert.deepEqual(medianTables(runs)[0]?.rows, [["-0.8 MB, 1-3"]]);
});
