import { test } from "node:test";
import assert from "node:assert/strict";
import { StatusError } from "#lib/base/errors.ts";
import { createRequest, certificateCovers } from "#cluster/pki/certificates.ts";
import type { JoinResponse, JoinRequest } from "./join-messages.ts";
import { admin, createTestCluster } from "./management.test-support.ts";
import { managementRoutes } from "./management.ts";

test("a token admits one control-plane node, once", async () => {
  const { call, createJoinRequest, members } = await createTestCluster();
  const request = await createJoinRequest();
  const response = await call<JoinResponse>("POST", "join", request);
  assert.equal(response.controlPlane?.grant.member.name, "n2");
  assert.match(response.controlPlane?.authorities.cluster.key ?? "", /PRIVATE KEY/);
  assert.equal(members.length, 2);
  await assert.rejects(call("POST", "join", { ...request, name: "n3" }), /401: .*already used by node "n2"/);
});

test("a worker receives a certificate for its own name and no CA key", async () => {
  const { call, createJoinRequest, authorities, members } = await createTestCluster();
  const { request: certificateRequest } = await createRequest("whatever");
  const response = await call<JoinResponse>("POST", "join", {
    ...(await createJoinRequest("worker")),
    certificateRequest,
  });
  assert.ok(
    certificateCovers(response.worker?.agentCertificate ?? "", authorities.cluster.certificate, [
      "n2",
      "10.0.0.2",
    ]),
  );
  assert.doesNotMatch(JSON.stringify(response), /PRIVATE KEY/);
  assert.equal(members.length, 1);
});

test("only one of two concurrent joins under the same name succeeds, and that host can retry", async () => {
  const { call, createJoinRequest, state } = await createTestCluster();
  const { request: certificateRequest } = await createRequest("whatever");
  const join = async (address: string) =>
    call("POST", "join", { ...(await createJoinRequest("worker")), address, certificateRequest });
  await Promise.all([join("10.0.0.2"), assert.rejects(join("10.0.0.3"), /409: a node named "n2"/)]);
  await join("10.0.0.2");
  await call("DELETE", "nodes/n2", undefined, admin);
  await join("10.0.0.3");
  // The node never registered, and retries with a corrected address.
  state.nowMs += 61_000;
  await join("10.0.0.4");
});

test("a witness receives a peer certificate and a grant, but no API credentials", async () => {
  const { call, createJoinRequest, authorities, members } = await createTestCluster();
  const { request: certificateRequest } = await createRequest("whatever");
  const request = { ...(await createJoinRequest("witness")), certificateRequest };
  await assert.rejects(
    call("POST", "join", { ...request, certificateRequest: "nonsense" }),
    /400: the certificate request is not/,
  );
  assert.equal(members.length, 1);
  const response = await call<JoinResponse>("POST", "join", request);
  const { witness } = response;
  assert.ok(
    certificateCovers(witness?.peerCertificate ?? "", authorities.peer.certificate, ["n2", "10.0.0.2"]),
  );
  assert.deepEqual([witness?.grant.member.witness, witness?.grant.member.apiAddress], [true, ""]);
  assert.doesNotMatch(JSON.stringify(response), /PRIVATE KEY/);
  assert.equal(members.length, 2);
});

test("an administrator sets the number of voters", async () => {
  const { call, state } = await createTestCluster();
  await assert.rejects(call("POST", "voters", { voters: 5 }), /403/);
  await call("POST", "voters", { voters: 5 }, admin);
  assert.equal(state.voters, 5);
});

test("a rejected join reports the reason and leaves the cluster unchanged", async () => {
  const { call, createJoinRequest, state, members } = await createTestCluster();
  const request = await createJoinRequest();
  const attempts: [Partial<JoinRequest>, RegExp][] = [
    [{ secret: "0".repeat(32) }, /401: the join token is not known/],
    [{ tokenId: "00000000" }, /401: the join token is not known/],
    [{ name: "n1" }, /409: a node named "n1" is already in this cluster/],
    [{ name: "object-only" }, /409: a node named "object-only"/],
    [{ name: "Bad_Name" }, /400: "Bad_Name" is not a valid node name/],
    [{ version: "2" }, /400: this node runs Trivet 2 and the cluster runs 1/],
    [{ role: "worker" }, /403: the join token is for a control-plane node/],
  ];
  for (const [change, expected] of attempts)
    await assert.rejects(call("POST", "join", { ...request, ...change }), expected);
  state.failAdd = true;
  await assert.rejects(call("POST", "join", request), /503: no leader/);
  state.failAdd = false;
  assert.equal(members.length, 1);
  state.nowMs += 61_000;
  await assert.rejects(call("POST", "join", request), /401: the join token expired/);
  state.nowMs -= 61_000;
  await call("POST", "join", request);
});

