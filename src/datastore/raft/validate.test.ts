import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { configurationOf } from "./configuration.ts";
import { Scenario } from "./testing/scenario.ts";
import type { Entry, Message, MessageType } from "./types.ts";
import { validateConfState, validateMessage } from "./validate.ts";

const emptyConfState = configurationOf([]);
const receiver = { id: 1, term: 5 };
const noData = new Uint8Array(0);
const entry = (index: number, term: number): Entry => ({ index, term, type: "normal", data: noData });
const append: Message = { type: "append", to: 1, from: 2, term: 5, index: 3, logTerm: 4, commit: 3 };
const vote: Message = { type: "vote", to: 1, from: 2, term: 6, index: 3, logTerm: 5 };
const snapshot: Message = {
  type: "snapshot",
  to: 1,
  from: 2,
  term: 5,
  snapshot: { metadata: { index: 9, term: 5, confState: { ...emptyConfState, voters: [1, 2] } }, token: "t" },
};
const change = {
  changes: [{ type: "addVoter" as const, nodeId: 4 }],
};
const appendChange: Message = {
  ...append,
  entries: [{ ...entry(4, 5), type: "confChange", confChange: change }],
};

const valid: Record<string, Message> = {
  "an append": { ...append, entries: [entry(4, 4), entry(5, 5)] },
  "an append to an empty log": { ...append, index: 0, logTerm: 0, entries: [entry(1, 1)] },
  "a vote request": vote,
  // Found by the simulator: initial snapshots have term 1 before any election.
  "a vote request from a member with an initial snapshot": { ...vote, term: 1, index: 1, logTerm: 1 },
  "a vote request with an empty log": { ...vote, index: 0, logTerm: 0 },
  "a snapshot": snapshot,
  "a membership change": appendChange,
  "a read": { type: "readIndex", to: 1, from: 2, context: "r" },
  "a heartbeat of a newer term": { type: "heartbeat", to: 1, from: 2, term: 50, commit: 0 },
};

const withConfState = (changed: object): Message => {
  const confState = { ...emptyConfState, voters: [1, 2], ...changed };
  return { ...snapshot, snapshot: { metadata: { index: 9, term: 5, confState }, token: "t" } };
};
const withChange = (changed: object): Message => ({
  ...appendChange,
  entries: [{ ...entry(4, 5), type: "confChange", confChange: { ...change, ...changed } }],
});

