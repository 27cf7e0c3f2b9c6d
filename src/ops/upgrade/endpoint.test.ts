import assert from "node:assert/strict";
import { createServer } from "node:https";
import { duplexPair, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import type { TLSSocket } from "node:tls";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { emptyClusterView, witnessEndpoint } from "./cluster-view.ts";
import { factsOf } from "./cluster.test-support.ts";
import { acceptUpgrade } from "./endpoint.ts";
import { connectToUpgradeEndpoint, issueCredentials } from "./endpoint-client.ts";
import { inspectNodes } from "./inspect-nodes.ts";
import { serveStep, remoteSteps } from "./step-stream.ts";
import type { NodeSteps } from "./steps.ts";

test("the endpoint rejects the API server, nodes, the right name in the wrong group, and another CA", async (t) => {
  const authority = await createAuthority("ca", 1);
  const ca = authority.certificate;
  async function credentialsFor(commonName: string, group: string) {
    const { certificate, key } = await issueCertificate(
      authority,
      { commonName, organizations: [group], hosts: ["n1"], usages: ["client", "server"], validDays: 1 },
      Date.now(),
    );
    return { ca, cert: certificate, key };
  }
  const node = await credentialsFor("system:node:n1", "system:nodes");
  const server = createServer({ ...node, requestCert: true, rejectUnauthorized: false });
  server.on("upgrade", (_request, socket) => acceptUpgrade("/nowhere", socket as TLSSocket));
  t.after(() => server.close());
  const port = await listenOnFreePort(server);
  const endpoint = { name: "n1", host: "127.0.0.1", port };
  const foreign = { ...(await issueCredentials(await createAuthority("other", 1))), ca };
  for (const key of [
    node,
    foreign,
    await credentialsFor("trivet:api-server", "system:masters"),
    await credentialsFor("trivet:upgrade", "users"),
  ])
    await assert.rejects(connectToUpgradeEndpoint(endpoint, key), /n1 rejected/);
  await assert.rejects(
    connectToUpgradeEndpoint({ ...endpoint, name: "n2" }, await issueCredentials(authority)),
    /ALTNAME/,
  );
});

test("the inspection names a node that does not answer as unreachable, but not one that refuses", async (t) => {
  const authority = await createAuthority("ca", 1);
  const credentials = await issueCredentials(authority);
  const { certificate, key } = await issueCertificate(
    authority,
    { commonName: "other", organizations: [], hosts: ["other"], usages: ["server"], validDays: 1 },
    Date.now(),
  );
  const other = createServer({ cert: certificate, key }, (_request, response) =>
    response.writeHead(404).end(),
  );
  const down = createServer().on("connection", (socket) => socket.destroy());
  const clients: NodeSteps[] = [];
  for (const [name, server] of Object.entries({ other, down })) {
    t.after(() => server.close());
    const port = await listenOnFreePort(server);
    const endpoint = { name, host: "127.0.0.1", port };
    clients.push(
      remoteSteps({ name, role: "worker" }, () => connectToUpgradeEndpoint(endpoint, credentials)),
    );
  }
  const release = { version: "1.1.0", targetFor: () => assert.fail() };
  const { absent, unreachable } = await inspectNodes(emptyClusterView, clients, release, 0);
  assert.match(
    absent.join("\n"),
    /^other refused the upgrade protocol with status 404\nfailed to reach down at /,
  );
  assert.deepEqual(unreachable, ["down"]);
});

test("the endpoint of an IPv6 witness has a host without brackets", () => {
  assert.deepEqual(witnessEndpoint({ name: "w", address: "[fd00::3]:19001" }), {
    name: "w",
    host: "fd00::3",
    port: 19001,
  });
});

test("a worker's response cannot claim another node's name or role", async () => {
  const unused = () => assert.fail();
  const steps = {
    inspect: async () => factsOf("n1"),
    stage: unused,
    move: unused,
    finish: unused,
    reboot: unused,
  };
  const worker = remoteSteps({ name: "w1", role: "worker" }, async () => {
    const [clientSide, serverSide] = duplexPair();
    void serveStep(steps, serverSide, serverSide);
    return clientSide;
  });
  assert.partialDeepStrictEqual(await worker.inspect(), { name: "w1", role: "worker" });
});

test("the stream carries packages, results and errors, and a broken stream is an error", async () => {
  const steps: NodeSteps = {
    inspect: async () => factsOf("n1"),
    stage: async (_release, content) => ({ risks: [await text(content!.read())], notes: [] }),
    move: () => Promise.reject(new Error("no")),
    finish: () => assert.fail(),
    reboot: () => assert.fail(),
  };
  const remote = remoteSteps(factsOf("n1"), async () => {
    const [clientSide, serverSide] = duplexPair();
    void serveStep(steps, serverSide, serverSide);
    return clientSide;
  });
  assert.deepEqual(await remote.inspect(), factsOf("n1"));
  const content = { sizeBytes: 4, read: () => Readable.from(["a\n", "b\n"]) };
  assert.deepEqual(await remote.stage({ version: "1.1.0" }, content), { risks: ["a\nb\n"], notes: [] });
  await assert.rejects(remote.move({ id: "", to: "previous", timeoutMs: 1, isForced: false }), {
    message: "no",
  });
  const broken = remoteSteps(factsOf("n1"), async () => {
    const [clientSide, serverSide] = duplexPair();
    serverSide.once("data", () => clientSide.destroy(new Error("reset")));
    return clientSide;
  });
  await assert.rejects(broken.finish(), /the connection to n1 was lost \(reset\)/);
});
