/** Imitates a Raspberry Pi 5: QEMU emulates its Cortex-A76, and the kernel has 16K pages. */
import assert from "node:assert/strict";
import { basename, join } from "node:path";
import { test } from "node:test";
import { must } from "../../harness/harness.ts";
import { installedSystem } from "../packages/systems.ts";
import { buildTestPackage } from "../packages/test-package.ts";
import { checkScript } from "./platform-check.ts";

test("the archive passes the platform check on arm64 with 16K pages", async (t) => {
  const archive = await buildTestPackage("archive", { architecture: "arm64" });
  const output = await must(
    join(import.meta.dirname, "emulate-arm64"),
    [await installedSystem("debian-13-arm64"), `./check ${basename(archive)}`, checkScript, archive],
    { timeoutMs: 5_400_000 },
  );
  t.diagnostic(output);
  assert.match(output, /^architecture: arm64/m);
  assert.match(output, /^page size: 16384/m);
  assert.match(output, /enforced by a loop image/);
});
