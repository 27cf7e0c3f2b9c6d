import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http2";
import { join } from "node:path";
import { test } from "node:test";
import { formatKubeconfig } from "#kube/client/kubeconfig-text.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import { openClusterView } from "./cluster-view.ts";

test("an API server's version and status are validated, and may have later fields", async (t) => {
  const responses: Record<string, object> = {};
  const server = createServer(({ url }, response) => {
    response.setHeader("content-type", "application/json");
    response.end(JSON.stringify(responses[url] ?? { metadata: {}, items: [] }));
  });
  t.after(() => void server.close());
  const port = await listenOnFreePort(server);
  const apiAddress = `http://127.0.0.1:${port}`;
  const { dataDir } = await stoppedNode(t);
  writeFileSync(join(dataDir, "kubeconfig"), formatKubeconfig({ name: "t", user: "u", server: apiAddress }));
  const member = { name: "n1", id: "1", address: "", apiAddress, role: "voter", failureDomain: "" };
  function setStatus(fields: object): void {
    const members = [{ ...member, online: true, lagEntries: 0, witness: false, ...fields }];
    const counters = { term: 1, revision: 1, failuresToQuorumLoss: 0, voterTarget: 3 };
    const highAvailability = { enabled: false, leader: "n1", ...counters, members, decisions: [] };
    const addons = { enabled: [], disabled: [] };
    responses["/trivet/v1/status"] = {
      ready: true,
      node: "n1",
      version: "1",
      reason: "",
      highAvailability,
      addons,
    };
  }
  setStatus({ addedLater: true });
  const open = () => openClusterView(dataDir, readIdentity(dataDir)!);
  await assert.rejects(open(), /gitVersion is missing/);
  responses["/version"] = { gitVersion: "v1.36.3" };
  const view = await open();
  t.after(() => view.close?.());
  assert.equal((await view.health()).leader, "n1");
  // The quorum check would take a member without a role for a non-voter.
  setStatus({ role: undefined });
  await assert.rejects(view.health(), /members\.0\.role is missing/);
});
