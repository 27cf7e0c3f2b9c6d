import assert from "node:assert/strict";
import { createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";
import type { Server } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { probePort } from "./probe-port.ts";

async function listen(t: TestContext, server: Server): Promise<number> {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  server.on("connection", (socket) => t.after(() => socket.destroy()));
  t.after(() => server.close());
  return listenOnFreePort(server);
}

for (const [protocol, server] of Object.entries({ HTTP: createHttpServer(), TLS: createTlsServer() }))
  test(`reports a running ${protocol} server as answered, and its closed port as refused`, async (t) => {
    const port = await listen(t, server);
    assert.equal(await probePort("127.0.0.1", port), "answered");
    server.close();
    assert.equal(await probePort("127.0.0.1", port), "refused");
  });

test("reports a connection to which the server does not react as accepted", async (t) => {
  const server = createServer({ allowHalfOpen: true }, (socket) =>
    socket.resume().on("end", () => t.mock.timers.runAll()),
  );
  assert.equal(await probePort("127.0.0.1", await listen(t, server)), "accepted");
});

test("reports a host name or a missing port as unreachable", async (t) => {
  assert.equal(await probePort("localhost", await listen(t, createServer())), "unreachable");
  assert.equal(await probePort("127.0.0.1", 0), "unreachable");
});
