import assert from "node:assert/strict";
import { createSecureServer } from "node:http2";
import { test } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { agentCertificateOf } from "#cluster/pki/agent-certificates.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { createClient } from "#kube/client/client.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { detectRejection, nodeTransport } from "./node-transport.ts";

test("a node notices that its CA was retired, and reconnects with its new certificate", async (t) => {
  const [retired, current] = [await createAuthority("retired", 1), await createAuthority("current", 1)];
  const api = testServer({ bootstrap: false });
  t.after(() => api.close());
  await api.ready();
  const ca = current.certificate;
  const { certificate: cert, key } = await issueCertificate(
    current,
    agentCertificateOf("n1", ["kubernetes"]),
  );
  const { address } = await api.listen({ host: "127.0.0.1", port: 0, cert, key, clientCa: ca });
  let pair = await issueCertificate(retired, agentCertificateOf("n2", []));
  const transport = nodeTransport({ endpoints: [`127.0.0.1:${address.port}`] }, () => ({
    ca,
    cert: pair.certificate,
    key: pair.key,
  }));
  t.after(() => transport.close());
  let rejections = 0;
  const client = createClient({
    userAgent: "test",
    transport: detectRejection(transport.handler, () => rejections++),
  });
  const list = () => client.list({ group: "", version: "v1", plural: "nodes" });
  await assert.rejects(list());
  pair = await issueCertificate(current, agentCertificateOf("n2", []));
  await transport.reconnect();
  await list();
  assert.equal(rejections, 1);
});

test("a node sends only a version query to an API server that is too old, and uses one of the previous release", async (t) => {
  const authority = await createAuthority("ca", 1);
  const { certificate: cert, key } = await issueCertificate(
    authority,
    agentCertificateOf("n1", ["kubernetes"]),
  );
  let gitVersion = "v1.36.3+trivet.0.4.0";
  const paths: string[] = [];
  const server = createSecureServer({ cert, key }, ({ url }, response) => {
    paths.push(url);
    response.end(JSON.stringify({ gitVersion }));
  });
  const port = await listenOnFreePort(server);
  const endpoints = [`127.0.0.1:${port}`];
  const transport = nodeTransport({ endpoints }, () => ({ ca: authority.certificate, cert, key }));
  t.after(() => transport.close().then(() => server.close()));
  const client = createClient({ userAgent: "test", transport: transport.handler });
  await assert.rejects(client.getPath("/api"), /runs Trivet 0.4.0, .* upgrade all nodes to 0.5.0 first/);
  assert.deepEqual(new Set(paths), new Set(["/version"]));
  gitVersion = "v1.37.0+trivet.0.5.0";
  await client.getPath("/api");
  assert.equal(paths.at(-1), "/api");
});
