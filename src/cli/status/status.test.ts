import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { join } from "node:path";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { reportLines, statusCommand } from "./status.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import type { NodeStatus } from "#ops/status/node-status.ts";

const members = ["n1", "n2", "n3"].map((name) => ({
  name,
  id: name,
  address: `${name}:1`,
  apiAddress: `${name}:2`,
  role: "voter",
  online: true,
  lagEntries: 0,
  failureDomain: "",
  witness: false,
}));
/** Contains only the required fields. */
const healthy: NodeStatus = {
  ready: true,
  node: "n1",
  version: "0.1.0",
  reason: "",
  highAvailability: {
    enabled: true,
    leader: "n1",
    term: 2,
    revision: 7,
    failuresToQuorumLoss: 1,
    members,
    voterTarget: 3,
    decisions: [],
  },
  addons: { enabled: [], disabled: [] },
};

test("--wait-ready succeeds even if the node is no longer Ready just after the wait", async (t) => {
  const { dataDir, context, printed } = await stoppedNode(t);
  const file = (name: string): Buffer => readFileSync(join(dataDir, "pki", name));
  const readyResponses = [false, true, false];
  const server = createSecureServer(
    { cert: file("api-server.crt"), key: file("api-server.key") },
    (request, response) => {
      if (request.url !== "/trivet/v1/status") {
        response.writeHead(500, { "content-type": "application/json" });
        response.end(JSON.stringify(new StatusError("InternalError", "no answer").toStatus()));
        return;
      }
      const ready = readyResponses.shift() ?? false;
      response.end(JSON.stringify({ ...healthy, ready, reason: ready ? "" : "busy" }));
    },
  );
  const port = await listenOnFreePort(server);
  t.after(() => server.close());
  const config = {
    clusters: [
      { name: "c", cluster: { server: `https://127.0.0.1:${port}`, "certificate-authority": "pki/ca.crt" } },
    ],
    contexts: [{ name: "c", context: { cluster: "c", user: "u" } }],
    users: [{ name: "u", user: { "client-certificate": "pki/admin.crt", "client-key": "pki/admin.key" } }],
  };
  writeFileSync(join(dataDir, "kubeconfig"), JSON.stringify(config));
  const options = { dataDir, timeout: 10, format: "json" } as const;
  await statusCommand(context, { ...options, waitReady: true });
  assert.deepEqual(readyResponses, []);
  assert.equal(printed[0], "waiting for the Ready condition");
  assert.match(printed[1] ?? "", /"notChecked": "no answer"/);
  assert.equal(process.exitCode, undefined);
  await statusCommand(context, options);
  assert.equal(process.exitCode, 1, "without --wait-ready, the exit code reflects readiness");
  process.exitCode = undefined;
});

test("the member table marks the leader, witnesses, and voters that are not replicating", () => {
  const changes = [
    {},
    { replicating: false, lagEntries: 40 },
    { online: false, witness: true, lagEntries: -1 },
  ];
  const highAvailability = {
    ...healthy.highAvailability,
    failuresToQuorumLoss: -1,
    members: members.map((each, index) => ({ ...each, ...changes[index] })),
  };
  const text = reportLines({ ...healthy, highAvailability }).join("\n");
  assert.match(text, /writes have stopped/);
  assert.match(text, /^n1 \(leader\) +voter +yes +0 +n1:1 +-$/m);
  assert.match(text, /^n2 +voter +not replicating +40 /m);
  assert.match(text, /^n3 +voter \(witness\) +no +- /m);
});

test("at most eight problems are printed, without control characters", () => {
  const problem = { severity: "failure", title: "fails", cause: "\u001b[2J", nextStep: "Fix it." } as const;
  const lines = reportLines({ ...healthy, problems: Array.from({ length: 11 }, () => problem) });
  assert.equal(lines.filter((line) => line === "  fails: \\u001b[2J").length, 8);
  assert.match(lines.at(-1)!, /and 3 more/);
});
