/** Tests `trivet lab add-node`, and commands on a lab's node. The tutorial's test covers adding control-plane nodes. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { formatKubeconfig } from "#kube/client/kubeconfig-text.ts";
import { createLab } from "#lab/lab.ts";
import { launcher, must, skipUnlessRoot } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import { nextVersion, packNextRelease } from "../ops/upgrade/releases.ts";

describe("a lab of one node", { skip: skipUnlessRoot }, () => {
  let lab: TestLab;
  before(async () => void (lab = await TestLab.up(1)));
  after(() => TestLab.down());

  test("a lab node does not replace the machine's kubeconfig", async (t) => {
    // Not below /var/lib, which the lab's nodes do not share.
    const home = mkdtempSync("/var/tmp/trivet-lab-home-");
    t.after(() => rmSync(home, { recursive: true }));
    const own = formatKubeconfig({ name: "trivet", user: "u", server: "https://192.0.2.11:16443", ca: "CA" });
    mkdirSync(`${home}/.kube`);
    writeFileSync(`${home}/.kube/config`, own);
    await must(launcher, ["lab", "exec", "n1", "--", launcher, "start"], { env: { HOME: home } });
    assert.equal(readFileSync(`${home}/.kube/config`, "utf8"), own);
  });

  test("a worker joins, and a rejected command creates no host", async () => {
    assert.match(await lab.do("add-node", "--worker"), /n2 is up at 10\.66\.0\.12/);
    assert.match(await lab.kubectl.ok(["get", "node", "n2"]), /^n2 +Ready +(?!control-plane)\S/m);
    await assert.rejects(lab.do("add-node", "--worker", "--witness"), /cannot be combined/);
    await lab.do("kill", "n1");
    await assert.rejects(lab.do("add-node"), /no control-plane node is running/);
    assert.deepEqual((await lab.do("status")).match(/^n\d/gm), ["n1", "n2"]);
  });
});

test(
  "a node that is added after an upgrade runs the cluster's release",
  { skip: skipUnlessRoot },
  async (t) => {
    const directory = mkdtempSync("/var/tmp/trivet-add-node-");
    t.after(() => TestLab.down().finally(() => rmSync(directory, { recursive: true })));
    const file = await packNextRelease(directory);
    const lab = await TestLab.up(1);
    const upgrade = await lab.exec("n1", "upgrade", file, "--cluster");
    assert.equal(upgrade.code, 0, upgrade.stderr);
    assert.match(await lab.do("add-node"), /n2 is up/);
    assert.partialDeepStrictEqual(await lab.status("n2"), { ready: true, version: nextVersion });
    assert.ok((await lab.exec("n2", "version")).stdout.includes(nextVersion), "commands are not forwarded");
  },
);

test("a lab with the user-space switch cannot grow", { skip: skipUnlessRoot }, async (t) => {
  t.after(() => TestLab.down());
  const lab = await createLab({ nodes: 1, delayMs: 0 });
  await assert.rejects(lab.addHost("worker"), /created with --delay/);
});
