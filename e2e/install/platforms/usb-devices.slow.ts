/** Tests the `devices` add-on with QEMU's USB serial adapter, Debian's kernel and cgroup v2. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { runOnArm64 } from "./arm64-guest.ts";

test("an unprivileged pod follows its USB stick, and never reaches another", async (t) => {
  const output = await runOnArm64(join(import.meta.dirname, "usb-devices"), "archive");
  t.diagnostic(output);
  assert.match(output, /^arm64 +\/dev\/ttyUSB0 +0403:6001:zigbee +QEMU/m);
  assert.match(output, /zigbee +default\/bridge \(is not connected\)/);
  assert.match(output, /^on the host: 600 0:0/m);
  assert.match(output, /^restarts: 0/m);
  assert.deepEqual(output.match(/^\w+\.usb:.*/gm), [
    "zigbee.usb:started",
    "zigbee.usb:through the old number",
    "zigbee.usb:under another number",
    "zigbee.usb:without the add-on",
    "zigbee.usb:after the node returned",
  ]);
});
