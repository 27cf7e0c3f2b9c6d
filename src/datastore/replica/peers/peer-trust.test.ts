/** Tests how the connections between replicas follow a change of the peer CA or of a node's key, over real TLS. */

import assert from "node:assert/strict";
import { hash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { connect as connectTcp } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { connect } from "node:tls";
import type { ConnectionOptions, TLSSocket } from "node:tls";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { TestCluster, testLogger } from "../cluster.test-support.ts";
import type { PeerTls } from "../types.ts";
import { createPeerAuthority } from "./certificates.test-support.ts";
import type { PeerAuthority } from "./certificates.test-support.ts";
import { PeerConnection } from "./peer-connection.ts";
import { TlsTransport } from "./peer-transport.ts";
import { PeerTrust } from "./peer-trust.ts";
import { credentialPrefix, Revocations } from "./revocations.ts";
import { createHello } from "./succession.ts";

const [oldAuthority, newAuthority] = [await createPeerAuthority(), await createPeerAuthority()];

test("voters and a spare change their CA without a failed write or a broken watch", async (t) => {
  const cluster = await TestCluster.start(4, { targets: { standbys: 0 }, timing: { electionTicks: 60 } });
  t.after(() => cluster.close());
  await cluster.until(({ members }) => members.some(({ role }) => role === "spare"));
  const put = { type: "put", key: "/key", value: Buffer.from("value") } as const;
  const write = () =>
    Promise.all(
      cluster.handles.map(({ backend }) => backend.transact({ compare: [], success: [put], failure: [] })),
    );
  await until(() => write().then(Boolean, () => false), "all members to write");
  const { term, revision } = await cluster.handle(0).status();
  const ends: unknown[] = [];
  for (const { backend } of cluster.handles)
    backend.watch(
      { key: put.key, fromRevision: revision },
      { onEvents() {}, onEnd: (error) => ends.push(error) },
    );
  const phases = await Promise.all(cluster.handles.map((_, at) => phasesOf(`node${at}`, cluster.issue)));
  for (const phase of ["accept", "sign", "retire"] as const)
    for (const [at, handle] of cluster.handles.entries()) {
      await Promise.all([write(), handle.setTls(phases[at]![phase])]);
      await write();
    }
  assert.deepEqual([(await cluster.handle(0).status()).term, ends], [term, []]);
});

test("retiring a CA closes its connections in both directions, and no others", async (t) => {
  const [a, b, lost] = [await listen(t, 1), await listen(t, 2), await listen(t, 3)];
  a.transport.setPeers([b.peer, lost.peer]);
  for (const { transport } of [b, lost]) transport.setPeers([a.peer]);
  // These connections are still in their handshake.
  b.transport.setTls(b.tls.sign);
  await Promise.all([a.call(2), a.call(3), b.call(1), lost.call(1)]);
  a.transport.setTls(a.tls.sign);
  await Promise.all([a.call(2), b.call(1)]);
  for (const { transport, tls } of [a, b]) transport.setTls(tls.retire);
  await until(async () => a.unreachable.has(3) && lost.unreachable.has(1), "the connections to close");
  await Promise.all([a.call(2), b.call(1)]);
  assert.deepEqual([[...a.unreachable], [...b.unreachable]], [[3], []]);
});

test("revoking a node's former key closes only the connections that have not moved to the new key", async (t) => {
  const revocations = new Revocations();
  const backend = new MemoryBackend();
  await revocations.follow(backend, () => false);
  const [voter, witness] = [await listen(t, 1, revocations), await listen(t, 2)];
  voter.transport.setPeers([witness.peer]);
  witness.transport.setPeers([voter.peer]);
  const thief = dial(voter.transport, { ...witness.tls.accept, servername: "guest" });
  await until(async () => voter.guests.length === 1, "the second holder of the key to connect");
  await Promise.all([voter.call(2), witness.call(1)]);
  witness.transport.setTls(await oldAuthority("n2"));
  await Promise.all([voter.call(2), witness.call(1)]);
  const formerKey = new X509Certificate(witness.tls.accept.cert).publicKey;
  const formerKeyHashes = [hash("sha256", formerKey.export({ format: "der", type: "spki" }))];
  const value = Buffer.from(JSON.stringify({ keyHash: "new", formerKeyHashes, sinceMs: 1 }));
  const put = { type: "put", key: `${credentialPrefix}n2`, value } as const;
  await backend.transact({ compare: [], success: [put], failure: [] });
  await until(async () => thief.closed, "the revocation");
  await Promise.all([voter.call(2), witness.call(1)]);
  assert.deepEqual([[...voter.unreachable], [...witness.unreachable]], [[], []]);
});

test("a guest of a retired CA is closed, and can neither resume nor finish a handshake", async (t) => {
  const { transport, tls, guests } = await listen(t, 1);
  const client = { ...(await phasesOf("lost")).accept, servername: "guest" };
  const pending = connectTcp(transport.port, "127.0.0.1");
  await once(pending, "connect");
  const first = dial(transport, client);
  const [session] = (await once(first, "session")) as [Buffer];
  transport.setTls(tls.retire);
  const sockets = [
    first,
    dial(transport, { ...client, session }),
    dial(transport, { ...client, socket: pending }),
  ];
  await until(async () => sockets.every(({ closed }) => closed), "the sockets to close");
  assert.equal(guests.length, 1);
});

test("a proof is valid only for its own connection and name", async (t) => {
  const { transport } = await listen(t, 1);
  const { accept, sign } = await phasesOf("n2");
  const open = async () => {
    const socket = dial(transport, accept);
    const { promise, resolve } = Promise.withResolvers();
    const connection = new PeerConnection(socket, { onHello: resolve, onFrame() {}, onClose() {} });
    connection.sendHello(createHello(2, "c"));
    await promise;
    return { socket, connection };
  };
  const [source, relayed, renamed, garbled] = [await open(), await open(), await open(), await open()];
  const prove = (tls: PeerTls, socket: TLSSocket, to: PeerConnection) => {
    const trust = new PeerTrust(tls);
    trust.admit(socket);
    trust.onOpen(socket, (frame) => to.send(frame));
  };
  prove(sign, source.socket, source.connection);
  prove(sign, source.socket, relayed.connection);
  prove((await phasesOf("n3")).sign, renamed.socket, renamed.connection);
  garbled.connection.send(Uint8Array.of(0xff, 1));
  await until(async () => [relayed, renamed, garbled].every(({ socket }) => socket.closed), "the rejections");
  assert.equal(source.socket.closed, false);
});

async function phasesOf(name: string, issueOld: PeerAuthority = oldAuthority) {
  const [old, next] = [await issueOld(name), await newAuthority(name)];
  const ca = `${old.ca}\n${next.ca}`;
  return { accept: { ...old, ca }, sign: { ...next, ca }, retire: next };
}

async function listen(t: TestContext, id: number, revocations = new Revocations()) {
  const name = `n${id}`;
  const tls = await phasesOf(name);
  const guests: TLSSocket[] = [];
  const transport = await TlsTransport.listen({
    id,
    clusterId: "c",
    listen: { host: "127.0.0.1", port: 0 },
    tls: tls.accept,
    revocations,
    logger: testLogger(name),
    guest: { serverName: "guest", accept: (socket) => void guests.push(socket) },
  });
  t.after(() => transport.close());
  const [unreachable, responders] = [new Set<number>(), new Set<number>()];
  transport.start({
    onFrame: (from, [isResponse], reply) => {
      if (isResponse) responders.add(from);
      else reply(Uint8Array.of(1));
    },
    onUnreachable: (peer) => void unreachable.add(peer),
  });
  async function call(to: number): Promise<void> {
    for (const channel of ["raft", "bulk"] as const) {
      await until(async () => transport.send(to, channel, Uint8Array.of(0)), "a connection");
      await until(async () => responders.delete(to), "a response");
    }
  }
  return {
    transport,
    tls,
    guests,
    unreachable,
    call,
    peer: { id, name, address: `127.0.0.1:${transport.port}` },
  };
}

function dial({ port }: TlsTransport, options: ConnectionOptions): TLSSocket {
  const socket = connect({ host: "127.0.0.1", port, checkServerIdentity: () => undefined, ...options });
  return socket.on("error", () => undefined).resume();
}
