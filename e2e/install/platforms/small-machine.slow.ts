/** Runs a node on an emulated Raspberry Pi with 1 GB of memory, transparent huge pages and the speed of an SD card.
 * The guest has its own time, so it can have no peers: e2e/storage/replicated/exhaustion.slow.ts covers Raft. */
import assert from "node:assert/strict";
import { basename, join } from "node:path";
import { test } from "node:test";
import { must } from "../../harness/harness.ts";
import { installedSystem } from "../packages/systems.ts";
import { buildTestPackage } from "../packages/test-package.ts";

test("pods that exhaust a small node are evicted, and the node is not fenced", async (t) => {
  const archive = await buildTestPackage("archive", { architecture: "arm64" });
  const script = join(import.meta.dirname, "small-machine");
  const output = await must(
    join(import.meta.dirname, "emulate-arm64"),
    [await installedSystem("debian-13-arm64"), `./small-machine ${basename(archive)}`, script, archive],
    { timeoutMs: 5_400_000 },
  );
  t.diagnostic(output);
  const valueOf = (name: string) => new RegExp(`^${name}: (.*)`, "m").exec(output)?.[1];
  assert.equal(valueOf("huge pages, MB"), "0");
  assert.equal(valueOf("fenced pod"), "Running 0");
});
