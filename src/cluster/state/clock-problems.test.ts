import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { certificateTimeProblem, clockOffsetWarning } from "./clock-problems.ts";
import { createCluster } from "#cluster/membership/join.ts";
import { ensureNodePki } from "#cluster/pki/pki.ts";
import { defaultPorts, defaultSettings } from "./defaults.ts";

test("certificates tolerate a clock that is set back, and a clock outside their validity is reported", async (t) => {
  const dataDir = temporaryDirectory(t);
  const node = { dataDir, name: "n1", address: "192.0.2.1", failureDomain: "", ports: defaultPorts };
  await ensureNodePki(dataDir, await createCluster(node, defaultSettings), Date.now());
  const afterDays = (days: number) => certificateTimeProblem(dataDir, Date.now() + days * 86_400_000) ?? "";
  assert.equal(afterDays(-29), "");
  assert.match(certificateTimeProblem(dataDir, 0) ?? "", /clock says 1970.*ca\.crt is not yet valid/);
  assert.match(afterDays(400), /clock says.*api-server\.crt expired.*"trivet restart"/);
  assert.match(afterDays(9000), /clock says.*ca\.crt expired/);
  rmSync(join(dataDir, "pki/ca.key"));
  assert.match(afterDays(400), /expired.*replaces it as soon as it reaches a control-plane node/);
});

test("reports a clock offset from the cluster with its direction", () => {
  assert.equal(clockOffsetWarning(5000, 0), undefined);
  assert.match(clockOffsetWarning(0, 60_000) ?? "", /60 s behind/);
  assert.match(clockOffsetWarning(60_000, 0) ?? "", /60 s ahead/);
});
