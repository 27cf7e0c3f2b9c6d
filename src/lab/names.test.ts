import assert from "node:assert/strict";
import { dirname, resolve } from "node:path";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { defaultLabDir, isLabName, labCommand, labDirOf, labNameOf, namedLabsDir } from "./names.ts";

test("a name is rejected, or has a directory of its own that needs no quoting", async () => {
  const names = fc.string({ unit: fc.constantFrom(..."ab0-./'A \n".split("")), maxLength: 5 });
  await fc.assert(
    fc.property(names, (name) => {
      if (!isLabName(name)) return assert.throws(() => labDirOf(name), /is not a valid lab name/);
      assert.equal(dirname(resolve(labDirOf(name))), namedLabsDir);
      assert.match(labDirOf(name), /^[\w/-]+$/);
      assert.equal(labNameOf(labDirOf(name)), name);
    }),
    { numRuns: 2000 },
  );
});

test("hints name every lab except the default one", () => {
  assert.equal(labDirOf("default"), defaultLabDir);
  assert.equal(labCommand(defaultLabDir, "start", "n1"), "lab start n1");
  assert.equal(labCommand(labDirOf("dev"), "start", "n1"), "lab start --name dev n1");
});
