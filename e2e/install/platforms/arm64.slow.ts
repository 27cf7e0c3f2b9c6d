/** Imitates a Raspberry Pi 5: QEMU emulates its Cortex-A76, and the kernel has 16K pages. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { runOnArm64 } from "./arm64-guest.ts";
import { checkScript } from "./platform-check.ts";

test("the archive passes the platform check on arm64 with 16K pages", async (t) => {
  const output = await runOnArm64(checkScript, "archive");
  t.diagnostic(output);
  assert.match(output, /^architecture: arm64/m);
  assert.match(output, /^page size: 16384/m);
  assert.match(output, /enforced by a loop image/);
});

test("the container image runs a node on arm64", async (t) => {
  const output = await runOnArm64(join(import.meta.dirname, "check-image"), "image");
  t.diagnostic(output);
  assert.match(output, /^architecture: arm64/m);
  assert.match(output, /The demo is available/);
});
