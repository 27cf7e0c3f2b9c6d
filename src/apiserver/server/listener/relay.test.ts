import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { Socket } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { relayUpgrade } from "./relay.ts";
import { completeUpgrade } from "./upgrade.ts";

/** Returns both ends of a new TCP connection. */
async function connection(t: TestContext): Promise<[Socket, Socket]> {
  const server = createServer();
  const port = await listenOnFreePort(server);
  const near = connect(port, "127.0.0.1");
  const [far] = (await once(server, "connection")) as [Socket];
  t.after(() => {
    near.destroy();
    far.destroy();
    server.close();
  });
  return [near, far];
}

function received(socket: Socket): () => string {
  let text = "";
  socket.setEncoding("utf8").on("data", (chunk: string) => {
    text += chunk;
  });
  return () => text;
}

const request = {
  method: "GET",
  path: "/a",
  query: "",
  headers: { connection: "upgrade", upgrade: "echo" },
  body: new Uint8Array(),
  signal: new AbortController().signal,
};
const switchingProtocols = "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: echo\r\n";

async function relay(socket: Socket, head: string, backend: Socket): Promise<void> {
  const response = await relayUpgrade({ socket: backend, host: "b", target: "/a" }, request);
  completeUpgrade({ socket, head: Buffer.from(head) }, response);
}

test("an accepted upgrade splices the connections, including bytes sent early", async (t) => {
  const [client, socket] = await connection(t);
  const [backend, server] = await connection(t);
  const [atClient, atServer] = [received(client), received(server)];
  void relay(socket, "early ", backend);
  await until(() => atServer().endsWith("\r\n\r\n"), "the request");
  server.write(switchingProtocols);
  server.write("\r\nhello");
  await until(() => atClient().endsWith("hello"), "the response");
  client.write("late");
  await until(() => atServer().endsWith("early late"), "the client's bytes");
});

test("no client bytes are forwarded after a rejected upgrade", async (t) => {
  const [client, socket] = await connection(t);
  const [backend, server] = await connection(t);
  const [atClient, atServer] = [received(client), received(server)];
  const smuggled = "GET /secrets HTTP/1.1\r\nx-remote-user: root\r\n\r\n";
  const ended = once(client, "end");
  void relay(socket, smuggled, backend);
  await until(() => atServer() !== "", "the request");
  client.write(smuggled);
  server.write("HTTP/1.1 400 Bad Request\r\ncontent-length: 2\r\n\r\nn");
  await until(() => atClient().endsWith("\r\nn"), "the rejection");
  client.write(smuggled);
  server.write("o");
  await ended;
  assert.match(atClient(), /no$/);
  assert.doesNotMatch(atServer(), /secrets/);
});

test("a client that disconnects under backpressure closes the backend connection", async (t) => {
  const [client, socket] = await connection(t);
  const [backend, server] = await connection(t);
  server.once("data", () => server.write(`${switchingProtocols}\r\n${"x".repeat(16 << 20)}`));
  await relay(socket, "", backend);
  await until(() => backend.isPaused(), "backpressure from the client");
  client.destroy();
  await until(() => backend.destroyed, "the backend connection to close");
});
