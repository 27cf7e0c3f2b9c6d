import assert from "node:assert/strict";
import { test } from "node:test";
import { checkLoopDevices } from "./images.ts";
import type { Tools } from "./tools.ts";

const losetupPrinting = (output: string): Tools => ({ has: () => true, run: async () => output });

test("a loop device without a node is unavailable, unless the host can add devices", async () => {
  const [present, missing] = ["/dev/null", "/dev/none"];
  for (const output of [missing, "/dev/loop0 (lost)"]) {
    assert.equal(
      await checkLoopDevices(losetupPrinting(output), missing),
      "loop devices are not available (/dev/none is missing)",
    );
    assert.equal(await checkLoopDevices(losetupPrinting(output), present), undefined);
  }
  assert.equal(await checkLoopDevices(losetupPrinting(present), missing), undefined);
});
