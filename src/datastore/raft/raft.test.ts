/** Tests the rules that need crafted messages or message counts. The scenarios in `testdata` cover the others. */

import assert from "node:assert/strict";
import test from "node:test";
import { Scenario } from "./testing/scenario.ts";
import type { Entry } from "./types.ts";

test("proposals that arrive together share one append per follower, which is sent before the write", () => {
  const leader = start("members 1 2 3", "elect 1").member(1).running;
  for (const text of ["a", "b", "c"]) leader.propose(Buffer.from(text));
  const work = leader.takeWork();
  assert.deepEqual(
    work?.messages.map(({ to, entries }) => `${entries?.length} to ${to}`),
    ["3 to 2", "3 to 3"],
  );
  assert.equal(work.write?.entries.length, 3);
});

test("acknowledgements beyond the log, from an older term or from a non-member are ignored", () => {
  const scenario = start("members 1 2 3", "elect 2", "transfer 2 to 1", "isolate 1", "propose 1 a");
  for (const fields of [{ index: 1000 }, { term: 1 }, { from: 77, term: 99 }]) {
    scenario
      .member(1)
      .running.receive({ type: "appendResponse", from: 2, to: 1, term: 2, index: 3, ...fields });
  }
  run(scenario, "status", "expect commit 1 2", "heal", "tick 1", "expect leader 1", "expect applied 2 a");
});

test("a pre-vote for an earlier term does not count", () => {
  const scenario = start("members 1 2 3", "elect 1", "campaign 3");
  scenario.member(3).running.receive({ type: "preVoteResponse", from: 2, to: 3, term: 1 });
  run(scenario, "status", "expect term 3 1");
});

test("unacknowledged appends are limited by count and by size", () => {
  for (const limit of ["windowAppends=3", "windowBytes=6"]) {
    const scenario = start(`members 1 2 ${limit}`, "elect 1", "lose appendResponse");
    for (let entry = 0; entry < 10; entry++) run(scenario, "propose 1 ab", "tick 1");
    run(scenario, "expect last 2 4", "heal", "tick 1", "expect equal");
  }
});

test("a lost append is sent again only once, however many later ones are rejected", () => {
  const scenario = start("members 1 2", "elect 1", "cut 1>2", "propose 1 a", "heal", "hold 2>1");
  run(scenario, "propose 1 b", "propose 1 c", "propose 1 d", "release", "expect applied 2 a b c d");
  assert.equal(scenario.network.sent.filter(({ entries }) => entries?.[0]?.index === 2).length, 2);
});

test("a connection that keeps failing is not retried before the follower responds", () => {
  const scenario = start("members 1 2", "elect 1", "isolate 2", "propose 1 a", "lost-contact 1 2");
  assert.deepEqual(scenario.run("lost-contact 1 2"), []);
});

test("logs with missing and surplus entries are repaired with at most two rejections each", () => {
  // Each digit is the term of an entry. Member 1 becomes the leader.
  const logs = [
    "1122255577",
    "11222555",
    "11",
    "112225557777",
    "112225557788",
    "1122222222222",
    "11333444446666",
  ];
  const scenario = start("members 1 2 3 4 5 6 7");
  for (const [position, terms] of logs.entries()) {
    const member = scenario.member(position + 1);
    const entries = Array.from(terms, (term, at): Entry => ({
      index: at + 1,
      term: Number(term),
      type: "normal",
      data: Buffer.from(term),
    }));
    member.crash();
    member.storage.write({
      sequence: 1,
      snapshot: undefined,
      entries,
      hardState: { term: 8, vote: 0, commit: 0 },
    });
    member.start();
  }
  run(scenario, "elect 1", "expect equal", "expect log 7 1 1 2 2 2 5 5 5 7 7 9");
  const rejections = scenario.network.sent.filter(
    ({ type, reject }) => type === "appendResponse" && reject === true,
  );
  for (const each of Map.groupBy(rejections, ({ from }) => from).values()) assert.ok(each.length <= 2);
});

test("only the echo of a read's own round confirms it, not that of an earlier or unsent round", () => {
  const scenario = start("members 1 2 3", "elect 1", "read 1 same", "isolate 1", "read 1 same");
  for (const context of ["1", "3", "x", ""]) {
    scenario.member(1).running.receive({ type: "heartbeatResponse", from: 2, to: 1, term: 1, context });
  }
  run(scenario, "read 1 same", "tick 1", "expect answers 1 same 1");
  run(scenario, "reconnect 1-2", "tick 1", "expect answers 1 same 3");
});

test("reads that arrive during a round share the next round", () => {
  const scenario = start("members 1 2 3", "elect 1", "hold 2>1 3>1");
  for (let read = 0; read < 100; read++) scenario.run("read 1 r");
  run(scenario, "release", "expect answers 1 r 100");
  assert.equal(
    scenario.network.sent.filter(({ type }) => type === "heartbeat").length,
    4,
    "two rounds to two followers",
  );
});

test("a follower's read waits for the leader's first commit", () => {
  const scenario = start("members 1 2 3", "lose append", "elect 1", "tick 1", "read 2 early", "tick 1");
  run(scenario, "expect unanswered 2 early", "heal", "tick 1");
  assert.deepEqual(scenario.member(2).reads, [{ index: 1, context: "early" }]);
});

test("reads over the pending limit are dropped, and the others are confirmed", () => {
  const scenario = start("members 1 2 3", "elect 1");
  for (let read = 0; read < 10_050; read++) scenario.member(1).running.readIndex("r");
  run(scenario, "tick 1", "expect answers 1 r 10000", "read 1 later", "expect answered 1 later");
});

test("after a restart, the commit index is at least the applied index", () => {
  const scenario = start("members 1", "elect 1", "propose 1 a", "compact 1 1", "crash 1");
  scenario.member(1).storage.hardState = { term: 1, vote: 1, commit: 0 };
  run(scenario, "restart 1", "expect commit 1 2");
});

test("after a restart, a member applies committed membership changes before it campaigns", () => {
  const scenario = start("members 1 2 3", "elect 1", "change 1 -3", "crash 2", "stall-apply 2", "restart 2");
  run(
    scenario,
    "campaign 2",
    "expect role 2 follower",
    "apply 2",
    "campaign 2",
    "expect role 2 preCandidate",
  );
});

function start(...lines: string[]): Scenario {
  const scenario = new Scenario();
  run(scenario, ...lines);
  return scenario;
}

function run(scenario: Scenario, ...lines: string[]): void {
  for (const line of lines) scenario.run(line);
}
