/** Tests that the datastore port rejects removed nodes, with real replicas and the certificates that joins issue. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { rmSync } from "node:fs";
import { test } from "node:test";
import { connect } from "node:tls";
import { createRequest } from "#cluster/pki/certificates.ts";
import { writeAuthorities } from "#cluster/pki/key-state.ts";
import { revokeNode } from "#cluster/pki/node-credentials.ts";
import { ensureNodePki } from "#cluster/pki/pki.ts";
import { defaultPorts } from "#cluster/state/defaults.ts";
import { TestCluster, testLogger } from "#datastore/replica/cluster.test-support.ts";
import { PeerConnection } from "#datastore/replica/peers/peer-connection.ts";
import { Revocations } from "#datastore/replica/peers/revocations.ts";
import { createHello } from "#datastore/replica/peers/succession.ts";
import type { PeerTls, ReplicaHandle } from "#datastore/replica/types.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import type { JoinResponse } from "./join-messages.ts";
import { identityOf } from "./join.ts";
import { admin, createTestCluster } from "./management.test-support.ts";

test("voters and spares close and reject a removed node under an unknown member ID", async (t) => {
  const cluster = await TestCluster.start(4, { targets: { standbys: 0 } });
  t.after(() => cluster.close());
  await cluster.until(({ members }) => members.some(({ role }) => role === "spare"));
  const tls = await cluster.issue("lost");
  const sockets = await Promise.all(cluster.handles.map((handle) => sendHello(handle, tls)));
  assert.ok(sockets.every((socket) => !socket.destroyed));
  await revokeNode(cluster.handle(0).backend, "lost", Date.now());
  await until(async () => sockets.every((socket) => socket.destroyed), "the connections to close");
  for (const handle of cluster.handles) assert.ok((await sendHello(handle, tls)).destroyed);

  await cluster.handle(0).stop();
  await Promise.all(cluster.handles.map((handle) => handle.kill()));
  const alone = await cluster.restart(0);
  assert.ok((await sendHello(alone, tls)).destroyed, "a restarted replica needs no quorum");
  assert.ok(!(await sendHello(alone, await cluster.issue("other"))).destroyed);
});

for (const event of ["a recovery", "the loss of its data"])
  test(`a removed node is not taken back after ${event}`, async (t) => {
    const cluster = await TestCluster.start(3);
    t.after(() => cluster.close());
    await cluster.lead(0);
    const survivor = cluster.handle(0);
    await cluster.handle(2).backend.readRevision();
    const peers = await survivor.members();
    const former = {
      clusterId: survivor.clusterId,
      member: peers.find(({ name }) => name === "node2")!,
      peers,
    };
    await cluster.handle(2).kill();
    if (event === "a recovery") {
      await cluster.handle(1).kill();
      await cluster.until(({ ready }) => !ready);
      await survivor.recover({ term: 100, lost: ["node1", "node2"] });
    } else {
      await survivor.removeMember(cluster.handle(2).memberId);
      rmSync(cluster.dataDir(2), { recursive: true });
    }
    await revokeNode(survivor.backend, "node2", Date.now());
    const outcome = Promise.withResolvers<string>();
    const log = (message: string): void => {
      if (/^(rejoined|failed to rejoin)/.test(message)) outcome.resolve(message);
    };
    await cluster.restart(2, {
      mode: { type: "restart", former },
      logger: { ...testLogger("node2"), info: log, warn: log },
    });
    assert.match(await outcome.promise, /^failed/);
    assert.ok((await survivor.members()).every(({ name }) => name !== "node2"));
  });

test("a reused name admits only its latest node, and a stale replica admits every later one", async (t) => {
  const { call, createJoinRequest, backend, authorities, state } = await createTestCluster();
  const dataDir = temporaryDirectory(t);
  writeAuthorities(dataDir, authorities);
  const [current, stale, staleBackend] = [new Revocations(), new Revocations(), new MemoryBackend()];
  await revokeNode(staleBackend, "n2", state.nowMs);
  await Promise.all([current.follow(backend, () => false), stale.follow(staleBackend, () => false)]);
  const certificates: X509Certificate[] = [];
  for (const role of ["witness", "control-plane", "witness", "control-plane"]) {
    const request = {
      ...(await createJoinRequest(role)),
      certificateRequest: (await createRequest("n2")).request,
    };
    const { witness, controlPlane, settings } = await call<JoinResponse>("POST", "join", request);
    const identity = {
      ...identityOf({ ...request, dataDir, ports: defaultPorts }, settings),
      epoch: controlPlane?.epoch ?? 0,
    };
    const latest = new X509Certificate(
      witness?.peerCertificate ?? (await ensureNodePki(dataDir, identity, Date.now())).peer.certificate,
    );
    certificates.push(latest);
    assert.deepEqual(
      certificates.map((each) => current.has("n2", each)),
      certificates.map((each) => each !== latest),
    );
    await call("DELETE", "nodes/n2", undefined, admin);
    state.nowMs -= 100;
  }
  assert.deepEqual(
    certificates.map((each) => stale.has("n2", each)),
    [true, false, false, false],
  );
});

/** Resolves when the replica has responded to a hello, or has closed the connection. */
async function sendHello({ port, clusterId }: ReplicaHandle, tls: PeerTls): Promise<{ destroyed: boolean }> {
  const socket = connect({ host: "127.0.0.1", port, ...tls, checkServerIdentity: () => undefined });
  const { promise, resolve } = Promise.withResolvers();
  new PeerConnection(socket, { onHello: resolve, onFrame() {}, onClose: resolve }).sendHello(
    createHello(7, clusterId),
  );
  await promise;
  return socket;
}
