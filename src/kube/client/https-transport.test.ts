import assert from "node:assert/strict";
import { once } from "node:events";
import * as http2 from "node:http2";
import { connect, createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Worker } from "node:worker_threads";
import { ManualAvoidance } from "#lib/base/avoided-addresses.test-support.ts";
import type { StatusError } from "#lib/base/errors.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "./client.ts";
import { httpsTransport } from "./https-transport.ts";
import type { HttpsTransportOptions } from "./https-transport.ts";

const pods = { group: "", version: "v1", plural: "pods" };

interface Server {
  url: string;
  name: string;
  /** If undefined, the server accepts requests but never responds. */
  status: number | undefined;
  /** The requests that got no response. */
  held: http2.ServerHttp2Stream[];
  stop(): void;
}

/** Serves cleartext HTTP/2, because these tests do not depend on TLS. */
async function serve(context: TestContext, name: string, host = "127.0.0.1"): Promise<Server> {
  const server = http2.createServer();
  const sessions = new Set<http2.ServerHttp2Session>();
  server.on("session", (session) => sessions.add(session));
  server.on("stream", (stream: http2.ServerHttp2Stream, headers) => {
    stream.on("error", () => {});
    if (served.status === undefined) return void served.held.push(stream);
    stream.respond({ ":status": served.status });
    if (headers[":path"]!.includes("watch=1")) {
      stream.write(`{"type":"ADDED","object":{"metadata":{"name":"${name}"}}}\n{"type":"BOOK`);
      setImmediate(() => stream.write(`MARK","object":{"metadata":{"resourceVersion":"7"}}}\n`));
    } else stream.end(JSON.stringify({ metadata: { name, path: headers[":path"] } }));
  });
  await new Promise<void>((resolve) => server.listen(0, host, resolve));
  const stop = (): void => {
    for (const session of sessions) session.destroy();
    server.close();
  };
  context.after(stop);
  const served: Server = {
    status: 200,
    held: [],
    url: `http://${host}:${(server.address() as AddressInfo).port}`,
    name,
    stop,
  };
  return served;
}

function open(context: TestContext, options: HttpsTransportOptions): ReturnType<typeof createClient> {
  const transport = httpsTransport(options);
  context.after(() => transport.close());
  return createClient({ transport: transport.handler, userAgent: "test" });
}

test("fails over to the next endpoint when a server stops", async (context) => {
  const [a, b] = [await serve(context, "a"), await serve(context, "b")];
  const client = open(context, { endpoints: ["http://127.0.0.1:1", a.url, b.url] });
  assert.equal((await client.get(pods, "default", "x")).metadata.name, "a");
  a.stop();
  assert.equal((await client.get(pods, "default", "x")).metadata.name, "b");
});

test("decodes a watch across chunk boundaries, and fails it when the server stops", async (context) => {
  const server = await serve(context, "a");
  const client = open(context, { endpoints: [server.url] });
  const seen: string[] = [];
  await assert.rejects(
    async () => {
      for await (const event of client.watch(pods, { signal: new AbortController().signal })) {
        seen.push(event.type);
        if (event.type === "BOOKMARK") server.stop();
      }
    },
    (error: StatusError) => error.reason === "ServiceUnavailable",
  );
  assert.deepEqual(seen, ["ADDED", "BOOKMARK"]);
});

test("reports one clear error if no endpoint is reachable", async (context) => {
  const client = open(context, { endpoints: ["http://127.0.0.1:1"] });
  await assert.rejects(
    client.get(pods, "default", "x"),
    /failed to connect to any API server: http:\/\/127\.0\.0\.1:1/,
  );
});

test("a connection attempt that times out leaks no socket", async (context) => {
  // This server listens but never accepts. Once its backlog is full, the kernel ignores new connections.
  const busy = new Worker(
    `const { parentPort } = require("node:worker_threads");
     const server = require("node:net").createServer().listen({ port: 0, host: "127.0.0.1", backlog: 1 }, () => {
       parentPort.postMessage(server.address().port);
       setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));
     });`,
    { eval: true },
  );
  context.after(() => busy.terminate());
  const [port] = (await once(busy, "message")) as [number];
  const queue = Array.from({ length: 4 }, () => connect(port, "127.0.0.1").on("error", () => undefined));
  await once(queue[0]!, "connect");
  for (const endpoint of [`https://127.0.0.1:${port}`, `http://127.0.0.1:${port}`]) {
    const client = open(context, { endpoints: [endpoint], connectTimeoutMs: 300 });
    await assert.rejects(client.get(pods, "default", "x"), /connection timed out after 300 ms/);
  }
  for (const socket of queue) socket.destroy();
  await until(
    () => !process.getActiveResourcesInfo().includes("ConnectWrap"),
    "the connection attempts to end",
  );
});

