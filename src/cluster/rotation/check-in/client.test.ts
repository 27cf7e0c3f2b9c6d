/** Tests single check-ins against real listeners. */
import assert from "node:assert/strict";
import { createPublicKey, X509Certificate } from "node:crypto";
import { test } from "node:test";
import { agentCertificateOf } from "#cluster/pki/agent-certificates.ts";
import { createSuccessor } from "#cluster/pki/authorities.ts";
import { certificateCovers, daysLeft, issueCertificate } from "#cluster/pki/certificates.ts";
import { keyHashOf, revokeNode } from "#cluster/pki/node-credentials.ts";
import { settledState, trustOf } from "#cluster/pki/trust.ts";
import { writeStored } from "#cluster/state/stored-json.ts";
import { Revocations } from "#datastore/replica/peers/revocations.ts";
import type { HttpResponse } from "#lib/base/http.ts";
import { generations, identity, recordKey, startCluster, trustAt } from "./cluster.test-support.ts";
import { signed } from "./messages.ts";
import { serveCheckIn } from "./server.ts";

const dayMs = 86_400_000;
const force = true;

for (const [role, authority] of [
  ["worker", "cluster"],
  ["witness", "peer"],
] as const) {
  test(`a ${role} gets a new key at renewal, and the old key works until the new one has checked in`, async (t) => {
    const { joined, checkIn, accepts, state, report } = await startCluster(t, role);
    assert.deepEqual((await checkIn(joined)).keys, joined);
    assert.deepEqual(await report(), { position: joined.position });
    state.nowMs += 300 * dayMs;
    const { keys: lost } = await checkIn(joined);
    const { keys } = await checkIn(joined);
    assert.notEqual(keys.tls.key, joined.tls.key);
    assert.deepEqual(await Promise.all([joined, keys].map(accepts)), [true, true]);
    assert.deepEqual((await checkIn(keys)).keys, { ...keys, isRegistered: true });
    assert.deepEqual(await Promise.all([joined, lost, keys].map(accepts)), [false, false, true]);
    for (const old of [joined, lost]) assert.equal((await checkIn(old)).status, "revoked");
  });

  test(`a ${role} returns with an expired certificate after two rotations, unless it was removed`, async (t) => {
    const { joined, checkIn, enter, state, backend } = await startCluster(t, role);
    state.nowMs += 500 * dayMs;
    await enter(3, "done");
    const { tls } = (await checkIn(joined)).keys;
    assert.equal(tls.ca, generations[2][authority].certificate);
    assert.ok(certificateCovers(tls.cert, tls.ca, [identity.name, identity.address]));
    assert.ok(daysLeft(tls.cert, state.nowMs) > 360);
    await revokeNode(backend, identity.name, state.nowMs);
    assert.partialDeepStrictEqual(await checkIn(joined), { status: "revoked", keys: joined });
  });
}

test("a witness catches up without a quorum, and a replica without a quorum reports no removal", async (t) => {
  const { joined, checkIn, enter, state, backend, report } = await startCluster(t, "witness");
  await enter(2, "done");
  state.hasQuorum = false;
  const { status, keys } = await checkIn(joined);
  assert.deepEqual([status, await report()], ["unconfirmed", undefined]);
  assert.ok(certificateCovers(keys.tls.cert, generations[1].peer.certificate, []));
  await revokeNode(backend, identity.name, 0);
  await assert.rejects(checkIn(joined), /no quorum/);
});

test("replicas refuse a witness's former key", async (t) => {
  const { joined, checkIn, backend } = await startCluster(t, "witness");
  const { keys } = await checkIn(joined, { force });
  await checkIn(keys);
  const revocations = new Revocations();
  await revocations.follow(backend, () => t.signal.aborted);
  const refused = [joined, keys].map(({ tls }) =>
    revocations.has(identity.name, new X509Certificate(tls.cert)),
  );
  assert.deepEqual(refused, [true, false]);
});

