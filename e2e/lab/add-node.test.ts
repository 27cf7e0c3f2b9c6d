/** Tests `trivet lab add-node`. The tutorial's test covers adding control-plane nodes. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { afterEach, test } from "node:test";
import { createLab } from "#lab/lab.ts";
import { skipUnlessRoot } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import { nextVersion, packNextRelease } from "../ops/upgrade/releases.ts";

afterEach(() => TestLab.down());

test("a worker joins, and a rejected command creates no host", { skip: skipUnlessRoot }, async () => {
  const lab = await TestLab.up(1);
  assert.match(await lab.do("add-node", "--worker"), /n2 is up at 10\.66\.0\.12/);
  assert.match(await lab.kubectl.ok(["get", "node", "n2"]), /^n2 +Ready +(?!control-plane)\S/m);
  await assert.rejects(lab.do("add-node", "--worker", "--witness"), /cannot be combined/);
  await lab.do("kill", "n1");
  await assert.rejects(lab.do("add-node"), /no control-plane node is running/);
  assert.deepEqual((await lab.do("status")).match(/^n\d/gm), ["n1", "n2"]);
});

test(
  "a node that is added after an upgrade runs the cluster's release",
  { skip: skipUnlessRoot },
  async (t) => {
    const directory = mkdtempSync("/var/tmp/trivet-add-node-");
    t.after(() => rmSync(directory, { recursive: true }));
    const file = await packNextRelease(directory);
    const lab = await TestLab.up(1);
    const upgrade = await lab.exec("n1", "upgrade", file, "--cluster");
    assert.equal(upgrade.code, 0, upgrade.stderr);
    assert.match(await lab.do("add-node"), /n2 is up/);
    assert.partialDeepStrictEqual(await lab.status("n2"), { ready: true, version: nextVersion });
    assert.ok((await lab.exec("n2", "version")).stdout.includes(nextVersion), "commands are not forwarded");
  },
);

test("a lab with the user-space switch cannot grow", { skip: skipUnlessRoot }, async () => {
  const lab = await createLab({ nodes: 1, delayMs: 0 });
  await assert.rejects(lab.addHost("worker"), /created with --delay/);
});
