/** Tests flow control in snapshot transfers, and how they resume or restart after failures. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { StateDirectory } from "#datastore/store/state-directory.ts";
import { sleep } from "#lib/async/wait.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { decodeFrame } from "./peers/frames.ts";
import { ManualWorld } from "./manual-world.test-support.ts";
import { parseMemberId } from "./member-id.ts";
import type { PeerTransportEvents } from "./ports.ts";

const put = (key: string) => putTransaction(key, new Uint8Array(4000));

/** Statistics on chunk requests and responses. */
interface Traffic {
  cursors: number[];
  outstanding: number;
  maxOutstanding: number;
  largestBytes: number;
}

/** Starts a single node with about 400 kB of data and a compacted log, so that a new member needs a snapshot. */
async function startPopulatedLeader(): Promise<ManualWorld> {
  const world = new ManualWorld(3, {
    config: { memberId: "", keptLogBytes: 20_000, snapshotChunkBytes: 16_384 },
  });
  world.bootstrap();
  await world.until(() => world.leader() === 0, "the leader");
  for (let at = 0; at < 100; at++) await world.during(world.node(0).backend.transact(put(`/k${at}`)));
  await world.until(() => world.node(0).replica.log.firstIndex > 50, "a short log");
  return world;
}

function spy(world: ManualWorld, traffic: Traffic): void {
  const chunkCalls = new Set<number>();
  const watch = (at: number, type: string, record: (frame: Uint8Array, size: number) => void) => {
    const machine = world.hosts[at];
    const events = machine?.events as PeerTransportEvents;
    if (machine === undefined) return;
    machine.events = {
      ...events,
      onFrame(from, bytes, reply) {
        const frame = decodeFrame(bytes);
        if (frame.type === "call" && frame.method === "chunk") chunkCalls.add(frame.id);
        const isChunk = (frame.type === "call" || frame.type === "answer") && chunkCalls.has(frame.id);
        if (frame.type === type && isChunk) record(bytes, bytes.length);
        events.onFrame(from, bytes, reply);
      },
    };
  };
  watch(0, "call", (bytes) => {
    traffic.cursors.push(Buffer.from(bytes).readUInt8(bytes.length - 1));
    traffic.maxOutstanding = Math.max(traffic.maxOutstanding, ++traffic.outstanding);
  });
  watch(1, "answer", (_, size) => {
    traffic.outstanding--;
    traffic.largestBytes = Math.max(traffic.largestBytes, size);
  });
}

const newTraffic = (): Traffic => ({ cursors: [], outstanding: 0, maxOutstanding: 0, largestBytes: 0 });
const hasKeys = (world: ManualWorld, at: number, count: number) =>
  world.hosts[at]?.node?.replica.store.read({ key: "/k", end: "/l" }).count === count;

test("one chunk is in flight at a time, and it exceeds the chunk size by at most one value", async () => {
  const world = await startPopulatedLeader();
  const traffic = newTraffic();
  await world.join();
  spy(world, traffic);
  await world.until(() => hasKeys(world, 1, 100), "the copy");
  assert.ok(traffic.cursors.length >= 15, `${traffic.cursors.length} chunks`);
  assert.equal(traffic.maxOutstanding, 1);
  assert.ok(traffic.largestBytes < 16_384 + 4000 + 2048, `${traffic.largestBytes} bytes`);
});

test("a transfer resumes after a network partition", async () => {
  const world = await startPopulatedLeader();
  const traffic = newTraffic();
  await world.join();
  spy(world, traffic);
  await world.until(() => traffic.cursors.length >= 8, "the first half");
  world.isolated.add(1);
  for (const [at, other] of [
    [0, 1],
    [1, 0],
  ] as const) {
    const lost = parseMemberId(world.hosts[other]?.member.id ?? "");
    world.hosts[at]?.events?.onUnreachable(lost);
  }
  await world.run(4000);
  world.isolated.delete(1);
  await world.until(() => hasKeys(world, 1, 100), "the copy");
  assert.equal(traffic.cursors.filter((after) => after === 0).length, 1, "the transfer started once");
});