test("a restored record accepts the node's later keys", async (t) => {
  const { joined, checkIn, accepts, record, backend } = await startCluster(t, "worker");
  const backup = await record();
  let keys = joined;
  for (let renewal = 0; renewal < 7; renewal++) ({ keys } = await checkIn(keys, { force }));
  await writeStored(backend, recordKey, backup);
  assert.equal((await checkIn(keys)).status, "confirmed");
  assert.deepEqual(await Promise.all([joined, keys].map(accepts)), [false, true]);
});

test("the old CA key does not suffice for a new certificate", async (t) => {
  const { joined, checkIn, enter, backend } = await startCluster(t, "worker");
  const registered = createPublicKey(joined.tls.key);
  const contents = { ...agentCertificateOf(identity.name, []), units: [keyHashOf(registered)] };
  const { key, certificate: cert } = await issueCertificate(generations[0].cluster, contents);
  const other = { ...joined, tls: { ...joined.tls, key, cert } };
  const { signature } = signed("next key", keyHashOf(createPublicKey(key)), key);
  const formerKeys = [
    { publicKey: registered.export({ format: "pem", type: "spki" }).toString(), signature },
  ];
  await enter(2, "sign");
  assert.equal((await checkIn(other)).status, "revoked");
  await assert.rejects(checkIn({ ...other, formerKeys }), /has not signed its successor/);
  await assert.rejects(checkIn({ ...joined, tls: { ...joined.tls, key } }), /not signed by the key/);
  await writeStored(backend, recordKey, undefined);
  await assert.rejects(checkIn(other), /registered no key/);
});

test("a node without a record is bound at its first check-in, if it is listed and no rotation has begun", async (t) => {
  const { joined, checkIn, enter, serve, options, backend, record, nodeObjects } = await startCluster(
    t,
    "worker",
  );
  await writeStored(backend, recordKey, undefined);
  nodeObjects.clear();
  await assert.rejects(checkIn(joined), /there is no worker "n2"/);
  nodeObjects.add(identity.name);
  await checkIn(joined);
  assert.partialDeepStrictEqual(await record(), { keyHash: keyHashOf(createPublicKey(joined.tls.key)) });
  await writeStored(backend, recordKey, undefined);
  await enter(2, "accept");
  const behind = await serve((request) => serveCheckIn(options, trustAt(1, "done"), request));
  await assert.rejects(checkIn(joined, { endpoints: [behind] }), /is rotating its keys/);
});

test("a node passes over an outdated server, and rejects an earlier phase, another successor and a replay", async (t) => {
  const { joined, checkIn, enter, serve, options, endpoint } = await startCluster(t, "worker");
  let trust = trustAt(1, "done");
  const endpoints = [await serve((request) => serveCheckIn(options, trust, request))];
  await enter(2, "accept");
  const { keys } = await checkIn(joined, { endpoints: [...endpoints, endpoint] });
  assert.equal(keys.position.phase, "accept");
  await assert.rejects(checkIn(keys, { endpoints }), /not signed by this node's CA/);
  trust = trustOf(settledState(await createSuccessor(generations[0], 0)));
  await assert.rejects(checkIn(keys, { endpoints }), /not signed by this node's CA/);
  trust = trustAt(2, "accept");
  await assert.rejects(
    checkIn({ ...keys, position: trustAt(2, "sign").position }, { endpoints }),
    /is behind/,
  );
  let recorded: Promise<HttpResponse> | undefined;
  const replaying = [await serve((request) => (recorded ??= serveCheckIn(options, trust, request)))];
  await checkIn(keys, { endpoints: replaying });
  await assert.rejects(checkIn(keys, { endpoints: replaying }), /another request/);
});

test("a worker renews for a new address, unless another node has it", async (t) => {
  const { joined, checkIn } = await startCluster(t, "worker");
  assert.deepEqual((await checkIn(joined, { address: "10.0.0.7" })).keys, joined);
  const { tls } = (await checkIn(joined, { address: "10.0.0.8" })).keys;
  assert.ok(certificateCovers(tls.cert, tls.ca, ["10.0.0.8"]));
});
