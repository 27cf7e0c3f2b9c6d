import assert from "node:assert/strict";
import { test } from "node:test";
import { readIdentity, writeIdentity } from "#cluster/state/identity.ts";
import { saveAddressChanges } from "./address-change.ts";
import { stoppedNode } from "./stopped-node.test-support.ts";

test("--peers on a worker keeps the ports of the control-plane nodes", async (t) => {
  const { dataDir, context } = await stoppedNode(t);
  const endpoints = ["127.0.0.2:6443", "127.0.0.3:6443"];
  writeIdentity(dataDir, { ...readIdentity(dataDir)!, role: "worker", endpoints });
  saveAddressChanges(context, { dataDir, peers: "n2=127.0.1.2,n3=127.0.1.3:19001" });
  assert.deepEqual(readIdentity(dataDir)!.endpoints, ["127.0.1.2:6443", "127.0.1.3:6443"]);
});
