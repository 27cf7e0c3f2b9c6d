/** Tests the archive on a system with little more than glibc and a shell. archive.slow.ts tests its whole lifecycle. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { test } from "node:test";
import { version } from "#lib/base/version.ts";
import { contents } from "../../../scripts/package/archive-contents.ts";
import { skipUnlessSlow } from "../../harness/harness.ts";
import { buildTestPackage } from "./test-package.ts";
import { bootCleanRoots } from "./clean-root.ts";
import { assertNothingRuns, serveHostPort } from "./lifecycle.ts";

test("the archive, offline", { skip: skipUnlessSlow }, async (t) => {
  const [root] = await bootCleanRoots(t, "fedora-like");
  const file = await root.copy(await buildTestPackage("archive"));
  const before = root.files();
  const install = `trivet-${version}/install`;

  await t.test("is at most 170 MB, even with the fastest compression", () => {
    assert.ok(statSync(root.pathOf(file)).size <= 170e6);
  });

  await t.test("is rejected if truncated", async () => {
    const { stderr } = await root.run(`head -c 2M ${file} | tar -xz 2>/dev/null || ${install}`);
    assert.match(stderr, /^error: bin\/\w+ is missing or corrupt: download and unpack the archive again\n$/);
  });

  await t.test("contains everything that a node needs", async () => {
    assert.match(await root.must(`tar -xzf ${file}; ${install}; rm -r trivet-*`), /sudo trivet up$/);
    await root.must("trivet up");
    const [demo] = await Promise.all([root.must("trivet demo"), serveHostPort(root, root.address)]);
    assert.match(demo, /The demo is available at/);
  });

  await t.test("has a licence and an SBOM entry for every bundled component", () => {
    const sbom = readFileSync(root.pathOf("/opt/trivet/sbom.cdx.json"), "utf8");
    const { components } = JSON.parse(sbom) as { components: { name: string }[] };
    const licenses = readdirSync(root.pathOf("/opt/trivet/licenses"));
    for (const name of ["node", "kubectl", "containerd", "runc", ...Object.keys(contents)]) {
      assert.ok(
        components.some((each) => each.name === name),
        name,
      );
      assert.ok(
        licenses.some((each) => each.startsWith(`${name}-`)),
        name,
      );
    }
  });

  await t.test("uninstall removes the node only with --purge, and leaves nothing behind", async () => {
    assert.match(
      (await root.run("/opt/trivet/uninstall")).stderr,
      /^error: this machine is a node: .*--purge.*\n$/,
    );
    // A pod that was killed leaves these CNI result files behind.
    const id = "0".repeat(64);
    await root.must(`touch /var/lib/cni/results/{trivet-${id}-eth0,cni-loopback-${id}-lo}`);
    await root.must("/opt/trivet/uninstall --purge");
    assert.deepEqual(root.changesSince(before), []);
    await assertNothingRuns(root);
  });
});
