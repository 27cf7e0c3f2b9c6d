/** Tests certificate revocation through the management API and a real listener. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { finished } from "node:stream/promises";
import { type TestContext, test } from "node:test";
import { managementRoutes } from "#cluster/membership/management.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import type { JoinResponse } from "#cluster/membership/join-messages.ts";
import { createRequest, issueCertificate } from "./certificates.ts";
import { admin, createTestCluster } from "#cluster/membership/management.test-support.ts";
import { NodeConnections } from "./node-connections.ts";
import { acceptsCertificate, memberGroupOf, reclaimNodeName } from "./node-credentials.ts";
import type { CertificateRequest, KeyAndCertificate } from "./signing.ts";

test("a removed worker loses its watches and all API access, even after its name is reused", async (t) => {
  const { join, remove, request, statusOf, management } = await start(t);
  const first = await join("worker");
  const watch = await request(first, "/api/v1/nodes?watch=true");
  assert.equal(watch.statusCode, 200);
  const aborted = assert.rejects(finished(watch));
  await remove("n2");
  await aborted;
  assert.equal(await statusOf(first), 401);
  assert.equal(await statusOf(first, "/trivet/v1/taints"), 401);

  const second = await join("worker");
  assert.deepEqual([await statusOf(first), await statusOf(second)], [401, 200]);
  const review = ({ certificate }: KeyAndCertificate) =>
    management.call("POST", "certificates/review", { name: "n2", certificate }, admin);
  assert.deepEqual([await review(first), await review(second)], [{ revoked: true }, { revoked: false }]);
});

test("a node without a credential record works until it is removed", async (t) => {
  const { certify, remove, statusOf } = await start(t);
  const earlier = await certify("object-only");
  assert.equal(await statusOf(earlier), 200);
  await remove("object-only");
  assert.equal(await statusOf(earlier), 401);
});

test("a control-plane node may change its key, and reclaims its name after a restore, but not after its removal", async (t) => {
  const { join, certify, remove, statusOf, management } = await start(t);
  const worker = await join("worker");
  await remove("n2");
  await join("control-plane");
  const [member, restored] = [
    await certify("n2", [memberGroupOf("2", management.state.nowMs)]),
    await certify("n2", [memberGroupOf(undefined, management.state.nowMs + 1)]),
  ];
  const statuses = () => Promise.all([worker, member, restored].map((each) => statusOf(each)));
  assert.deepEqual(await statuses(), [401, 200, 401]);
  const reclaim = () =>
    reclaimNodeName(
      management.backend,
      { name: "n2", epoch: management.state.nowMs + 1 },
      restored.certificate,
      0,
    );
  await reclaim();
  assert.deepEqual(await statuses(), [401, 401, 200]);
  assert.equal(await statusOf(await certify("n2", [memberGroupOf()])), 401);
  await remove("n2");
  await reclaim();
  assert.deepEqual(await statuses(), [401, 401, 401]);
});

test("an upstream kubelet's certificate is valid only if it was issued after the removal", async (t) => {
  const { certify } = await start(t);
  // Whoever requests such a certificate chooses its subject.
  const memberGroup = memberGroupOf();
  const certificate = new X509Certificate((await certify("n2", [memberGroup], ["client"])).certificate);
  const accepts = (minutes: number) =>
    acceptsCertificate(
      { memberGroup, sinceMs: certificate.validFromDate.getTime() + minutes * 60_000 },
      certificate,
    );
  assert.deepEqual([accepts(4), accepts(6)], [true, false]);
});

test("a node is not authenticated while the records cannot be read", async (t) => {
  const { join, statusOf, management } = await start(t);
  const worker = await join("worker");
  const range = t.mock.method(management.backend, "range", () => Promise.reject(new Error("I/O error")));
  assert.equal(await statusOf(worker), 500);
  range.mock.restore();
  assert.equal(await statusOf(worker), 200);
});

async function start(t: TestContext) {
  const management = await createTestCluster();
  management.state.nowMs = Date.now();
  const authority = management.authorities.cluster;
  const connections = new NodeConnections(management.backend);
  const extraRoutes = managementRoutes(management.options);
  const api = testServer({ verifyNode: connections.verify, extraRoutes, bootstrap: false });
  t.after(() => Promise.all([api.close(), connections.close()]));
  await api.ready();
  const host = "127.0.0.1";
  const certify = (
    name: string,
    groups: string[] = [],
    usages: CertificateRequest["usages"] = ["server", "client"],
  ) =>
    issueCertificate(authority, {
      commonName: `system:node:${name}`,
      organizations: ["system:nodes", ...groups],
      hosts: [host],
      usages,
      validDays: 1,
    });
  const serving = await certify("server");
  const ca = authority.certificate;
  const { address } = await api.listen({
    host,
    port: 0,
    cert: serving.certificate,
    key: serving.key,
    clientCa: ca,
  });

  async function request({ key, certificate }: KeyAndCertificate, path: string): Promise<IncomingMessage> {
    const [response] = await once(
      get({ ...address, path, ca, key, cert: certificate, agent: false }),
      "response",
    );
    return (response as IncomingMessage).resume();
  }
  async function join(role: string): Promise<KeyAndCertificate> {
    const { key, request: certificateRequest } = await createRequest("n2");
    const body = { ...(await management.createJoinRequest(role)), certificateRequest };
    const { worker } = await management.call<JoinResponse>("POST", "join", body);
    return { key, certificate: worker?.agentCertificate ?? "" };
  }
  const remove = (name: string) => management.call("DELETE", `nodes/${name}`, undefined, admin);
  const statusOf = async (client: KeyAndCertificate, path = "/api/v1/nodes") =>
    (await request(client, path)).statusCode;
  return { management, certify, join, remove, request, statusOf };
}
