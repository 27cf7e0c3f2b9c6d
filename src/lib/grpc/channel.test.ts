/** Tests the client against a server of @grpc/grpc-js. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as http2 from "node:http2";
import { connect, createServer } from "node:net";
import type { Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import * as grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { GrpcChannel, methodOf, unixChannel } from "./channel.ts";

const file = join(import.meta.dirname, "../../datastore/etcd/rpc.proto");
const [kv, watch] = [
  { file, name: "etcdserverpb.KV" },
  { file, name: "etcdserverpb.Watch" },
];
const range = methodOf(kv, "Range");

function socketPath(t: TestContext): string {
  const directory = temporaryDirectory(t);
  return join(directory, "socket");
}

async function serve(t: TestContext, path: string, handlers: grpc.UntypedServiceImplementation) {
  const server = new grpc.Server({ "grpc.max_receive_message_length": -1 });
  for (const { name } of [kv, watch])
    server.addService(loadSync(file)[name] as grpc.ServiceDefinition, handlers);
  t.after(() => server.forceShutdown());
  await promisify(server.bindAsync.bind(server))(`unix://${path}`, grpc.ServerCredentials.createInsecure());
  return server;
}

const echo: grpc.handleUnaryCall<{ key: Buffer }, object> = ({ request }, respond) =>
  respond(null, { kvs: [request] });

test("large messages, metadata, deadlines and errors reach the other side", async (t) => {
  const path = socketPath(t);
  const fail: grpc.handleUnaryCall<object, object> = (call, respond) => {
    const hasDeadline = Number(call.getDeadline()) < Date.now() + 61_000;
    respond({ code: grpc.status.NOT_FOUND, details: `${String(call.metadata.get("a"))} ${hasDeadline}` });
  };
  await serve(t, path, { Range: echo, Put: fail });
  using channel = unixChannel(path, { maxResponseBytes: 10 << 20 });
  const key = Buffer.alloc(9 << 20, "k");
  assert.ok((await channel.call<{ kvs: { key: Buffer }[] }>(range, { key })).kvs[0]!.key.equals(key));
  await assert.rejects(channel.call(range, { key: Buffer.alloc(11 << 20) }), { code: "ResourceExhausted" });
  await assert.rejects(
    channel.call(methodOf(kv, "Put"), {}, { metadata: { a: "100 %" }, timeoutMs: 60_000 }),
    {
      message: "rpc error: code = NotFound desc = 100 % true",
      wasSent: true,
    },
  );
  await assert.rejects(channel.call(methodOf(kv, "Txn"), {}), { code: "Unimplemented" });
});

test("a call fails while the server is down, unless it waits, and the channel reconnects", async (t) => {
  const path = socketPath(t);
  const states: boolean[] = [];
  using channel: GrpcChannel = unixChannel(path, {
    onConnectionChange: () => states.push(channel.isConnected),
  });
  await assert.rejects(channel.call(range, {}), { code: "Unavailable", wasSent: false });
  const waiting = channel.call(range, {}, { waitForReady: true });
  const hasCall = Promise.withResolvers();
  const server = await serve(t, path, { Range: echo, Put: hasCall.resolve });
  await waiting;

  const interrupted = channel.call(methodOf(kv, "Put"), {});
  await hasCall.promise;
  server.forceShutdown();
  await assert.rejects(interrupted, { code: "Unavailable", wasSent: true });
  await until(() => !channel.isConnected, "the connection to close");
  await serve(t, path, { Range: echo });
  await channel.call(range, {});
  assert.deepEqual(states, [true, false, true]);
});

test("a stream ends when the server ends it, or is cancelled on the server", async (t) => {
  const path = socketPath(t);
  const calls: grpc.ServerDuplexStream<object, object>[] = [];
  await serve(t, path, {
    Watch(call: grpc.ServerDuplexStream<object, object>) {
      calls.push(call);
      for (const watchId of [1, 2]) call.write({ watchId });
      if (calls.length === 1) call.end();
    },
  });
  using channel = unixChannel(path);
  const method = methodOf(watch, "Watch");
  assert.partialDeepStrictEqual(await channel.collect(method, {}), [{ watchId: "1" }, { watchId: "2" }]);

  const controller = new AbortController();
  const onResponse = t.mock.fn(() => controller.abort());
  await assert.rejects(channel.stream(method, {}, onResponse, controller), { code: "Canceled" });
  await until(() => calls[1]!.cancelled, "the cancellation");
  assert.equal(onResponse.mock.callCount(), 1);
});

test("a server that never responds exceeds the deadline, or fails the keep-alive", async (t) => {
  const path = socketPath(t);
  const silent = createServer((socket) => socket.resume()).listen(path);
  t.after(() => void silent.close());
  await once(silent, "listening");
  using patient = unixChannel(path);
  await assert.rejects(patient.call(range, {}, { timeoutMs: 20 }), { code: "DeadlineExceeded" });
  using watchful = new GrpcChannel({
    connect: () => connect(path),
    keepAlive: { intervalMs: 50, timeoutMs: 20 },
  });
  await assert.rejects(watchful.call(range, {}), { code: "Unavailable", wasSent: false });
});

test("a deadline gives the same error if the server notices it first", async (t) => {
  const path = socketPath(t);
  const late: grpc.handleUnaryCall<object, object> = (_, respond) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30);
    respond({ code: grpc.status.DEADLINE_EXCEEDED, details: "the server's text" });
  };
  await serve(t, path, { Range: late });
  using channel = unixChannel(path);
  await assert.rejects(channel.call(range, {}, { timeoutMs: 600_000 }), { details: "the server's text" });
  // Keeps the client's own timer from firing.
  t.mock.timers.enable({ apis: ["setTimeout"] });
  await assert.rejects(channel.call(range, {}, { timeoutMs: 20 }), { details: "context deadline exceeded" });
});

test("a stream reset has the status that gRPC assigns to its code, but a lost connection is Unavailable", async (t) => {
  const path = socketPath(t);
  const server = http2.createServer().listen(path);
  t.after(() => void server.close());
  await once(server, "listening");
  using channel = unixChannel(path);
  const resets = {
    2: "Internal",
    7: "Unavailable",
    8: "Canceled",
    11: "ResourceExhausted",
    12: "PermissionDenied",
  };
  const connected = once(server, "connection");
  for (const [reset, code] of Object.entries(resets)) {
    server.once("stream", (stream) => stream.on("error", () => undefined).close(Number(reset)));
    await assert.rejects(channel.call(range, {}), { code, wasReset: true });
  }
  const [socket] = (await connected) as [Socket];
  server.once("stream", () => socket.destroy());
  await assert.rejects(channel.call(range, {}), { code: "Unavailable" });
});
