/** Imitates the file layout of RHEL and Fedora, on which Trivet is installed from its archive. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { bootCleanRoots } from "../packages/clean-root.ts";
import { buildTestPackage } from "../packages/test-package.ts";
import { checkScript } from "./platform-check.ts";

test("the archive passes the platform check on a minimal system with Fedora's layout", async (t) => {
  const [root] = await bootCleanRoots(t, "fedora-like");
  const archive = await root.copy(await buildTestPackage("archive"));
  const output = await root.must(`PATH=/usr/local/bin:$PATH ${await root.copy(checkScript)} ${archive} 2>&1`);
  t.diagnostic(output);
  assert.match(output, /^system: Like Fedora/m);
});
