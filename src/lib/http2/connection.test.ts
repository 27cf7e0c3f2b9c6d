/** Tests the connection without a network. The `server.test.ts` files of the servers that use it test real clients. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { assertGoAway, connectedClient, none, request, requestBlock } from "./client.test-support.ts";
import type { Frame } from "./client.test-support.ts";
import { encodeHeader } from "./header-encoder.ts";
import { flags, frame, frameTypes, numbersFrame, settingsFrame } from "./frames.ts";
import { errorCodes } from "./error.ts";

function dataOf(frames: Frame[], stream: number): number[] {
  return frames
    .filter((each) => each.type === frameTypes.data && each.stream === stream)
    .map(({ body }) => body.length);
}

test("response data waits for the client's windows, and trailers wait for the data", () => {
  const client = connectedClient();
  client.send(settingsFrame([[4, 10]]));
  const stream = client.open(1);
  stream.respond(none);
  stream.send(Buffer.alloc(25, "a"));
  stream.finish(encodeHeader("grpc-status", "0"));
  assert.deepEqual(dataOf(client.flush(), 1), [10]);
  assert.deepEqual(dataOf(client.send(numbersFrame(frameTypes.windowUpdate, 1, 7)), 1), [7]);
  // Lowering the initial window applies retroactively: the stream's window is now -5.
  assert.deepEqual(dataOf(client.send(settingsFrame([[4, 5]])), 1), []);
  assert.deepEqual(dataOf(client.send(numbersFrame(frameTypes.windowUpdate, 1, 5)), 1), []);
  const last = client.send(numbersFrame(frameTypes.windowUpdate, 1, 100));
  assert.deepEqual(dataOf(last, 1), [8]);
  assert.deepEqual(
    [last.at(-1)?.type, last.at(-1)?.flag],
    [frameTypes.headers, flags.endHeaders | flags.endStream],
  );
});

test("a large response does not wait for a batch, unlike an event", () => {
  const client = connectedClient();
  client.flushesBatches = false;
  const stream = client.open(1);
  stream.send(Buffer.alloc(10));
  assert.deepEqual(client.flush(), []);
  stream.send(Buffer.alloc(200_000));
  assert.equal(sum(dataOf(client.flush(), 1)), 65_535);
  const updates = [0, 1].map((id) => numbersFrame(frameTypes.windowUpdate, id, 32_768));
  assert.equal(sum(dataOf(client.send(...updates), 1)), 32_768);
});

test("streams share the connection's window, frame by frame", () => {
  const client = connectedClient();
  client.send(settingsFrame([[4, 1 << 20]]));
  const [one, two] = [client.open(1), client.open(3)];
  one.send(Buffer.alloc(65_535 + 40_000));
  two.send(Buffer.alloc(40_000));
  assert.equal(sum(dataOf(client.flush(), 1)), 65_535);
  const more = client.send(numbersFrame(frameTypes.windowUpdate, 0, 4 * 16_384));
  assert.deepEqual(
    [dataOf(more, 1), dataOf(more, 3)],
    [
      [16_384, 16_384],
      [16_384, 16_384],
    ],
  );
});

test("no data is written while the client is not reading", async () => {
  const client = connectedClient();
  client.send(settingsFrame([[4, 1 << 30]]), numbersFrame(frameTypes.windowUpdate, 0, 1 << 30));
  const stream = client.open(1);
  client.unsentBytes = 1 << 20;
  stream.send(Buffer.alloc(10));
  assert.deepEqual(dataOf(client.flush(), 1), []);
  let isSent = false;
  const sent = stream.sent().then(() => (isSent = true));
  await Promise.resolve();
  assert.equal(isSent, false);
  client.unsentBytes = 0;
  client.connection.resume();
  assert.deepEqual(dataOf(client.flush(), 1), [10]);
  await sent;
});

test("an onceSent callback can send more data immediately", () => {
  const client = connectedClient();
  client.send(settingsFrame([[4, 0]]), numbersFrame(frameTypes.windowUpdate, 0, 1 << 24));
  const stream = client.open(1);
  let rest = 5;
  const more = (): void => {
    if (rest-- === 0) return;
    stream.send(Buffer.alloc(20_000));
    stream.onceSent(more);
  };
  stream.send(Buffer.alloc(10));
  stream.onceSent(more);
  const frames = client.send(numbersFrame(frameTypes.windowUpdate, 1, 1 << 20));
  assert.equal(sum(dataOf(frames, 1)), 100_010);
});

test("a long queue is sent completely and in order", () => {
  const client = connectedClient();
  client.send(settingsFrame([[4, 0]]), numbersFrame(frameTypes.windowUpdate, 0, 1 << 24));
  const stream = client.open(1);
  const count = 5000;
  for (let at = 0; at < count; at++) stream.send(Buffer.from([at >> 8, at & 0xff, 0]));
  const received: Buffer[] = [];
  while (stream.queuedBytes > 0) {
    const frames = client.send(numbersFrame(frameTypes.windowUpdate, 1, 1000));
    received.push(...frames.filter(({ type }) => type === frameTypes.data).map(({ body }) => body));
  }
  const all = Buffer.concat(received);
  assert.equal(all.length, 3 * count);
  for (let at = 0; at < count; at++) assert.equal(all.readUInt16BE(3 * at), at);
});

test("a reader receives the body, and is notified once of a reset or a lost connection", () => {
  const client = connectedClient();
  client.open(1, 0);
  client.send(frame(frameTypes.data, 0, 1, Buffer.from("ab")));
  client.send(frame(frameTypes.data, flags.endStream | flags.padded, 1, Buffer.from([2, 99, 0, 0])));
  client.open(3, 0);
  client.send(numbersFrame(frameTypes.resetStream, 3, errorCodes.cancel));
  client.open(5);
  client.connection.onTransportClosed();
  assert.deepEqual(
    client.requests.map(({ data, end }) => [Buffer.concat(data).toString(), end]),
    [
      ["abc", "aborted"],
      ["", "aborted"],
      ["", "aborted"],
    ],
  );
});

test("a header block may span frames, but no other frame may interrupt it", () => {
  const client = connectedClient();
  const block = requestBlock([["name", "value"]]);
  const part = (type: number, flag: number, from: number, to?: number) =>
    frame(type, flag, 1, block.subarray(from, to));
  client.send(part(frameTypes.headers, 0, 0, 3), part(frameTypes.continuation, 0, 3, 5));
  client.send(part(frameTypes.continuation, flags.endHeaders, 5));
  assert.equal(client.requests[0]?.headers.get("name"), "value");
  client.send(frame(frameTypes.headers, 0, 3, block));
  assertGoAway(client, client.send(frame(frameTypes.ping, 0, 0, Buffer.alloc(8))), "protocol");
});

test("large response headers are split into frames of the default size", () => {
  const client = connectedClient();
  const block = encodeHeader("warning", "w".repeat(40_000));
  client.open(1).respond(block, true);
  const sent = client.flush();
  assert.deepEqual(
    sent.map(({ type, flag }) => [type, flag]),
    [
      [frameTypes.headers, flags.endStream],
      [frameTypes.continuation, 0],
      [frameTypes.continuation, flags.endHeaders],
    ],
  );
  assert.deepEqual(Buffer.concat(sent.map(({ body }) => body)).subarray(1), block);
});

test("a response without trailers ends with its last DATA frame, or with an empty one", () => {
  const client = connectedClient();
  const ends = (frames: Frame[]) => frames.map(({ type, flag }) => [type, flag & flags.endStream]);
  const buffered = client.open(1);
  buffered.respond(none);
  buffered.end(Buffer.from("all"));
  assert.deepEqual(ends(client.flush()), [
    [frameTypes.headers, 0],
    [frameTypes.data, flags.endStream],
  ]);
  const streamed = client.open(3);
  streamed.respond(none);
  streamed.send(Buffer.from("a"));
  client.flush();
  streamed.finish();
  assert.deepEqual(ends(client.flush()), [[frameTypes.data, flags.endStream]]);
  const empty = client.open(5);
  empty.respond(none);
  empty.end(none);
  assert.deepEqual(ends(client.flush()).at(-1), [frameTypes.data, flags.endStream]);
  const aborted = client.open(7);
  aborted.respond(none);
  aborted.abort();
  assert.equal(client.flush().at(-1)?.type, frameTypes.resetStream);
  assert.ok(client.requests.slice(0, 3).every(({ end }) => end === "complete"));
  assert.equal(client.requests.at(-1)?.end, "aborted");
});

test("shutdown finishes the requests in flight and refuses new streams", () => {
  const client = connectedClient();
  const stream = client.open(1);
  client.connection.shutDown();
  assert.equal(client.flush().at(-1)?.type, frameTypes.goAway);
  const refused = client.send(frame(frameTypes.headers, flags.endHeaders | flags.endStream, 3, request));
  assert.deepEqual(
    [refused.length, refused[0]?.type, refused[0]?.body.readUInt32BE()],
    [1, frameTypes.resetStream, errorCodes.refused],
  );
  assert.equal(client.isClosed, false);
  stream.respond(none, true);
  assert.equal(client.flush().at(-1)?.type, frameTypes.headers);
  assert.equal(client.isClosed, true);
});

function sum(numbers: number[]): number {
  return numbers.reduce((a, b) => a + b, 0);
}
