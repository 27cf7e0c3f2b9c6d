/** The connection without a network: bytes go in, frames come out. How real clients get on with it is `server.test.ts`'s business. */
import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import type { Headers } from "./header-decoder.ts";
import { encodeHeader } from "./header-encoder.ts";
import { flags, frame, FrameReader, frameTypes, numbersFrame, settingsFrame } from "./frames.ts";
import { Http2Connection } from "./connection.ts";
import type { Http2Stream } from "./stream.ts";
import { errorCodes } from "./error.ts";

interface Frame {
  type: number;
  flag: number;
  stream: number;
  body: Buffer;
}

const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
const none = Buffer.alloc(0);
const request = encodeHeader(":path", "/x");

/** A client that keeps what it is sent. */
class Client {
  readonly frames: Frame[] = [];
  readonly requests: { stream: Http2Stream; headers: Headers; data: Buffer[]; end?: "whole" | "gone" }[] = [];
  isClosed = false;
  /** What the network has not taken. */
  unsentBytes = 0;
  nowMs = 0;
  readonly connection: Http2Connection;
  readonly #reader = new FrameReader();
  readonly #due: (() => void)[] = [];

  constructor() {
    this.connection = new Http2Connection(
      {
        send: (parts) => {
          this.#reader.read(Buffer.concat(parts), (type, flag, stream, body) =>
            this.frames.push({ type, flag, stream, body }),
          );
        },
        unsentBytes: () => this.unsentBytes,
        soon: (flush) => this.#due.push(flush),
        later: (flush) => this.#due.push(flush),
        close: () => (this.isClosed = true),
        nowMs: () => this.nowMs,
      },
      (stream, headers) => {
        const seen: (typeof this.requests)[number] = { stream, headers, data: [] };
        this.requests.push(seen);
        return {
          onData: (chunk) => void seen.data.push(chunk),
          onEnd: () => (seen.end = "whole"),
          onGone: () => (seen.end = "gone"),
        };
      },
      { maxStreams: 100, streamWindowBytes: 1 << 20 },
    );
  }

  /** Returns the frames that come of it. */
  send(...bytes: Buffer[]): Frame[] {
    for (const each of bytes) this.connection.receive(each);
    return this.flush();
  }

  flush(): Frame[] {
    for (const flush of this.#due.splice(0)) flush();
    return this.frames.splice(0);
  }

  open(id: number, flag: number = flags.endStream): Http2Stream {
    this.send(frame(frameTypes.headers, flags.endHeaders | flag, id, request));
    return this.requests.at(-1)?.stream as Http2Stream;
  }
}

function greeted(): Client {
  const client = new Client();
  client.send(preface, settingsFrame([]));
  return client;
}

function dataOf(frames: Frame[], stream: number): number[] {
  return frames
    .filter((each) => each.type === frameTypes.data && each.stream === stream)
    .map(({ body }) => body.length);
}

test("an answer waits for the client's windows, and its trailers for the answer", () => {
  const client = greeted();
  client.send(settingsFrame([[4, 10]]));
  const stream = client.open(1);
  stream.respond(none);
  stream.send(Buffer.alloc(25, "a"));
  stream.finish(encodeHeader("grpc-status", "0"));
  assert.deepEqual(dataOf(client.flush(), 1), [10]);
  assert.deepEqual(dataOf(client.send(numbersFrame(frameTypes.windowUpdate, 1, 7)), 1), [7]);
  // A smaller window counts for what was sent already: 5 more are owed before anything may leave.
  assert.deepEqual(dataOf(client.send(settingsFrame([[4, 5]])), 1), []);
  assert.deepEqual(dataOf(client.send(numbersFrame(frameTypes.windowUpdate, 1, 5)), 1), []);
  const last = client.send(numbersFrame(frameTypes.windowUpdate, 1, 100));
  assert.deepEqual(dataOf(last, 1), [8]);
  assert.deepEqual(
    [last.at(-1)?.type, last.at(-1)?.flag],
    [frameTypes.headers, flags.endHeaders | flags.endStream],
  );
});

