/** Tests the handshake with members of earlier releases, over real TLS. The fakes send the hellos of those releases. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { connect, createServer } from "node:tls";
import { until } from "#lib/testing/until.test-support.ts";
import { testLogger } from "../cluster.test-support.ts";
import { createPeerTls } from "./certificates.test-support.ts";
import { PeerConnection } from "./peer-connection.ts";
import type { Hello } from "./peer-messages.ts";
import { TlsTransport } from "./peer-transport.ts";

const tls = await createPeerTls();
const query: Hello = { version: 1, clusterId: "c", id: 2, channel: "raft", formats: { min: 1, max: 5 } };
const ignore = (): void => undefined;

/** Starts a transport, and a peer that adds `response` to the hellos with which it responds. */
async function startPair(t: TestContext, response: Partial<Hello>) {
  const listen = { host: "127.0.0.1", port: 0 };
  const server = createServer(tls, (socket) => {
    const onHello = () => connection.sendHello({ ...hello, ...response });
    const connection: PeerConnection = new PeerConnection(socket, {
      onHello,
      onFrame: ignore,
      onClose: ignore,
    });
  });
  await once(server.listen(listen), "listening");
  const hello = { ...query, address: `127.0.0.1:${(server.address() as AddressInfo).port}`, instance: "a" };
  const transport = await TlsTransport.listen({
    id: 1,
    clusterId: "c",
    listen,
    tls,
    logger: testLogger("new"),
  });
  t.after(() => transport.close().then(() => server.close()));
  const frames: string[] = [];
  transport.start({
    onFrame: (_from, frame) => frames.push(Buffer.from(frame).toString()),
    onUnreachable: ignore,
  });

  /** Connects as the peer, sends a frame after the response, and waits until the transport has read everything. */
  async function dial(own: Hello): Promise<"answered" | "refused"> {
    let outcome: "answered" | "refused" = "refused";
    const socket = connect({ ...tls, ...listen, port: transport.port, checkServerIdentity: () => undefined });
    const closed = Promise.withResolvers<string>();
    const connection: PeerConnection = new PeerConnection(socket, {
      onHello() {
        outcome = "answered";
        connection.send(Buffer.from("append"));
        socket.end();
      },
      onFrame: ignore,
      onClose: closed.resolve,
    });
    connection.sendHello(own);
    await closed.promise;
    return outcome;
  }
  return { transport, hello, frames, dial };
}

test("0.4.0 is refused in both directions, until it is upgraded", async (t) => {
  const response: Partial<Hello> = {};
  const { transport, hello, frames, dial } = await startPair(t, response);
  assert.equal(await dial(hello), "refused");
  transport.setPeers([{ id: 2, address: hello.address }]);
  await until(async () => transport.isTooOld(2), "the refusal");
  assert.equal(await dial(hello), "refused");
  assert.deepEqual([transport.isConnected(2), frames], [false, []]);

  response.hasLeader = false;
  await until(async () => transport.isConnected(2), "the connection");
  assert.equal(transport.isTooOld(2), false);
});

test("0.5.0 is accepted, even as a member that this node does not know yet", async (t) => {
  const { hello, frames, dial } = await startPair(t, { hasLeader: false });
  assert.equal(await dial(hello), "answered");
  assert.deepEqual(frames, ["append"]);
});

test("a query of an unknown release is answered, but no frame may follow it", async (t) => {
  const { frames, dial } = await startPair(t, {});
  assert.equal(await dial(query), "answered");
  assert.deepEqual(frames, []);
});

test("a peer that sends its capability number is judged by it", async (t) => {
  const { hello, dial } = await startPair(t, {});
  assert.equal(await dial({ ...hello, capability: 4 }), "refused");
  assert.equal(await dial({ ...hello, capability: 7 }), "answered");
});