test("the receiver gets a new snapshot after the sender restarts", async () => {
  const world = await startPopulatedLeader();
  const traffic = newTraffic();
  await world.join();
  spy(world, traffic);
  await world.until(() => traffic.cursors.length >= 8, "the first half");
  world.kill(0);
  await world.run(1000);
  assert.ok(!hasKeys(world, 1, 100));
  world.start(0);
  await world.until(() => hasKeys(world, 1, 100), "the copy");
});

/** Counts the snapshots that a host starts to fetch. Each chunk and the final flush take the given time. */
function slowDownReceiver(world: ManualWorld, at: number, delaysMs: { chunk: number; flush: number }) {
  const state: StateDirectory = world.hosts[at]!.state;
  const receive = state.receive.bind(state);
  const transfers = { count: 0 };
  state.receive = () => {
    transfers.count++;
    return Object.assign(receive(), {
      flushIfDue: () => sleep(delaysMs.chunk, world),
      flush: () => sleep(delaysMs.flush, world),
    });
  };
  return transfers;
}

test("a slow receiver needs only one snapshot, although writes continue and the leader repeats its offer", async () => {
  const world = await startPopulatedLeader();
  await world.join();
  const transfers = slowDownReceiver(world, 1, { chunk: 200, flush: 15_000 });
  for (let at = 100; at < 150; at++) {
    await world.during(world.node(0).backend.transact(put(`/k${at}`)));
    await world.run(500);
  }
  assert.deepEqual([hasKeys(world, 1, 150), transfers.count], [true, 1]);
  await world.until(() => world.node(0).replica.log.entriesBytes < 20_000, "the log to shrink again", 2000);
});

test("a transfer continues when another member becomes the leader", async () => {
  const world = await startPopulatedLeader();
  await world.join();
  await world.join();
  await world.until(() => world.roles() === "voter voter voter", "three voters");
  await world.join();
  const transfers = slowDownReceiver(world, 3, { chunk: 200, flush: 0 });
  await world.until(() => transfers.count === 1, "the transfer");
  await world.during(world.node(0).admin("transferLeadership", world.hosts[1]!.member.id));
  await world.until(() => hasKeys(world, 3, 100), "the copy");
  assert.deepEqual([world.leader(), transfers.count], [1, 1]);
});

test("a receiver with a full disk keeps its store and fetches the snapshot once it has space", async () => {
  const world = await startPopulatedLeader();
  await world.join();
  await world.until(() => hasKeys(world, 1, 100), "the first copy");
  world.isolated.add(1);
  for (let at = 100; at < 200; at++) await world.during(world.node(0).backend.transact(put(`/k${at}`)));
  await world.until(() => world.node(0).replica.log.firstIndex > 150, "a short log");
  let attempts = 0;
  let isFull = true;
  const state: StateDirectory | undefined = world.hosts[1]?.state;
  assert.ok(state !== undefined);
  const receive = state.receive.bind(state);
  state.receive = () => {
    const writer = receive();
    const { page_count: pages } = writer.database.prepare("PRAGMA page_count").get() as {
      page_count: number;
    };
    const flush = writer.flush.bind(writer);
    if (isFull && attempts % 2 === 0) writer.database.exec(`PRAGMA max_page_count = ${pages + 10}`);
    writer.flush = async () => {
      if (isFull) throw Object.assign(new Error("database or disk is full"), { errcode: 13 });
      await flush();
    };
    attempts++;
    return writer;
  };
  world.isolated.delete(1);
  await world.until(() => attempts >= 4, "four failed attempts");
  assert.ok(hasKeys(world, 1, 100), "the old state is still there");
  assert.deepEqual(world.hosts[1]?.fatal, []);
  isFull = false;
  await world.until(() => hasKeys(world, 1, 200), "the second copy");
  assert.deepEqual(world.hosts[1]?.fatal, []);
});

test("a receiver with a full disk does not keep the sender from truncating its WAL", async () => {
  const world = await startPopulatedLeader();
  const { store } = world.node(0).replica;
  const pin = store.pinValueFiles.bind(store);
  const readers = { opened: 0, closed: 0 };
  store.pinValueFiles = () => {
    readers.opened++;
    const release = pin();
    return () => {
      readers.closed++;
      release();
    };
  };
  await world.join();
  world.hosts[1]!.state.full = true;
  await world.until(() => readers.opened === 3, "three snapshots");
  await world.run(1000);
  assert.deepEqual(readers, { opened: 3, closed: 3 });
});
