/** Tests that the send buffer for a stalled peer is bounded and that its connection is eventually closed. */

import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import type { TLSSocket } from "node:tls";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { PeerConnection } from "./peer-connection.ts";

test("drops frames beyond 32 MiB for a peer that does not read, and closes the connection", async () => {
  const accepted: Socket[] = [];
  const server = createServer({ pauseOnConnect: true }, (socket) => void accepted.push(socket));
  const port = await listenOnFreePort(server);
  const socket = connect(port, "127.0.0.1");
  const reasons: string[] = [];
  const connection = new PeerConnection(socket as TLSSocket, {
    onHello: () => undefined,
    onFrame: () => undefined,
    onClose: (reason) => reasons.push(reason),
  });
  try {
    await until(async () => accepted.length === 1, "the connection");
    const frame = new Uint8Array(1 << 20);
    let maxBuffered = 0;
    let dropped = 0;
    for (let at = 0; at < 100; at++) {
      if (!connection.send(frame)) dropped++;
      maxBuffered = Math.max(maxBuffered, socket.writableLength);
      await new Promise((resolve) => setImmediate(resolve));
    }
    assert.ok(dropped >= 50, `${dropped} of 100 dropped`);
    assert.ok(maxBuffered <= 34 << 20, `${maxBuffered} bytes waited`);
    await until(async () => reasons.length > 0, "the end of the connection");
    assert.deepEqual(reasons, ["keepalive timed out"]);
    assert.equal(connection.send(frame), false);
  } finally {
    connection.close("the test ends");
    for (const each of accepted) each.destroy();
    server.close();
  }
});
