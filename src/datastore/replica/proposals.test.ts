/** Tests proposals across leader changes, and the leader's deduplication of forwarded proposals. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { ProposalRoute } from "./proposals.ts";
import { decodeProposal, encodeProposal, ProposalDeduplicator, Proposals } from "./proposals.ts";

const proposal = (sequence: number) =>
  encodeProposal({ incarnation: 7, sequence, command: { type: "note", timeMs: 0, name: "a", value: "b" } });

test("accepts a forwarded proposal once, however late a duplicate arrives", () => {
  const deduplicator = new ProposalDeduplicator();
  assert.ok(deduplicator.take(1, 1, proposal(1)));
  assert.ok(!deduplicator.take(1, 1, proposal(1)));
  assert.ok(deduplicator.take(1, 1, proposal(2)));
  // The first proposal has completed, so the sender raises its floor to 2.
  assert.ok(deduplicator.take(1, 2, proposal(3)));
  assert.ok(!deduplicator.take(1, 1, proposal(1)), "a copy that an old connection held back");
  assert.ok(!deduplicator.take(1, 1, proposal(2)));
  assert.ok(deduplicator.take(1, 2, proposal(4)));
});

test("a proposal that Raft dropped can be sent again", () => {
  const deduplicator = new ProposalDeduplicator();
  assert.ok(deduplicator.take(1, 1, proposal(1)));
  deduplicator.forget(proposal(1));
  assert.ok(deduplicator.take(1, 1, proposal(1)));
});

test("a proposal that is bound to a leader's term is not retried in another term", async () => {
  const note = { type: "note", timeMs: 0, name: "a", value: "b" } as const;
  const leadership = { leader: 1, term: 4, self: true };
  const entries: Uint8Array[] = [];
  const route: ProposalRoute = {
    leadership: () => leadership,
    proposeHere: (data) => entries.push(data) > 0,
    forward: (_leader, _term, _floor, data) => entries.push(data) > 0,
  };
  const clock = { nowMs: () => 0, monotonicMs: () => 0, setTimer: () => ({ cancel: () => undefined }) };
  const proposals = new Proposals(clock, route, 7);
  const [unbound, bound] = [proposals.propose(note, 1000), proposals.propose(note, 1000, 4)];
  assert.equal(entries.length, 2);
  // Another member becomes the leader, and its log has neither proposal.
  Object.assign(leadership, { leader: 2, term: 5, self: false });
  proposals.onApplied(5, undefined, { revision: 0, events: [] });
  await assert.rejects(bound, /no leader/);
  assert.equal(entries.length, 3, "the unbound proposal went to the new leader");
  await assert.rejects(proposals.propose(note, 1000, 4), /no leader/);
  proposals.close();
  await assert.rejects(unbound, /timed out/);
});

test("a follower forwards a window of large proposals at a time, and gives them time to arrive", async () => {
  const note = { type: "note", timeMs: 0, name: "a", value: "b".repeat(1 << 20) } as const;
  const forwarded: number[] = [];
  const route: ProposalRoute = {
    leadership: () => ({ leader: 2, term: 1, self: false }),
    proposeHere: () => assert.fail("only the leader proposes"),
    forward: (_leader, _term, _floor, data) => forwarded.push(decodeProposal(data).sequence) > 0,
  };
  let nowMs = 0;
  const clock = { nowMs: () => 0, monotonicMs: () => nowMs, setTimer: () => ({ cancel: () => undefined }) };
  const proposals = new Proposals(clock, route, 7);
  const outcomes = Promise.allSettled(Array.from({ length: 8 }, () => proposals.propose(note, 10_000)));
  nowMs = 1000;
  proposals.tick(0);
  assert.deepEqual(forwarded, [1, 2, 3, 4]);
  proposals.onApplied(1, { incarnation: 7, sequence: 1, command: note }, { revision: 0, events: [] });
  proposals.tick(0);
  assert.deepEqual(forwarded, [1, 2, 3, 4, 5]);
  proposals.close();
  await outcomes;
});
