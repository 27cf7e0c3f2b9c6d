import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import type { Socket } from "node:net";
import { test } from "node:test";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { upgrade } from "./spdy-client.ts";

test("a handshake with the runtime has a deadline, but the session has none", async (t) => {
  await using server = createServer();
  const port = await listenOnFreePort(server);
  using sockets = new DisposableStack();
  t.mock.timers.enable({ apis: ["setTimeout"] });
  async function connect(response: string): ReturnType<typeof upgrade> {
    const url = `http://127.0.0.1:${port}/`;
    const upgraded = upgrade(url, { connection: "Upgrade", upgrade: "SPDY/3.1" });
    const [runtime] = (await once(server, "connection")) as [Socket];
    sockets.defer(() => runtime.destroy());
    await once(runtime, "data");
    if (response === "") t.mock.timers.tick(30_000);
    else runtime.write(response);
    return upgraded;
  }
  await assert.rejects(connect(""), /timed out/);
  await assert.rejects(connect("HTTP/1.1 404 Not Found\r\nContent-Length: 4\r\n\r\ngone"), /gone/);
  const { socket } = await connect("HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n\r\n");
  t.mock.timers.tick(30_000);
  assert.ok(!socket.destroyed);
  socket.destroy();
});
