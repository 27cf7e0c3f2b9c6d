import assert from "node:assert/strict";
import { test } from "node:test";
import type { Message } from "#datastore/raft/types.ts";
import { ManualClock } from "#lib/testing/clocks.test-support.ts";
import { RaftOutbox } from "./raft-outbox.ts";

const commitUpdate = (to: number, commit: number): Message => ({ type: "append", from: 1, to, commit });
const append = (to: number, commit: number): Message => ({
  ...commitUpdate(to, commit),
  entries: [{ index: commit + 1, term: 1, type: "normal", data: new Uint8Array(0) }],
});

/** Creates an outbox with a fake clock. Sent frames are recorded as "peer: commit indexes". */
function setUp() {
  const sent: string[] = [];
  const clock = new ManualClock();
  const outbox = new RaftOutbox(clock, {
    send: (to, messages) => sent.push(`${to}: ${messages.map((each) => each.commit).join(" ")}`) > 0,
    onSendFailed: () => assert.fail("no send should fail"),
    onFlushed: () => undefined,
  });
  return { outbox, sent, advance: (ms: number) => clock.advance(ms) };
}

test("a commit update waits for the next append and precedes it in the frame", () => {
  const { outbox, sent, advance } = setUp();
  outbox.send([commitUpdate(2, 7), commitUpdate(3, 7)]);
  advance(0);
  assert.deepEqual(sent, []);
  outbox.send([append(2, 7)]);
  assert.deepEqual(sent, ["2: 7 7"]);
  advance(10);
  assert.deepEqual(sent, ["2: 7 7", "3: 7"]);
});

test("a peer with waiting clients gets commit updates without delay", () => {
  const { outbox, sent, advance } = setUp();
  outbox.trackProposal(2, 8);
  outbox.send([commitUpdate(2, 7), commitUpdate(3, 7)]);
  advance(0);
  assert.deepEqual(sent, ["2: 7", "3: 7"]);
  outbox.send([commitUpdate(2, 8)]);
  advance(0);
  assert.deepEqual(sent, ["2: 7", "3: 7", "2: 8"]);
  outbox.send([commitUpdate(2, 9)]);
  advance(0);
  assert.equal(sent.length, 3, "the peer has no waiting clients left");
});

test("delayed commit updates are sent together with urgent updates", () => {
  const { outbox, sent, advance } = setUp();
  outbox.send([commitUpdate(3, 7)]);
  outbox.trackProposal(2, 7);
  outbox.send([commitUpdate(2, 7)]);
  advance(0);
  assert.deepEqual(sent, ["3: 7", "2: 7"]);
});

test("commit updates for a membership change are not delayed", () => {
  const { outbox, sent, advance } = setUp();
  outbox.send([commitUpdate(2, 7), commitUpdate(3, 7)]);
  outbox.flushCommitUpdates();
  advance(0);
  assert.deepEqual(sent, ["2: 7", "3: 7"]);
});

test("sends nothing after close", () => {
  const { outbox, sent, advance } = setUp();
  outbox.send([commitUpdate(2, 7)]);
  outbox.close();
  advance(10);
  assert.deepEqual(sent, []);
});
