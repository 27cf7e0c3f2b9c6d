import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { restartMode } from "#cluster/state/last-membership.ts";
import { createPeerTls } from "#datastore/replica/peers/certificates.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { requireUsableDataDirectory } from "./data-directory-checks.ts";

const dataDir = temporaryDirectory();
const identityOf = (name: string) => ({ name, state: "ready" }) as NodeIdentity;
const peers = ["n1", "n2"].map((name) => ({
  id: name,
  name,
  address: "",
  apiAddress: "",
  failureDomain: "",
  witness: false,
}));

test("a node never takes the place of the member whose node.json or members.json it has", async () => {
  const writeMembers = (at: number) =>
    writeFileSync(
      join(dataDir, "members.json"),
      JSON.stringify({ clusterId: "c", member: peers[at], peers }),
    );
  mkdirSync(join(dataDir, "pki"));
  writeFileSync(join(dataDir, "pki", "peer.crt"), (await createPeerTls("n1")).cert);
  writeMembers(0);
  requireUsableDataDirectory(dataDir, identityOf("n1"));
  assert.throws(() => requireUsableDataDirectory(dataDir, identityOf("n2")), {
    kind: "badDataDir",
    message: /node\.json belongs to n2, but the other files belong to n1; restore it/,
  });
  writeMembers(1);
  requireUsableDataDirectory(dataDir, identityOf("n1"));
  assert.deepEqual(restartMode(dataDir, identityOf("n1")), {
    type: "restart",
    former: { clusterId: "c", member: peers[0], peers },
  });
});
