/** Tests flow control in backend sessions with a slow client. */

import assert from "node:assert/strict";
import { mock, test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import type { Backend, WatchEvent } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { BackendClient } from "./backend-client.ts";
import { BackendServer } from "./backend-server.ts";

const windowBytes = 256 << 10;
const valueBytes = 8 << 10;

/** A session whose client receives messages only when the test calls `read`. */
class SlowSession {
  readonly client: BackendClient;
  readonly server: BackendServer;
  readonly waiting: Uint8Array[] = [];
  /** Makes sending to the client fail. */
  isFull = false;

  constructor(backend: Backend) {
    this.server = new BackendServer(
      backend,
      {
        send: (message) => {
          if (!this.isFull) this.waiting.push(message);
          return !this.isFull;
        },
        later: queueMicrotask,
      },
      windowBytes,
    );
    this.client = new BackendClient(
      {
        send: (message) => {
          this.server.receive(message);
          return true;
        },
        later: queueMicrotask,
      },
      () => performance.now(),
    );
  }

  get waitingBytes(): number {
    return this.waiting.reduce((sum, { length }) => sum + length, 0);
  }

  /** Delivers messages to the client until there are no more. */
  async read(): Promise<void> {
    for (;;) {
      await settle();
      const message = this.waiting.shift();
      if (message === undefined) return;
      this.client.receive(message);
    }
  }
}

interface Watched {
  events: WatchEvent[];
  revisions: number[];
  end: Error | undefined;
}

function watch(client: BackendClient, fromRevision?: number): Watched {
  const watched: Watched = { events: [], revisions: [], end: undefined };
  client.watch(
    { key: "/", end: "0", ...(fromRevision === undefined ? {} : { fromRevision }) },
    {
      onEvents(events, revision) {
        watched.events.push(...events);
        watched.revisions.push(revision);
      },
      onEnd: (error) => (watched.end = error),
    },
  );
  return watched;
}

async function write(backend: Backend, count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    const value = new Uint8Array(valueBytes).fill(at % 256);
    await backend.transact({ compare: [], success: [{ type: "put", key: `/k${at}`, value }], failure: [] });
    await settle();
  }
}

test("a stalled client costs at most one window of memory and misses no event", async () => {
  const backend = new MemoryBackend();
  const session = new SlowSession(backend);
  const [first, second] = [watch(session.client), watch(session.client, 1)];
  await session.read();
  await write(backend, 500);
  assert.ok(session.waitingBytes <= windowBytes + 4 * valueBytes, `${session.waitingBytes} bytes wait`);
  assert.ok(session.waitingBytes >= windowBytes / 2);
  await session.read();
  for (const watched of [first, second]) {
    assert.equal(watched.end, undefined);
    assert.deepEqual(
      watched.events.map(({ kv }) => kv.modRevision),
      Array.from({ length: 500 }, (_, at) => at + 2),
    );
    assert.deepEqual(
      watched.revisions,
      watched.revisions.toSorted((a, b) => a - b),
    );
  }
  await write(backend, 3);
  await session.read();
  assert.equal(first.events.length, 503, "the watch continues");
});

test("a client that keeps reading is never throttled", async () => {
  const backend = new MemoryBackend();
  const session = new SlowSession(backend);
  const watched = watch(session.client);
  for (let round = 0; round < 20; round++) {
    await session.read();
    await write(backend, 20);
    assert.ok(session.waitingBytes > 20 * valueBytes, "all events were sent");
  }
  await session.read();
  assert.equal(watched.events.length, 400);
});

test("a paused watch fails with Expired if its history is compacted", async () => {
  const backend = new MemoryBackend();
  const session = new SlowSession(backend);
  const watched = watch(session.client);
  await session.read();
  await write(backend, 200);
  await backend.compact(150);
  await session.read();
  assert.ok(watched.end instanceof StatusError && watched.end.reason === "Expired");
  assert.ok(watched.events.length < 200);
  const again = watch(session.client, 151);
  await session.read();
  assert.equal(again.events.at(-1)?.kv.modRevision, 201);
});