const invalid: Record<string, [Message, RegExp]> = {
  "a wrong recipient": [{ ...vote, to: 3 }, /another member/],
  "from the receiver itself": [{ ...vote, from: 1 }, /not a valid peer ID/],
  "a negative sender": [{ ...append, from: -1 }, /not a valid peer ID/],
  "a reserved type": [{ type: "reserved", to: 1, from: 2 }, /not a valid peer message type/],
  "an unknown type": [{ ...vote, type: "shout" as MessageType }, /not a valid peer message type/],
  "an append without a term": [{ ...append, term: 0 }, /no term/],
  "a vote request without a term": [{ ...vote, term: 0, logTerm: 0 }, /no term/],
  "a read with a term": [
    { type: "readIndex", to: 1, from: 2, context: "r", term: 9 },
    /must not have a term/,
  ],
  "an overflowing term": [{ ...append, term: 2 ** 60 }, /term is not a non-negative/],
  "a corrupt term": [{ type: "heartbeat", to: 1, from: 2, term: 2 ** 50 }, /too far ahead/],
  "a NaN index": [{ ...append, index: Number.NaN }, /index is not a non-negative/],
  "a negative index": [{ ...append, index: -1 }, /index is not a non-negative/],
  "a fractional index": [{ ...append, commit: 1.5 }, /commit is not a non-negative/],
  "a gap after the previous entry": [{ ...append, entries: [entry(5, 5)] }, /does not follow 3/],
  "a gap among the entries": [{ ...append, entries: [entry(4, 5), entry(6, 5)] }, /does not follow 4/],
  "decreasing terms": [{ ...append, entries: [entry(4, 5), entry(5, 4)] }, /term of entry 5/],
  "an entry of a future term": [{ ...append, entries: [entry(4, 6)] }, /term of entry 4/],
  "an entry without a term": [{ ...append, index: 0, logTerm: 0, entries: [entry(1, 0)] }, /term of entry 1/],
  "a previous entry of a future term": [{ ...append, logTerm: 6 }, /previous entry/],
  "a previous entry without a term": [{ ...append, logTerm: 0 }, /previous entry/],
  "a previous entry 0 with a term": [{ ...append, index: 0 }, /must be 0 at index 0/],
  "an overflowing last index": [
    {
      ...append,
      index: Number.MAX_SAFE_INTEGER,
      entries: [entry(Number.MAX_SAFE_INTEGER + 1, 5)],
    },
    /last entry index is not a safe integer/,
  ],
  "a candidate with a future log term": [{ ...vote, logTerm: 7 }, /logTerm is greater than term/],
  "a missing change": [
    { ...appendChange, entries: [{ ...entry(4, 5), type: "confChange" }] },
    /does not match the entry type/,
  ],
  "a change in a normal entry": [
    { ...appendChange, entries: [{ ...entry(4, 5), confChange: change }] },
    /does not match the entry type/,
  ],
  "a fractional member ID": [
    withChange({ changes: [{ type: "addVoter", nodeId: 1.5 }] }),
    /an invalid member ID/,
  ],
  "an unknown step": [withChange({ changes: [{ type: "crown", nodeId: 1 }] }), /unknown step/],
  "no snapshot": [{ type: "snapshot", to: 1, from: 2, term: 5 }, /has no snapshot/],
  "an empty snapshot": [
    { ...snapshot, snapshot: { metadata: { index: 0, term: 0, confState: emptyConfState }, token: "" } },
    /no index/,
  ],
  "a snapshot of a future term": [{ ...snapshot, term: 4 }, /invalid term/],
  "a configuration without voters": [withConfState({ voters: [] }), /no voters/],
  "voters that are not a list": [withConfState({ voters: "12" }), /invalid member IDs/],
  "a member 0": [withConfState({ voters: [0] }), /invalid member IDs/],
  "a member twice": [withConfState({ voters: [1, 1] }), /twice/],
  "a learner that votes": [withConfState({ learners: [2] }), /another role/],
  "a future learner that does not vote": [withConfState({ learnersNext: [3] }), /only outgoing voters/],
  "a future learner that stays a voter": [
    withConfState({ votersOutgoing: [1, 2], learnersNext: [2] }),
    /contains an incoming voter/,
  ],
  "autoLeave without a joint configuration": [withConfState({ autoLeave: true }), /not joint/],
  "a missing autoLeave": [withConfState({ autoLeave: undefined }), /autoLeave is not a boolean/],
  "a read without an id": [{ type: "readIndex", to: 1, from: 2 }, /request ID is missing/],
};

test("valid messages are accepted", () => {
  for (const [name, message] of Object.entries(valid)) {
    assert.equal(validateMessage(message, receiver), undefined, name);
  }
});

test("invalid messages are rejected with the reason", () => {
  for (const [name, [message, reason]] of Object.entries(invalid)) {
    assert.match(validateMessage(message, receiver) ?? "accepted", reason, name);
  }
});

test("validateMessage never throws for arbitrary input", async () => {
  const message = fc.record(
    {
      type: fc.constantFrom(
        ...(Object.values(valid).map(({ type }) => type) as MessageType[]),
        "reserved",
        7,
      ),
      to: fc.oneof(fc.constant(1), fc.anything()),
      from: fc.oneof(fc.constant(2), fc.anything()),
      term: fc.oneof(fc.constant(5), fc.anything()),
      index: fc.oneof(fc.nat(5), fc.anything()),
      logTerm: fc.oneof(fc.nat(5), fc.anything()),
      entries: fc.oneof(fc.array(fc.anything(), { maxLength: 2 }), fc.anything()),
      snapshot: fc.oneof(
        fc.record({ metadata: fc.record({ index: fc.nat(), term: fc.nat(), confState: fc.anything() }) }),
        fc.anything(),
      ),
      context: fc.anything(),
    },
    { requiredKeys: ["type"] },
  );
  await fc.assert(
    fc.property(message, (each) => {
      const reason = validateMessage(each as unknown as Message, receiver);
      assert.ok(reason === undefined || reason.length > 0);
    }),
    { numRuns: 3000 },
  );
});

test("a valid joint configuration is accepted", () => {
  const joint = { voters: [1, 4], learners: [5], votersOutgoing: [1, 2], learnersNext: [2], autoLeave: true };
  assert.equal(validateConfState(joint), undefined);
});

