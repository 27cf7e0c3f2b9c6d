import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { quoteValue } from "../field-error.ts";
import { goDiff } from "./go-diff.ts";
import { goPrinted } from "./go-print.ts";
import { changesBetween } from "./line-changes.ts";

test("a hunk has three lines of context on each side", () => {
  const old = { hostPath: { path: "/a", type: "" } };
  assert.equal(goDiff("PersistentVolumeSource", old, old), "");
  assert.equal(
    goDiff("PersistentVolumeSource", old, { hostPath: { path: "/b", type: "" } }),
    `@@ -2,7 +2,7 @@
  "GCEPersistentDisk": null,
  "AWSElasticBlockStore": null,
  "HostPath": {
-  "Path": "/a",
+  "Path": "/b",
   "Type": ""
  },
  "Glusterfs": null,
`,
  );
});

test("distant changes get separate hunks", () => {
  const hunkHeaders = (changed: object) => goDiff("Container", {}, changed).match(/^@@.*/gm);
  assert.deepEqual(hunkHeaders({ name: "a", workingDir: "/" }), ["@@ -1,9 +1,9 @@"]);
  assert.deepEqual(hunkHeaders({ name: "a", tty: true }), ["@@ -1,5 +1,5 @@", "@@ -27,5 +27,5 @@"]);
});

test("applying the changes to the old text yields the new text", async () => {
  const lines = fc.array(fc.nat(40).map(String), { maxLength: 300, size: "max" });
  await fc.assert(
    fc.property(lines, lines, (before, after) => {
      const text = [...before];
      for (const { oldStart, oldEnd, newStart, newEnd } of changesBetween(before, after).toReversed())
        text.splice(oldStart, oldEnd - oldStart, ...after.slice(newStart, newEnd));
      assert.deepEqual(text, after);
    }),
    { numRuns: 30 },
  );
});

test("error values have sorted map keys, Go's struct field order and Go's string quoting", () => {
  assert.equal(quoteValue({ b: "<", 9: 1, 10: [] }), '{"10":[],"9":1,"b":"\\u003c"}');
  assert.equal(quoteValue("<\0"), '"<\\x00"');
  const selector = { matchExpressions: [{ operator: "Exists" }], matchLabels: { a: "b" } };
  assert.equal(
    quoteValue(goPrinted("LabelSelector", selector)),
    '{"matchLabels":{"a":"b"},"matchExpressions":[{"key":"","operator":"Exists"}]}',
  );
  assert.equal(quoteValue(goPrinted("LabelSelector", undefined)), "null");
});
