/** Tests that commands on a lab node leave the kubeconfig in the machine's home directory alone. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { formatKubeconfig } from "#kube/client/kubeconfig-text.ts";
import { launcher, must, skipUnlessRoot } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

test("a lab node does not replace the machine's kubeconfig", { skip: skipUnlessRoot }, async (t) => {
  // Not below /var/lib, which the lab's nodes do not share.
  const home = mkdtempSync("/var/tmp/trivet-lab-home-");
  t.after(() => TestLab.down().finally(() => rmSync(home, { recursive: true })));
  const own = formatKubeconfig({ name: "trivet", user: "u", server: "https://192.0.2.11:16443", ca: "CA" });
  mkdirSync(`${home}/.kube`);
  writeFileSync(`${home}/.kube/config`, own);
  await TestLab.up(1);
  await must(launcher, ["lab", "exec", "n1", "--", launcher, "start"], { env: { HOME: home } });
  assert.equal(readFileSync(`${home}/.kube/config`, "utf8"), own);
});