test("rejects malformed join requests", async () => {
  const { call, createJoinRequest, members } = await createTestCluster();
  const request = await createJoinRequest();
  const fields: (keyof JoinRequest)[] = [
    "tokenId",
    "secret",
    "name",
    "role",
    "address",
    "peerPort",
    "apiPort",
    "failureDomain",
    "version",
    "certificateRequest",
  ];
  for (const field of fields) {
    for (const value of [7.5, -1, {}, [], [request[field]], true]) {
      const garbled = call("POST", "join", { ...request, [field]: value });
      // A value that passes validation may still be rejected with 401 or 403.
      await assert.rejects(garbled, /^Error: (400|401|403): /, `${field}: ${JSON.stringify(value)}`);
    }
  }
  for (const address of ["localhost", "10.0.0.2:1", "\0"])
    await assert.rejects(call("POST", "join", { ...request, address }), /400: .* is not a valid IP address/);
  for (const body of [null, 7, "text", true])
    await assert.rejects(call("POST", "join", body), /^Error: 400: /);
  await assert.rejects(call("POST", "join"), /^Error: 400: /);
  assert.equal(members.length, 1);
  await call("POST", "join", request);
});

test("management requires an administrator, and removing an online node requires force", async () => {
  const { call, members } = await createTestCluster();
  await assert.rejects(call("GET", "status"), /403: user "system:anonymous" cannot use/);
  await assert.rejects(call("POST", "tokens", {}, { name: "eve", groups: [] }), /403: user "eve"/);
  await assert.rejects(call("DELETE", "nodes/n9", undefined, admin), /404: there is no node "n9"/);
  await assert.rejects(call("DELETE", "nodes/n1", undefined, admin), /409: node "n1" is online/);
  await call("DELETE", "nodes/n1", undefined, admin, "force=true");
  assert.equal(members.length, 0);
});

test("only the routes of a join are open to anyone", async () => {
  const { options } = await createTestCluster();
  assert.deepEqual(
    managementRoutes(options).flatMap(({ access, path }) => (access === "anyone" ? path : [])),
    ["/trivet/v1/join", "/trivet/v1/join/proof"],
  );
});

test("a removal without a quorum fails and suggests trivet recover", async () => {
  const fixture = await createTestCluster();
  await fixture.call("POST", "join", await fixture.createJoinRequest());
  fixture.state.hasQuorum = false;
  await assert.rejects(
    fixture.call("DELETE", "nodes/n2", undefined, admin),
    /503: .*no quorum.*"trivet recover"/,
  );
});

test("every route rejects a body of the wrong shape, and changes nothing", async () => {
  const { call, createJoinRequest, backend, state } = await createTestCluster();
  const join = await createJoinRequest();
  const revision = await backend.readRevision();
  const bodies: [string, object][] = [
    ["join", { ...join, failureDomain: undefined }],
    ["join", { ...join, claim: null }],
    ["join", { ...join, machineAddresses: [7] }],
    ["join/proof", { tokenId: "0" }],
    ["taints", { set: [], remove: [] }],
    ["taints", { node: "n1", set: [], remove: [7] }],
    ["certificates/review", { certificate: "" }],
    ["tokens", { role: "worker", ttlSeconds: "60" }],
    ["shared-tokens", { revoke: [7] }],
    ["shared-tokens", { set: 7 }],
    ["voters", { voters: "5" }],
    ["drill/writes", { durationMs: "2000" }],
    ["drill/outage", { durationMs: 2000, graceful: "true" }],
  ];
  for (const [path, body] of bodies)
    await assert.rejects(call("POST", path, body, admin), /400: failed to parse the request body: \w/, path);
  assert.deepEqual([await backend.readRevision(), state.voters], [revision, 3]);
});

test("requests may have the fields of a later release", async () => {
  const { call, createJoinRequest, backend } = await createTestCluster();
  const later = { addedLater: true };
  const secrets = { id: "0".repeat(16), secretHash: "1".repeat(64), proofKey: "2".repeat(64) };
  const token = { role: "worker", ttlSeconds: 60, ...later };
  await call("POST", "tokens", token, admin);
  await call("POST", "tokens/chosen", { ...token, ...secrets, isReusable: false }, admin);
  await call("POST", "shared-tokens", { set: { worker: secrets, laterRole: {} }, ...later }, admin);
  const join = { ...(await createJoinRequest()), ...later };
  await assert.rejects(call("POST", "join", { ...join, version: "2", role: "later" }), /runs Trivet 2/);
  await call("POST", "join", join);
  const { kvs } = await backend.range({ key: `/trivet/join-tokens/${secrets.id}` });
  assert.doesNotMatch(Buffer.from(kvs[0]!.value).toString(), /addedLater/);
});

test("a node cannot join under a name that no Node can have", async () => {
  const { call, createJoinRequest } = await createTestCluster();
  const request = await createJoinRequest();
  for (const name of ["a..b", "a-.b", "a.-b"])
    await assert.rejects(call("POST", "join", { ...request, name }), /400: .* is not a valid node name/);
});

test("expired tokens are removed within etcd's default limit of operations per transaction", async () => {
  const { createJoinRequest, backend, state } = await createTestCluster();
  const transact = backend.transact.bind(backend);
  backend.transact = async (request) => {
    if (request.success.length > 128) throw new StatusError("BadRequest", "too many operations");
    return transact(request);
  };
  for (let count = 0; count < 130; count++) await createJoinRequest();
  state.nowMs += 61_000;
  await createJoinRequest();
  await createJoinRequest();
  const { kvs } = await backend.range({ key: "/trivet/join-tokens/", end: "/trivet/join-tokens0" });
  assert.equal(kvs.length, 2);
});
