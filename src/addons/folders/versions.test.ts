import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { extendHistory, judgeVersion } from "./versions.ts";

test("nodes with different copies never fight: once each has seen its copy, no restart writes", async () => {
  const edit = fc.record({ node: fc.nat(2), version: fc.nat(60).map(String) });
  await fc.assert(
    fc.property(fc.array(edit, { maxLength: 150, size: "max" }), (edits) => {
      let history: string[] = [];
      const copies = new Map<number, string>();
      for (const { node, version } of edits) {
        const isInEffect = copies.get(node) === history.at(-1);
        if (judgeVersion(version, history, copies.get(node)) === "apply")
          history = extendHistory(history, version).split(",");
        copies.set(node, version);
        if (isInEffect) assert.equal(history.at(-1), version, "an edit of the version in effect is applied");
        for (const copy of copies.values()) assert.notEqual(judgeVersion(copy, history, copy), "apply");
      }
    }),
  );
});
