import assert from "node:assert/strict";
import { test } from "node:test";
import type { Backend, Transaction } from "#lib/backend/backend.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { formatExposition } from "#lib/base/exposition.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { BusySpans } from "./busy-spans.ts";
import { measuredBackend } from "./measured-backend.ts";
import { measuredPorts } from "./measured-ports.ts";
import { ReplicaMeter } from "./meter.ts";
import type { DiskFile, PeerTransportEvents, ReplicaPorts } from "../ports.ts";

/** A fake clock, and a logger that records warnings. */
class Fixture {
  nowMs = 1000;
  readonly lines: { message: string; fields: Record<string, unknown> }[] = [];
  readonly clock: Clock = {
    nowMs: () => this.nowMs,
    monotonicMs: () => this.nowMs,
    setTimer: () => ({ cancel: () => undefined }),
  };
  readonly logger: Logger = {
    debug: () => undefined,
    info: () => undefined,
    warn: (message, fields = {}) => void this.lines.push({ message, fields }),
    error: () => undefined,
  };

  /** Returns a backend whose transactions take `tookMs`. */
  backend(tookMs: number, fails = false): Backend {
    const slow = new MemoryBackend();
    const transact = slow.transact.bind(slow);
    slow.transact = async (transaction: Transaction) => {
      this.nowMs += tookMs;
      if (fails) throw new StatusError("Timeout", "etcdserver: request timed out");
      return transact(transaction);
    };
    return slow;
  }
}

const put: Transaction = putTransaction("/registry/pods/default/web", new Uint8Array(300));

test("sums the spans within an interval and clips them at its ends", () => {
  const spans = new BusySpans();
  spans.add("flush", 100, 150);
  spans.add("flush", 200, 300);
  spans.add("apply", 100, 300);
  spans.add("flush", 310, 310.5);
  assert.equal(spans.within("flush", 120, 250), 80);
  assert.equal(spans.within("apply", 0, 1000), 200);
  assert.equal(spans.within("thread", 0, 1000), 0);
  for (let at = 0; at < 5000; at++) spans.add("thread", 1000 + at * 10, 1005 + at * 10);
  assert.equal(spans.within("thread", 50_950, 51_000), 25, "the newest are kept");
  assert.equal(spans.within("flush", 0, 1000), 0, "the oldest are not");
});

test("logs a slow write with a breakdown of its time", async () => {
  const fixture = new Fixture();
  const meter = new ReplicaMeter();
  const backend = measuredBackend(fixture.backend(400), meter, fixture.clock, fixture.logger);
  meter.spans.add("flush", 1050, 1300);
  meter.spans.add("thread", 1300, 1330);
  await backend.transact(put);
  assert.deepEqual(fixture.lines, [
    {
      message: "slow request",
      fields: {
        request: 'txn of 0 compares, 1 + 0 operations, 300 bytes: put "/registry/pods/default/web"',
        tookMs: 400,
        expectedMs: 100,
        cause: "this node's disk",
        noLeaderMs: 0,
        threadMs: 30,
        flushMs: 250,
        applyMs: 0,
        othersMs: 120,
      },
    },
  ]);
  await backend.transact(put);
  assert.equal(fixture.lines[1]!.fields["cause"], "the other members (replication)");
});

test("a single member attributes unaccounted time to queueing", async () => {
  const fixture = new Fixture();
  const options = { slowMs: 100, isAlone: () => true };
  const backend = measuredBackend(
    fixture.backend(150),
    new ReplicaMeter(),
    fixture.clock,
    fixture.logger,
    options,
  );
  await backend.transact(put);
  const { cause, queueMs, othersMs }: Record<string, unknown> = fixture.lines[0]!.fields;
  assert.deepEqual([cause, queueMs, othersMs], ["queued behind other requests", 150, undefined]);
});

test("counts fast requests without logging them", async () => {
  const fixture = new Fixture();
  const meter = new ReplicaMeter();
  const options = { slowMs: 50 };
  const quick = measuredBackend(fixture.backend(20), meter, fixture.clock, fixture.logger, options);
  assert.equal((await quick.transact(put)).succeeded, true);
  assert.equal((await quick.range({ key: "/registry/pods/default/web" })).count, 1);
  assert.deepEqual(fixture.lines, []);
  const failing = measuredBackend(fixture.backend(60, true), meter, fixture.clock, fixture.logger, options);
  await assert.rejects(failing.transact(put), /timed out/);
  assert.equal(fixture.lines.length, 1, "the limit can be set");
  assert.equal(meter.failedProposals, 1);
  assert.equal(meter.pendingProposals, 0);
  const { seconds, failed, slow } = meter.request("transact");
  assert.deepEqual([failed, slow], [1, 1]);
  assert.deepEqual(seconds.samples().at(-2), { suffix: "_sum", labels: {}, value: 0.08 });
});

