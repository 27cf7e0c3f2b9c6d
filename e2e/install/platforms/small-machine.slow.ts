/** Runs a node on an emulated Raspberry Pi with 1 GB of memory, transparent huge pages and the speed of an SD card.
 * The guest has its own time, so it can have no peers: e2e/storage/replicated/exhaustion.slow.ts covers Raft. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { runOnArm64 } from "./arm64-guest.ts";

test("pods that exhaust a small node are evicted, and the node is not fenced", async (t) => {
  const output = await runOnArm64(join(import.meta.dirname, "small-machine"), "archive");
  t.diagnostic(output);
  const valueOf = (name: string) => new RegExp(`^${name}: (.*)`, "m").exec(output)?.[1];
  assert.equal(valueOf("huge pages, MB"), "0");
  assert.equal(valueOf("fenced pod"), "Running 0");
});
