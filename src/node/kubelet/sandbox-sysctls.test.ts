import assert from "node:assert/strict";
import { test } from "node:test";
import { usesDetachedProc } from "./sandbox-sysctls.ts";

test("only runc releases with the fix of CVE-2025-52881 use a detached /proc", () => {
  const older = ["1.1.15+ds1", "1.2.7", "1.3.0-0ubuntu2", "unknown"];
  const newer = ["1.2.8", "1.3.3-0ubuntu1~22.04.2", "1.4.0", "2.0.0"];
  assert.deepEqual(
    [...older, ...newer].filter((each) => usesDetachedProc(`runc version ${each}\nspec: 1.2.1\n`)),
    newer,
  );
});
