import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { readIdentity } from "#cluster/state/identity.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import { keyMatchesCertificate } from "./certificates.ts";
import { checkPki, ensureNodePki } from "./pki.ts";

test("a control-plane node reissues a certificate whose file or key is corrupt", async (t) => {
  const { dataDir } = await stoppedNode(t);
  writeFileSync(join(dataDir, "pki/agent.crt"), "");
  writeFileSync(join(dataDir, "pki/peer.key"), "nonsense");
  const { agent, peer } = await ensureNodePki(dataDir, readIdentity(dataDir)!, Date.now());
  assert.ok([agent, peer].every(keyMatchesCertificate));
});

test("a corrupt file that a worker or a witness cannot recreate is reported by name", async (t) => {
  const files = {
    worker: ["agent.key", "agent.crt", "ca.crt"],
    witness: ["peer.key", "peer.crt", "peer-ca.crt"],
  };
  for (const role of ["worker", "witness"] as const)
    for (const file of files[role]) {
      const { dataDir } = await stoppedNode(t);
      checkPki(dataDir, role);
      writeFileSync(join(dataDir, "pki", file), "");
      assert.throws(() => checkPki(dataDir, role), new RegExp(`pki/${file} is corrupt.*join again`));
    }
});
