/** Tests how long a starting replica waits for its peers to report a successor cluster. */

import assert from "node:assert/strict";
import { createServer as createTcpServer } from "node:net";
import type { Server } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { createServer } from "node:tls";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import type { PeerTls } from "../types.ts";
import { createPeerTls } from "./certificates.test-support.ts";
import { PeerConnection } from "./peer-connection.ts";
import { createHello, querySuccessor } from "./succession.ts";

async function listen(t: TestContext, server: Server, tls: PeerTls) {
  const port = await listenOnFreePort(server);
  t.after(() => server.close());
  const address = `127.0.0.1:${port}`;
  const peer = {
    id: "0000000000000002",
    name: "n2",
    address,
    apiAddress: "",
    failureDomain: "",
    witness: false,
  };
  t.mock.timers.enable({ apis: ["setTimeout"] });
  return { peers: [peer], hello: createHello(1, "old"), tls, timeoutMs: 1000 };
}

test("a peer reports the successor although each round trip takes 900 ms", async (t) => {
  const tls = await createPeerTls();
  const successor = { clusterId: "new", formerIds: ["old"], members: [] };
  const passRoundTrip = () => t.mock.timers.tick(900);
  const secure = createServer({ ...tls, requestCert: true }, (socket) => {
    const connection = new PeerConnection(socket, {
      onHello() {
        passRoundTrip();
        connection.sendHello({ ...createHello(2, "new"), successor });
      },
      onFrame: () => undefined,
      onClose: () => undefined,
    });
  });
  // The server derives its first key when the client's hello has arrived.
  secure.once("keylog", passRoundTrip);
  const response = querySuccessor(await listen(t, secure, tls));
  passRoundTrip();
  assert.deepEqual(await response, successor);
});

test("a peer that stops responding delays the start by one timeout", async (t) => {
  const silent = createTcpServer((socket) => socket.once("data", () => t.mock.timers.tick(1000)));
  assert.equal(await querySuccessor(await listen(t, silent, await createPeerTls())), undefined);
});