test("a server that stalls in the handshake does not block requests", async (context) => {
  const stalled = createServer((socket) => socket.resume());
  context.after(() => stalled.close());
  const port = await listenOnFreePort(stalled);
  const endpoints = [`127.0.0.1:${port}`, (await serve(context, "b")).url];
  const client = open(context, { endpoints, connectTimeoutMs: 3_600_000 });
  assert.equal((await client.get(pods, "default", "x")).metadata.name, "b");
});

test("switches away from an avoided address and ends its watches, but uses it as a last resort", async (context) => {
  const [a, b] = [await serve(context, "a"), await serve(context, "b", "127.0.0.2")];
  const machines = new ManualAvoidance();
  const client = open(context, { endpoints: [a.url, b.url], machines });
  await assert.rejects(
    async () => {
      for await (const _ of client.watch(pods, { signal: new AbortController().signal }))
        machines.set("127.0.0.1");
    },
    { reason: "ServiceUnavailable" },
  );
  assert.equal((await client.get(pods, "default", "x")).metadata.name, "b");
  b.stop();
  assert.equal((await client.get(pods, "default", "x")).metadata.name, "a");
});

test("switches to a healthy server if the current one responds to pings but hangs or fails requests", async (context) => {
  for (const status of [undefined, 503]) {
    const [a, b, c] = [await serve(context, "a"), await serve(context, "b"), await serve(context, "c")];
    [a.status, b.status] = [status, 503];
    const client = open(context, { endpoints: [a.url, b.url, c.url], probePath: "/probe" });
    const pod = await until(() => client.get(pods, "default", "x").catch(() => undefined), "a response");
    assert.equal(pod.metadata.name, "c");
  }
});

test("a reconnection completes open requests, ends watches, and does not delay new requests", async (context) => {
  const [a, b] = [await serve(context, "a"), await serve(context, "b")];
  let endpoints = [a.url];
  const transport = httpsTransport({ endpoints: () => endpoints });
  context.after(() => transport.close());
  const client = createClient({ transport: transport.handler, userAgent: "test" });
  const watchEnded = assert.rejects(
    Array.fromAsync(client.watch(pods, { signal: context.signal })),
    /was replaced/,
  );
  await client.get(pods, "default", "x");
  a.status = undefined;
  const creating = client.create(pods, { metadata: { name: "x", namespace: "default" } });
  const held = await until(() => a.held[0], "the write to arrive");
  endpoints = [b.url];
  const reconnecting = transport.reconnect();
  await until(() => transport.current() === undefined, "the old connection to be set aside");
  assert.equal((await client.get(pods, "default", "x")).metadata.name, "b");
  held.respond({ ":status": 201 });
  held.end(JSON.stringify({ metadata: { name: "a" } }));
  assert.equal((await creating).metadata.name, "a");
  await Promise.all([reconnecting, watchEnded]);
});

for (const side of ["client", "server"])
  for (const sent of ["", '{"metadata":'])
    test(`a request fails if the ${side} closes the connection after ${sent.length} bytes of the body`, async (context) => {
      const server = await serve(context, "a");
      server.status = undefined;
      const transport = httpsTransport({ endpoints: [server.url] });
      context.after(() => transport.close());
      const client = createClient({
        userAgent: "test",
        async transport(request) {
          const response = await transport.handler(request);
          setImmediate(() => (side === "client" ? void transport.close() : server.stop()));
          return response;
        },
      });
      const result = client.get(pods, "default", "web");
      const stream = await until(() => server.held[0], "the request");
      stream.respond({ ":status": 200, "content-type": "application/json" });
      stream.write(sent);
      await assert.rejects(result, { code: 503 });
    });

test("closing the transport fails an open body of any media type", async (context) => {
  const server = await serve(context, "a");
  server.status = undefined;
  const transport = httpsTransport({ endpoints: [server.url] });
  context.after(() => transport.close());
  const request = { method: "GET", path: "/logs", query: "", headers: {}, body: new Uint8Array() };
  const response = transport.handler({ ...request, signal: context.signal });
  const stream = await until(() => server.held[0], "the request");
  stream.respond({ ":status": 200, "content-type": "text/plain" });
  const chunks = Array.fromAsync((await response).body as AsyncIterable<Uint8Array>);
  await Promise.all([assert.rejects(chunks, { code: 503, message: /was closed/ }), transport.close()]);
});
