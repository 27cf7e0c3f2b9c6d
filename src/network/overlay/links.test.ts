/** Configures real devices in a private network namespace. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";

const skip = spawnSync("unshare", ["--net", "true"]).status !== 0 && needs.root;

/** Prints for each step whether the device was created. */
const script = `
  const { hostRunner } = require("#network/kernel/tools.ts");
  const { overlay } = require("./compile-overlay.ts");
  const { reconcileVxlan } = require("./links.ts");
  const mac = "02:00:00:00:00:01";
  async function reconcile(nodeIP) {
    let result = "kept";
    const run = async (program, args, options) => {
      if (args.includes("-details")) throw new Error("Segmentation fault");
      if (args.includes("vxlan")) result = "created";
      return hostRunner(program, args, options);
    };
    const blocks = [{ podCIDR: "10.42.0.0/24", tunnelIP: "10.42.0.0" }];
    await reconcileVxlan(run, { nodeIP, mac, blocks, peers: [] }, 1400);
    console.log(result);
  }
  (async () => {
    for (const address of ["192.0.2.1", "2001:db8::1", "192.0.2.2"]) for (const _ of [1, 2]) await reconcile(address);
    const vxlan = (id, port) => \`vxlan id \${id} local 192.0.2.2 dstport \${port}\`;
    for (const type of [vxlan(overlay.vni + 1, overlay.port), vxlan(overlay.vni, 4789), "bridge"]) {
      const input = \`link del \${overlay.device}\\nlink add \${overlay.device} address \${mac} type \${type}\\n\`;
      await hostRunner("ip", ["-batch", "-"], { input });
      await reconcile("192.0.2.2");
    }
  })();`;

test("the VXLAN device is replaced only if it differs, although `ip -details` crashes", { skip }, () => {
  const argv = ["--net", process.execPath, "--input-type=commonjs", "-e", script];
  assert.equal(
    execFileSync("unshare", argv, { cwd: import.meta.dirname, encoding: "utf8" }).replaceAll("\n", " "),
    "created kept ".repeat(3) + "created ".repeat(3),
  );
});