test("passes unmeasured methods through, bound to the backend", async () => {
  const fixture = new Fixture();
  const backend = measuredBackend(new MemoryBackend(), new ReplicaMeter(), fixture.clock, fixture.logger);
  const seen: string[] = [];
  backend.watch(
    { key: "a" },
    { onEvents: (events) => seen.push(...events.map(({ kv }) => kv.key)), onEnd: () => undefined },
  );
  await backend.transact(putTransaction("a", new Uint8Array(1)));
  await backend.readRevision();
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(seen, ["a"]);
  assert.equal((await backend.status()).revision, 2);
});

test("times flushes and logs a very slow flush", () => {
  const fixture = new Fixture();
  const meter = new ReplicaMeter();
  let flushed: ((error: Error | undefined) => void) | undefined;
  const file: DiskFile = {
    sizeBytes: 7,
    read: () => new Uint8Array(3),
    write: () => undefined,
    flush: (done) => void (flushed = done),
    close: () => undefined,
  };
  const { disk } = measuredPorts(ports(fixture, { file }), meter);
  const opened = disk.open("log");
  assert.equal(opened.sizeBytes, 7);
  const results: unknown[] = [];
  for (const [tookMs, error] of [
    [2.5, undefined],
    [1200, new Error("EIO")],
  ] as const) {
    opened.flush((failure) => results.push(failure?.message));
    fixture.nowMs += tookMs;
    flushed?.(error);
  }
  assert.deepEqual(results, [undefined, "EIO"]);
  assert.deepEqual(fixture.lines, [
    { message: "slow fdatasync", fields: { tookMs: 1200, expectedMs: 1000 } },
  ]);
  assert.match(
    formatExposition([
      { name: "fsync", help: "h", type: "histogram", samples: meter.flushSeconds.samples() },
    ]),
    /fsync_bucket\{le="0.002"\} 0\nfsync_bucket\{le="0.004"\} 1\n[^]*fsync_sum 1.2025\nfsync_count 2/,
  );
  assert.equal(meter.spans.within("flush", 0, 9999), 1202.5);
});

test("counts sent and received bytes per peer, including replies", () => {
  const fixture = new Fixture();
  const meter = new ReplicaMeter();
  let events: PeerTransportEvents | undefined;
  const { transport } = measuredPorts(
    ports(fixture, { onStart: (given) => (events = given), accepts: (to) => to === 10 }),
    meter,
  );
  const replies: number[] = [];
  transport.start({ onFrame: (_, __, reply) => reply(new Uint8Array(5)), onUnreachable: () => undefined });
  assert.equal(transport.send(10, "raft", new Uint8Array(100)), true);
  assert.equal(transport.send(11, "bulk", new Uint8Array(100)), false);
  events?.onFrame(10, new Uint8Array(40), (frame) => replies.push(frame.length) > 0);
  assert.deepEqual(replies, [5]);
  const { sentBytes, receivedBytes, sendFailures } = meter.peer("000000000000000a");
  assert.deepEqual([sentBytes, receivedBytes, sendFailures], [105, 40, 0]);
  assert.equal(meter.peer("000000000000000b").sendFailures, 1);
});

function ports(
  fixture: Fixture,
  given: {
    file?: DiskFile;
    onStart?: (events: PeerTransportEvents) => void;
    accepts?: (to: number) => boolean;
  },
): ReplicaPorts {
  const unexpected = () => {
    throw new Error("unexpected call");
  };
  return {
    clock: fixture.clock,
    logger: fixture.logger,
    random: { integer: unexpected, bytes: unexpected },
    state: { open: unexpected, receive: unexpected, install: unexpected },
    disk: {
      list: () => [],
      open: () => given.file ?? unexpected(),
      rename: unexpected,
      remove: unexpected,
      flushNames: unexpected,
    },
    transport: {
      start: (events) => given.onStart?.(events),
      setPeers: () => undefined,
      isConnected: () => true,
      send: (to) => given.accepts?.(to) ?? true,
    },
  };
}
