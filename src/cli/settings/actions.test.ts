/** Runs the `settings` commands against a complete API server, with fixed responses for the management API. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createSecureServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { writeKubeconfig } from "#cluster/api-access/kubeconfig.ts";
import { ensureNodePki, readCredentials } from "#cluster/pki/pki.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { defaultAddons } from "#kube/contracts/addons.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import { createProgram } from "../program.ts";

const highAvailability = {
  enabled: false,
  leader: "n1",
  term: 1,
  revision: 1,
  failuresToQuorumLoss: 0,
  members: [],
  voterTarget: 3,
  decisions: [],
};
const management: Record<string, object> = {
  "/trivet/v1/status": {
    ready: true,
    node: "n1",
    version: "1.2.3",
    reason: "",
    highAvailability,
    addons: { enabled: defaultAddons, disabled: [] },
  },
  "/trivet/v1/encryption": {
    secrets: "trivet:a",
    holders: [],
    objects: {},
    outdated: 0,
    unreadable: { count: 0 },
    problems: [],
  },
};

/** Returns a function that runs a command line, and resolves to its output and remarks. The cluster has no settings yet. */
async function start(t: TestContext): Promise<(line: string) => Promise<string>> {
  const { dataDir, context, printed } = await stoppedNode(t);
  const backend = new MemoryBackend();
  const api = testServer({ backend });
  await api.ready();
  const server = createSecureServer(readCredentials(dataDir, "api-server"), async (request, response) => {
    const [path = "", query = ""] = request.url.split("?");
    if (path in management) return void response.end(JSON.stringify(management[path]));
    const { status, headers, body } = await api.handler({
      method: request.method,
      path,
      query,
      headers: request.headers as Record<string, string>,
      body: await buffer(request),
      signal: t.signal,
      user: { name: "admin", groups: ["system:masters"] },
    });
    response.writeHead(status, headers).end(body instanceof Uint8Array ? body : await buffer(body));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(async () => {
    server.close();
    await api.close();
    await backend.close();
  });
  const pki = await ensureNodePki(dataDir, readIdentity(dataDir)!, Date.now());
  writeKubeconfig(dataDir, `https://127.0.0.1:${(server.address() as AddressInfo).port}`, pki);
  return async (line) => {
    await createProgram(context).parseAsync([...line.split(" "), "--data-dir", dataDir], { from: "user" });
    return printed.splice(0).join("\n");
  };
}

test("settings change together or not at all, and unset returns to the default", async (t) => {
  const trivet = await start(t);
  const before = await trivet("settings list");
  assert.match(
    await trivet("settings set volume-trash=7d pod-failover=1m --dry-run"),
    /24h -> 7d\n.*20s -> 60s/,
  );
  for (const [refused, reason] of [
    ["audit-log=maybe", /audit-log takes true or false/],
    ["load-balancer-pool=10.43.0.1-10.43.0.9", /10\.43\.0\./],
    ["volume-trash=1d", /given twice/],
    ["audit-log", /expected NAME=VALUE/],
  ] as const)
    await assert.rejects(trivet(`settings set volume-trash=7d ${refused}`), reason);
  assert.equal(await trivet("settings list"), before);

  await trivet("settings set volume-trash=7d pod-failover=1m");
  assert.equal(
    await trivet("settings get pod-failover"),
    "60s\nnew pods tolerate an unreachable node for 47 s",
  );
  assert.match(await trivet("settings set pod-failover=off"), /for 300 s\nexisting pods keep/);
  assert.match(
    await trivet("settings unset volume-trash pod-failover"),
    /^volume-trash: 7d -> 24h\n.*keep their expiry\npod-failover: off -> 20s\n/,
  );
  assert.equal(await trivet("settings list"), before);
});