// These generate well-formed messages whose values are close enough to the receiver's state to have an effect.
const nearIndex = fc.oneof(fc.integer({ min: 0, max: 8 }), fc.constantFrom(100, 2 ** 40));
const nearTerm = fc.oneof(fc.integer({ min: 1, max: 6 }), fc.constantFrom(1000, 2 ** 31));
const someId = fc.constantFrom(2, 3, 4);
const someChange = fc.record({
  changes: fc.array(
    fc.record({
      type: fc.constantFrom("addVoter" as const, "addLearner" as const),
      nodeId: fc.integer({ min: 1, max: 5 }),
    }),
    { maxLength: 2 },
  ),
});
const someEntries = fc.array(
  fc.record({ term: fc.integer({ min: 1, max: 6 }), confChange: fc.option(someChange, { nil: undefined }) }),
  { maxLength: 3 },
);
const someMessage = fc
  .record({
    type: fc.constantFrom<MessageType>(
      ...(["append", "append", "appendResponse", "vote", "voteResponse", "preVote"] as const),
      ...(["preVoteResponse", "snapshot", "heartbeat", "heartbeatResponse"] as const),
      ...(["timeoutNow", "readIndex", "readIndexResponse"] as const),
    ),
    from: someId,
    term: nearTerm,
    index: nearIndex,
    logTerm: fc.integer({ min: 0, max: 6 }),
    commit: nearIndex,
    reject: fc.boolean(),
    rejectHint: nearIndex,
    context: fc.constantFrom("1", "2", "9", "transfer", "x"),
    entries: someEntries,
    voters: fc.subarray([1, 2, 3, 4], { minLength: 1 }),
  })
  .map(({ voters, entries, ...fields }): Message => {
    const hasTerm = fields.type !== "readIndex";
    const { index, logTerm } = fields;
    return {
      ...fields,
      to: 1,
      term: hasTerm ? fields.term : 0,
      entries: entries.map(({ term, confChange }, position): Entry => {
        const head = { ...entry(index + 1 + position, Math.max(term, logTerm)) };
        return confChange === undefined ? head : { ...head, type: "confChange", confChange };
      }),
      ...(fields.type === "snapshot"
        ? {
            snapshot: {
              metadata: { index, term: logTerm, confState: { ...emptyConfState, voters } },
              token: "t",
            },
          }
        : {}),
    };
  });

/** The errors with which a well-formed but false message may stop its receiver. */
const documentedStops = [
  /the commit index must be within the log/,
  // A faulty leader commits a change that a correct leader would have rejected.
  /a committed membership change must be valid/,
];

test("random well-formed messages stop the core only with a documented error", async () => {
  let accepted = 0;
  let stopped = 0;
  const situation = fc.constantFrom("follower", "candidate", "leader", "transferring", "joint");
  await fc.assert(
    fc.property(situation, fc.array(someMessage, { minLength: 1, maxLength: 25 }), (role, messages) => {
      const scenario = clusterIn(role);
      const member = scenario.member(1);
      const node = member.running;
      // False messages break the cluster's invariants, so only this member runs.
      const settle = (): void => {
        while (member.work() !== undefined);
      };
      try {
        for (const message of messages) {
          if (validateMessage(message, { id: 1, term: node.member.term }) !== undefined) continue;
          accepted++;
          if (message.snapshot !== undefined)
            scenario.states.set("t", { ...message.snapshot.metadata, texts: [] });
          node.receive(message);
          settle();
          node.tick();
          settle();
          assert.ok(node.member.log.commitIndex <= node.member.log.lastIndex);
          assert.ok(Number.isSafeInteger(node.member.term));
        }
      } catch (error) {
        const { message } = error as Error;
        assert.ok(
          documentedStops.some((stop) => stop.test(message)),
          String((error as Error).stack),
        );
        stopped++;
      }
    }),
    { numRuns: 1500 },
  );
  assert.ok(accepted > 5000, `too few messages passed validation: ${accepted}`);
  assert.ok(stopped < 1500 / 5, `too many runs stopped the member: ${stopped}`);
});

/** Creates three members. Member 1 has the given role, and no longer receives messages from the other two. */
function clusterIn(role: string): Scenario {
  const leader = role === "follower" || role === "candidate" ? 2 : 1;
  const steps: Record<string, string[]> = {
    candidate: ["isolate 1", "campaign 1"],
    transferring: ["isolate 1", "propose 1 y", "transfer 1 to 3"],
    joint: ["stall-apply 1", "change 1 +4 ~3", "isolate 1", "apply 1"],
  };
  const scenario = new Scenario();
  for (const line of ["members 1 2 3", `elect ${leader}`, `propose ${leader} x`, ...(steps[role] ?? [])])
    scenario.run(line);
  return scenario;
}
