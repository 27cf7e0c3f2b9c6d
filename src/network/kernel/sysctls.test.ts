import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { growConntrackTable } from "./sysctls.ts";

test("the conntrack table grows with the number of cores, and never shrinks", () => {
  using dir = mkdtempDisposableSync(join(tmpdir(), "trivet-conntrack-"));
  const paths = ["max", "buckets"].map((name) => join(dir.path, `nf_conntrack_${name}`));
  for (const path of paths) writeFileSync(path, "7680\n");
  const sizes = [1, 16, 2].map((cores) => {
    growConntrackTable(dir.path, cores);
    return paths.map((path) => readFileSync(path, "utf8")).join();
  });
  assert.deepEqual(sizes, ["131072,32768", "524288,131072", "524288,131072"]);
});
