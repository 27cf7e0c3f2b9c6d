import assert from "node:assert/strict";
import { createServer as createHttp2Server } from "node:http2";
import { createServer } from "node:net";
import type { Server } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import * as grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { grpcProbe } from "./grpc-probe.ts";

const host = "127.0.0.1";
const defaultTimeoutMs = 60_000;
const health = loadSync(join(import.meta.dirname, "health.proto"))["grpc.health.v1.Health"];

const probe = async (port: number, service = "", timeoutMs = defaultTimeoutMs) => {
  const { outcome, message } = await grpcProbe({ host, port, service }, timeoutMs);
  return `${outcome} ${message}`.trim();
};

async function serveHealth(t: TestContext, check?: grpc.handleUnaryCall<{ service: string }, object>) {
  const server = new grpc.Server();
  if (check) server.addService(health as grpc.ServiceDefinition, { Check: check });
  t.after(() => server.forceShutdown());
  return promisify(server.bindAsync.bind(server))(`${host}:0`, grpc.ServerCredentials.createInsecure());
}

async function listen(t: TestContext, server: Server) {
  const port = await listenOnFreePort(server, host);
  t.after(() => void server.close());
  return port;
}

test("the result follows the status of the named service", async (t) => {
  const port = await serveHealth(t, ({ request: { service } }, respond) =>
    service === "other"
      ? respond({ code: grpc.status.NOT_FOUND, details: "no such service: 100 %" })
      : respond(null, { status: service }),
  );
  assert.equal(await probe(port, "SERVING"), "succeeded");
  for (const status of ["NOT_SERVING", "UNKNOWN"])
    assert.equal(await probe(port, status), `failed service unhealthy (responded with "${status}")`);
  assert.equal(
    await probe(port, "other"),
    "failed error: health rpc probe failed: rpc error: code = NotFound desc = no such service: 100 %",
  );
});

test("reports a server without the health service or without gRPC", async (t) => {
  assert.match(await probe(await serveHealth(t)), /^failed .* does not implement the grpc health protocol/);
  const serveHttp = (status: number, body: string, headers = {}) =>
    listen(
      t,
      createHttp2Server((_, response) => response.writeHead(status, headers).end(body)),
    );
  assert.match(await probe(await serveHttp(404, "")), /^failed .* does not implement .*: 404$/);
  assert.match(await probe(await serveHttp(200, "fine")), /^failed .* code = Unknown .*: 200$/);
  const verbose = await serveHttp(200, "x".repeat(1 << 20), { "content-type": "application/grpc" });
  assert.match(await probe(verbose), /^failed .* code = ResourceExhausted/);
  const disconnecting = createHttp2Server((request) => request.stream.session?.destroy());
  assert.match(await probe(await listen(t, disconnecting)), /^failed .* code = Unavailable/);
});

test("reconnects if the connection closes before the server's settings arrive", async (t) => {
  const server = createHttp2Server((_, response) => response.writeHead(404).end());
  let count = 0;
  const front = createServer((socket) =>
    ++count === 1 ? socket.destroy() : server.emit("connection", socket),
  );
  assert.match(await probe(await listen(t, front)), /: 404$/);
});

test("a hung server fails the probe without leaking a socket", async (t) => {
  const sockets = () => process.getActiveResourcesInfo().filter((each) => each === "TCPSocketWrap").length;
  await until(() => sockets() === 0, "all sockets to close");
  // Like a stopped process: the kernel accepts connections, but nothing reads or closes them.
  const stopped = createServer({ pauseOnConnect: true }, (socket) => t.after(() => void socket.destroy()));
  stopped.on("connection", (socket) => socket.unref());
  const port = await listen(t, stopped);
  assert.equal(
    await probe(port, "", 100),
    `failed timeout: failed to connect service "${host}:${port}" within 100ms: context deadline exceeded`,
  );
  await until(() => sockets() === 0, "all sockets to close");

  const silent = await serveHealth(t, () => undefined);
  await until(
    async () => (await probe(silent, "", 200)).endsWith("health rpc did not complete within 200ms"),
    "a call that hangs",
  );
  await until(() => sockets() === 0, "all sockets to close");
});
