/** Fuzzes one connection with generated frames, interleaved with generated responses. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { anyBytes, fuzzOptions, mutated, splitEvery } from "#lib/testing/fuzz.test-support.ts";
import {
  begin,
  cancel,
  complete,
  dataFrame,
  connectedClient,
  none,
  ping,
  request,
  requestBlock,
  windowUpdate,
} from "./client.test-support.ts";
import type { Frame } from "./client.test-support.ts";
import {
  initialWindowBytes,
  flags,
  frame,
  frameBytes,
  frameTypes,
  maxWindowBytes,
  settings,
  settingsFrame,
} from "./frames.ts";

const maxStreams = 4;
const streamId = fc.constantFrom(1, 3, 5);
const window = fc.constantFrom(0, 1, 100, 70_000, maxWindowBytes);
const block = fc.oneof(
  fc.constantFrom(request, requestBlock([["content-length", "2"]])),
  mutated(fc.constant(request)),
);
const plausibleFrame = fc.oneof(
  fc.tuple(streamId, fc.string({ maxLength: 3 }), fc.nat(1)).map((parts) => dataFrame(...parts)),
  fc.tuple(streamId, window).map((parts) => windowUpdate(...parts)),
  window.map((sizeBytes) => settingsFrame([[settings.windowBytes, sizeBytes]])),
  streamId.map(cancel),
  streamId.map((id) => complete(id, none)),
  fc.constantFrom(ping, windowUpdate(0, 70_000)),
);
const anyFrame = fc.tuple(fc.nat(10), fc.nat(255), fc.nat(7), anyBytes).map((parts) => frame(...parts));
/** Corrupt frames are rare, because the first usually ends the connection. */
const step = fc.oneof(
  { weight: 8, arbitrary: fc.record({ bytes: plausibleFrame }) },
  { weight: 1, arbitrary: fc.record({ bytes: fc.oneof(anyFrame, mutated(plausibleFrame), anyBytes) }) },
  { weight: 2, arbitrary: fc.record({ block, splitAt: fc.nat(40), flag: fc.nat(1) }) },
  {
    weight: 4,
    arbitrary: fc.record({ target: fc.nat(4), action: fc.constantFrom("send", "finish", "abort") }),
  },
);
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

test("any input produces valid output, leaks nothing, and does not depend on how it is split", async () => {
  await fc.assert(
    fc.property(
      fc.array(step, { maxLength: 30, size: "max" }),
      fc.integer({ min: 1, max: 20 }),
      (steps, chunkBytes) => {
        const whole = run(steps, 1 << 20);
        checkOutput(whole.output);
        assert.deepEqual(run(steps, chunkBytes), whole);
      },
    ),
    fuzzOptions(500),
  );
});

test("responses use all of the client's windows and never more", async () => {
  const change = fc.tuple(
    fc.constantFrom<"settings" | number>("settings", 0, 1, 3),
    fc.integer({ min: 1, max: 70_000 }),
  );
  const body = Buffer.alloc(1 << 20);
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 12 }), (changes) => {
      const client = connectedClient();
      const windows = new Map([0, 1, 3].map((id) => [id, initialWindowBytes]));
      const add = (id: number, sizeBytes: number) => windows.set(id, windows.get(id)! + sizeBytes).get(id)!;
      const account = (output: Frame[]) => {
        for (const sent of output.filter(({ type }) => type === frameTypes.data))
          for (const id of [0, sent.stream]) assert.ok(add(id, -sent.body.length) >= 0, "window exceeded");
        for (const id of [1, 3])
          assert.ok(Math.min(windows.get(0)!, windows.get(id)!) <= 0, "stream stalled");
      };
      for (const stream of [client.open(1), client.open(3)]) stream.send(body);
      account(client.flush());
      let initialBytes = initialWindowBytes;
      for (const [target, sizeBytes] of changes) {
        if (target === "settings") {
          for (const id of [1, 3]) add(id, sizeBytes - initialBytes);
          initialBytes = sizeBytes;
          account(client.send(settingsFrame([[settings.windowBytes, sizeBytes]])));
        } else {
          add(target, sizeBytes);
          account(client.send(windowUpdate(target, sizeBytes)));
        }
      }
    }),
    fuzzOptions(200),
  );
});

function run(steps: Step[], chunkBytes: number): { output: Frame[]; requests: unknown[] } {
  const held = new Map<object, number>();
  const client = connectedClient({
    maxStreams,
    headerMemory: { hold: (holder, sizeBytes) => void held.set(holder, sizeBytes) },
    badRequest: () => ({ headers: none, body: Buffer.from("bad") }),
  });
  const output = client.send(begin(1), begin(3, requestBlock([["content-length", "2"]])), complete(5));
  const send = (bytes: Buffer) => output.push(...client.send(...splitEvery(bytes, chunkBytes)));
  for (const [at, each] of steps.entries()) {
    if ("bytes" in each) send(each.bytes);
    else if ("block" in each) {
      send(frame(frameTypes.headers, each.flag, 7 + 2 * at, each.block.subarray(0, each.splitAt)));
      send(frame(frameTypes.continuation, flags.endHeaders, 7 + 2 * at, each.block.subarray(each.splitAt)));
    } else {
      const { stream } = client.requests[each.target % client.requests.length]!;
      if (!stream.hasResponded) stream.respond(none);
      if (each.action === "send") stream.send(Buffer.alloc(20_000));
      else if (each.action === "finish") stream.finish();
      else stream.abort();
      send(none);
    }
    assert.ok(client.requests.filter(({ stream }) => !stream.responseEnded).length <= maxStreams);
  }
  assert.equal(client.isClosed, output.at(-1)?.type === frameTypes.goAway);
  client.connection.onTransportClosed();
  assert.ok(held.values().every((sizeBytes) => sizeBytes === 0));
  for (const { end, stream, headers } of client.requests) {
    assert.ok(end === "aborted" || stream.isFinished);
    assert.equal(stream.queuedBytes, 0);
    assert.match(headers.get(":path") ?? "", /^[/*][^\r\n]*$/);
  }
  return { output, requests: client.requests.map(({ headers, data, end }) => [headers, data, end]) };
}

function checkOutput(output: Frame[]): void {
  const states = new Map<number, "responding" | "ended" | "reset">();
  for (const { type, flag, stream, body } of output) {
    assert.ok(body.length <= frameBytes);
    if (stream === 0) continue;
    assert.notEqual(states.get(stream), "reset");
    if (type === frameTypes.resetStream) states.set(stream, "reset");
    else {
      assert.equal(states.get(stream), type === frameTypes.headers ? undefined : "responding");
      states.set(stream, (flag & flags.endStream) === 0 ? "responding" : "ended");
    }
  }
}