test("streams share the connection's window, frame by frame", () => {
  const client = greeted();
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

test("nothing is piled up for a client that does not read", async () => {
  const client = greeted();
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

test("who is told that all has left may send more at once", () => {
  const client = greeted();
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

test("a long queue leaves in order and whole", () => {
  const client = greeted();
  client.send(settingsFrame([[4, 0]]), numbersFrame(frameTypes.windowUpdate, 0, 1 << 24));
  const stream = client.open(1);
  const count = 5000;
  for (let at = 0; at < count; at++) stream.send(Buffer.from([at >> 8, at & 0xff, 0]));
  const left: Buffer[] = [];
  while (stream.queuedBytes > 0) {
    const frames = client.send(numbersFrame(frameTypes.windowUpdate, 1, 1000));
    left.push(...frames.filter(({ type }) => type === frameTypes.data).map(({ body }) => body));
  }
  const all = Buffer.concat(left);
  assert.equal(all.length, 3 * count);
  for (let at = 0; at < count; at++) assert.equal(all.readUInt16BE(3 * at), at);
});

test("requests come whole or are given up; both are told once", () => {
  const client = greeted();
  client.open(1, 0);
  client.send(frame(frameTypes.data, 0, 1, Buffer.from("ab")));
  client.send(frame(frameTypes.data, flags.endStream | flags.padded, 1, Buffer.from([2, 99, 0, 0])));
  client.open(3, 0);
  client.send(numbersFrame(frameTypes.resetStream, 3, errorCodes.cancel));
  client.open(5);
  client.connection.lost();
  assert.deepEqual(
    client.requests.map(({ data, end }) => [Buffer.concat(data).toString(), end]),
    [
      ["abc", "gone"],
      ["", "gone"],
      ["", "gone"],
    ],
  );
});

test("headers may come in parts, and nothing else between them", () => {
  const client = greeted();
  const block = encodeHeader("name", "value");
  const part = (type: number, flag: number, from: number, to?: number) =>
    frame(type, flag, 1, block.subarray(from, to));
  client.send(part(frameTypes.headers, 0, 0, 3), part(frameTypes.continuation, 0, 3, 5));
  client.send(part(frameTypes.continuation, flags.endHeaders, 5));
  assert.equal(client.requests[0]?.headers.get("name"), "value");
  client.send(frame(frameTypes.headers, 0, 3, block));
  assertLeft(client, client.send(frame(frameTypes.ping, 0, 0, Buffer.alloc(8))), "protocol");
});

test("large headers of an answer leave in frames that every client takes", () => {
  const client = greeted();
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

test("who breaks the protocol is told so and left", () => {
  const wrong: [Buffer, keyof typeof errorCodes][] = [
    [frame(frameTypes.data, 0, 9, none), "protocol"],
    [frame(frameTypes.headers, flags.endHeaders, 2, request), "protocol"],
    [frame(frameTypes.headers, flags.endHeaders | flags.padded, 1, Buffer.from([9, 1])), "protocol"],
    [frame(frameTypes.headers, flags.endHeaders, 1, Buffer.from([0xff, 0xff])), "compression"],
    [frame(frameTypes.continuation, flags.endHeaders, 1, none), "protocol"],
    [frame(frameTypes.pushPromise, 0, 1, none), "protocol"],
    [frame(frameTypes.ping, 0, 0, Buffer.alloc(7)), "frameSize"],
    [frame(frameTypes.settings, 0, 0, Buffer.alloc(5)), "frameSize"],
    [settingsFrame([[4, 2 ** 31]]), "flowControl"],
    [settingsFrame([[5, 1]]), "protocol"],
    [numbersFrame(frameTypes.windowUpdate, 0, 0), "protocol"],
    [numbersFrame(frameTypes.windowUpdate, 0, 2 ** 31 - 1), "flowControl"],
    [Buffer.from([1, 0, 0, 0, 0, 0, 0, 0, 0]), "frameSize"],
  ];
  for (const [bytes, kind] of wrong) {
    const client = greeted();
    assertLeft(client, client.send(bytes), kind);
  }
  const endless = greeted();
  endless.send(frame(frameTypes.headers, 0, 1, none));
  const parts = Array.from({ length: 70_000 }, () => frame(frameTypes.continuation, 0, 1, none));
  assertLeft(endless, endless.send(...parts), "calm");
  const browser = new Client();
  assertLeft(browser, browser.send(Buffer.from("GET / HTTP/1.1\r\n\r\n")), "protocol");
});

test("who opens and gives up requests without end is left", () => {
  const client = greeted();
  const openAndReset = (id: number) => {
    client.open(id);
    return client.send(numbersFrame(frameTypes.resetStream, id, errorCodes.cancel));
  };
  let id = 1;
  for (; id < 2000; id += 2) assert.deepEqual(openAndReset(id), []);
  client.nowMs = 1000;
  for (let more = 0; more < 33; more++, id += 2) assert.deepEqual(openAndReset(id), []);
  assertLeft(client, openAndReset(id), "calm");
});

test("an answer without trailers ends with its last data, or with none", () => {
  const client = greeted();
  const ends = (frames: Frame[]) => frames.map(({ type, flag }) => [type, flag & flags.endStream]);
  const whole = client.open(1);
  whole.respond(none);
  whole.end(Buffer.from("all"));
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
  const broken = client.open(7);
  broken.respond(none);
  broken.breakOff();
  assert.equal(client.flush().at(-1)?.type, frameTypes.resetStream);
  assert.ok(client.requests.slice(0, 3).every(({ end }) => end === "whole"));
  assert.equal(client.requests.at(-1)?.end, "gone");
});

test("shutting down: what is under way is answered, what comes is refused", () => {
  const client = greeted();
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

test("whatever comes, in whatever pieces, is answered or ends the connection", () => {
  const anyFrame = fc
    .tuple(fc.integer({ min: 0, max: 10 }), fc.nat(0x2f), fc.nat(7), fc.uint8Array({ maxLength: 40 }))
    .map((parts) => frame(...parts));
  const opened = fc
    .tuple(fc.constantFrom(1, 3, 5), fc.boolean())
    .map(([id, isLast]) =>
      frame(frameTypes.headers, flags.endHeaders | (isLast ? flags.endStream : 0), id, request),
    );
  const bytes = fc.uint8Array({ maxLength: 40 }).map((each) => Buffer.from(each));
  fc.assert(
    fc.property(
      fc.array(fc.oneof(anyFrame, opened, bytes)),
      fc.integer({ min: 1, max: 50 }),
      (frames, size) => {
        const client = greeted();
        const all = Buffer.concat(frames);
        for (let at = 0; at < all.length; at += size) client.send(all.subarray(at, at + size));
        for (const { stream } of client.requests) {
          stream.respond(none);
          stream.send(Buffer.alloc(100));
          stream.finish(none);
        }
        client.flush();
        client.connection.lost();
        for (const { end, stream } of client.requests) assert.ok(end === "gone" || stream.answerEnded);
      },
    ),
    { numRuns: 1000 },
  );
});

function assertLeft(client: Client, frames: Frame[], kind: keyof typeof errorCodes): void {
  const last = frames.at(-1);
  assert.equal(last?.type, frameTypes.goAway, kind);
  assert.equal(last.body.readUInt32BE(4), errorCodes[kind], last.body.toString("latin1", 8));
  assert.ok(client.isClosed);
}

function sum(numbers: number[]): number {
  return numbers.reduce((a, b) => a + b, 0);
}
