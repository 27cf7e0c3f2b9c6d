/** Tests the end of exec sessions, over SPDY and WebSocket, against a runtime that the test plays on a real socket. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { WebSocket } from "ws";
import { listen } from "#lib/http/loopback-servers.test-support.ts";
import { interruptedStatus } from "#lib/http/session-relay.ts";
import { controlFrame, dataFrame, finFlag, FrameReader, frameTypes } from "#lib/http/spdy-frames.ts";
import type { Frame } from "#lib/http/spdy-frames.ts";
import { until } from "#lib/testing/until.test-support.ts";
import type { AgentContext } from "../context.ts";
import { podOf } from "../plan/pod-fixture.test-support.ts";
import { openSession } from "./sessions.ts";
import { upgrade } from "./spdy-client.ts";

const spdyHeaders = {
  connection: "Upgrade",
  upgrade: "SPDY/3.1",
  "x-stream-protocol-version": "v4.channel.k8s.io",
};
const success = '{"status":"Success"}';
const blockBytes = 32 * 1024;
const output = dataFrame(3, 0, Buffer.alloc(blockBytes));
const ping = controlFrame(frameTypes.ping, Buffer.of(0, 0, 0, 1));
const statusFrame = (text: string) => dataFrame(1, finFlag, Buffer.from(text));

test("SPDY: a ping after the command's exit does not discard the output that a slow client has yet to read", async (t) => {
  const { url, sockets } = await startKubelet(t);
  const { socket: client } = await upgrade(url, spdyHeaders);
  const [toClient, runtime] = await sockets;
  const blocks = await fill(runtime, toClient);
  runtime.write(Buffer.concat([...Array<Buffer>(8).fill(output), statusFrame(success)]), () =>
    runtime.destroy(),
  );
  const readBytes = runtime.bytesRead;
  client.write(ping);
  await once(toClient, "data");
  const received = await buffer(client);
  assert.equal(received.length, (blocks + 8) * output.length + ping.length + statusFrame(success).length);
  assert.ok(received.includes(success));
  assert.equal(runtime.bytesRead, readBytes);
});

test("SPDY: an idle runtime receives pings, and its loss within a frame is reported as a failure", async (t) => {
  const { url, sockets } = await startKubelet(t);
  const { socket: client } = await upgrade(url, spdyHeaders);
  const [, runtime] = await sockets;
  client.write(ping);
  assert.deepEqual(await once(runtime, "data"), [ping]);
  runtime.end(Buffer.concat([output, output.subarray(0, 100)]));
  assert.deepEqual(await buffer(client), Buffer.concat([output, statusFrame(interruptedStatus)]));
});

for (const [ending, last, expected] of [
  ["the exit status", statusFrame(success), success],
  ["a failure if the runtime is lost", Buffer.alloc(0), interruptedStatus],
] as const)
  test(`WebSocket: a client that pauses for an hour gets all output, pongs, and ${ending}`, async (t) => {
    const { url, sockets } = await startKubelet(t);
    const client = new WebSocket(url, "v5.channel.k8s.io");
    const received = { bytes: 0, pongs: 0, status: "" };
    client.on("pong", () => received.pongs++);
    client.on("message", (message: Buffer) => {
      if (message[0] === 1) received.bytes += message.length - 1;
      else received.status += message.toString("utf8", 1);
    });
    await once(client, "open");
    client.pause();
    const [toClient, runtime] = await sockets;
    t.mock.timers.enable({ apis: ["setTimeout"] });
    runtime.end(Buffer.concat([output, last]));
    await once(toClient, "finish");
    t.mock.timers.tick(3_600_000);
    assert.equal(toClient.destroyed, false);
    client.resume();
    await Promise.all([once(client, "close"), once(toClient, "close")]);
    assert.deepEqual(received, { bytes: blockBytes, pongs: 1, status: expected });
  });

test("WebSocket: a message of any size reaches stdin, and the client gets pongs while its input is read", async (t) => {
  const { url, sockets } = await startKubelet(t, "stdin=1&stdout=1");
  const client = new WebSocket(url, "v5.channel.k8s.io");
  let pongs = 0;
  client.on("pong", () => pongs++);
  const [, runtime] = await sockets;
  const reader = new FrameReader();
  const frames: Frame[] = [];
  runtime.on("data", (chunk: Buffer) => frames.push(...reader.push(chunk)));
  await once(client, "open");
  const input = randomBytes(2 ** 24 + 1);
  client.send(Buffer.concat([Buffer.of(0), input]));
  client.send(Buffer.of(255, 0));
  await until(() => frames.some(({ endsStream }) => endsStream), "the end of stdin");
  const received = frames.filter(({ type }) => type === frameTypes.data).map(({ payload }) => payload);
  assert.ok(Buffer.concat(received).equals(input));
  runtime.end(statusFrame(success));
  await once(client, "close");
  assert.equal(pongs, 1);
});

/** `sockets` resolves to the kubelet's socket to the client, and the runtime's socket to the kubelet. */
async function startKubelet(
  t: TestContext,
  query = "stdout=1",
): Promise<{ url: string; sockets: Promise<[Socket, Socket]> }> {
  const [kubelet, runtime] = [createServer(), createServer()];
  const runtimeUrl = `http://127.0.0.1:${await listen(t, runtime)}`;
  const context = {
    cache: { view: () => ({ containers: [{ id: "1", name: "main", phase: "running" }] }) },
    logger: { debug: () => undefined },
    runtime: { exec: () => runtimeUrl },
  } as unknown as AgentContext;
  async function accept(): Promise<[Socket, Socket]> {
    const [request, socket, head] = (await once(kubelet, "upgrade")) as [IncomingMessage, Socket, Buffer];
    const route = { verb: "exec", pod: podOf({}), container: "main", query: new URLSearchParams(query) };
    const opened = openSession(context, route, { request, socket, head });
    const [, remote] = (await once(runtime, "upgrade")) as [IncomingMessage, Socket];
    const fields = Object.entries(spdyHeaders).map(([name, value]) => `${name}: ${value}\r\n`);
    remote.resume().write(`HTTP/1.1 101 Switching Protocols\r\n${fields.join("")}\r\n`);
    await opened;
    return [socket, remote];
  }
  return { url: `http://127.0.0.1:${await listen(t, kubelet)}`, sockets: accept() };
}

/** Writes output until the client's connection takes no more. Returns the number of frames. */
async function fill(runtime: Socket, toClient: Socket): Promise<number> {
  let blocks = 0;
  while (!toClient.writableNeedDrain) {
    runtime.write(output);
    const sentBytes = ++blocks * output.length;
    await until(() => toClient.bytesWritten >= sentBytes, "the frame to be relayed");
  }
  return blocks;
}