test("a watch on a future revision keeps its start revision when it is paused", async () => {
  const backend = new MemoryBackend();
  const session = new SlowSession(backend);
  const filler = watch(session.client);
  const watched = watch(session.client, 150);
  await session.read();
  await write(backend, 200);
  await session.read();
  assert.equal(filler.events.length, 200);
  assert.deepEqual([watched.events[0]?.kv.modRevision, watched.events.length], [150, 52]);
});

test("responses are sent while watches are paused", async () => {
  const backend = new MemoryBackend();
  const session = new SlowSession(backend);
  watch(session.client);
  await session.read();
  await write(backend, 100);
  const before = session.waiting.length;
  void session.client.readRevision();
  await settle();
  await settle();
  assert.equal(session.waiting.length, before + 1);
});

test("large responses wait for a stalled client, and no message approaches the limit of a frame", async () => {
  const backend = new MemoryBackend();
  await write(backend, 1200);
  const session = new SlowSession(backend);
  const whole = session.client.range({ key: "/", end: "0" });
  const pages = Array.from({ length: 20 }, () => session.client.range({ key: "/", end: "0", limit: 100 }));
  await settle();
  assert.equal(session.waiting.length, 1);
  assert.ok(session.waitingBytes < 5 << 20, `${session.waitingBytes} bytes wait`);
  const range = mock.method(backend, "range");
  await session.read();
  assert.equal(range.mock.callCount(), 20, "the pages were read again instead of being buffered");
  assert.deepEqual(
    (await whole).kvs.map(({ key, value }) => [value.length, value.at(-1) === Number(key.slice(2)) % 256]),
    Array.from({ length: 1200 }, () => [valueBytes, true]),
  );
  for (const { kvs } of await Promise.all(pages)) assert.equal(kvs.length, 100);
});

test("a client rejects large writes beyond its limit, and accepts them again later", async () => {
  const session = new SlowSession(new MemoryBackend());
  const put = (sizeBytes: number) => session.client.transact(putTransaction("/k", new Uint8Array(sizeBytes)));
  const accepted = Array.from({ length: 25 }, () => put(1_000_000));
  await assert.rejects(put(1_000_000), { reason: "TooManyRequests" });
  accepted.push(put(1000));
  await session.read();
  accepted.push(put(1_000_000));
  await session.read();
  await Promise.all(accepted);
});

test("a failed send closes the session", async () => {
  const backend = new MemoryBackend();
  const session = new SlowSession(backend);
  watch(session.client);
  await session.read();
  session.isFull = true;
  await write(backend, 1);
  assert.ok(session.server.closed);
});

test("identical events are sent once for all watches", async () => {
  const backend = new MemoryBackend();
  const session = new SlowSession(backend);
  const watchers = Array.from({ length: 10 }, (_, at) => watch(session.client, at < 5 ? undefined : 1));
  await session.read();
  await write(backend, 10);
  const copies = session.waitingBytes / (10 * valueBytes);
  assert.ok(copies < 1.1, `${copies} copies`);
  await session.read();
  for (const { events, end } of watchers) {
    assert.equal(end, undefined);
    assert.deepEqual(
      events.map(({ kv }) => [kv.key, kv.value[0], kv.modRevision]),
      Array.from({ length: 10 }, (_, at) => [`/k${at}`, at, at + 2]),
    );
  }
});

test("paused watches resume together and share one read of the history", async () => {
  const backend = new MemoryBackend();
  const session = new SlowSession(backend);
  const watchers = Array.from({ length: 20 }, () => watch(session.client));
  await session.read();
  await write(backend, 200);
  let readBytes = 0;
  const receive = session.client.receive.bind(session.client);
  session.client.receive = (message) => {
    readBytes += message.length;
    receive(message);
  };
  await session.read();
  assert.ok(readBytes < 3 * 200 * valueBytes, `${readBytes} bytes for ${200 * valueBytes}`);
  for (const { events } of watchers) assert.equal(events.length, 200);
});
