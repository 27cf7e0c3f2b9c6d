import assert from "node:assert/strict";
import test from "node:test";
import { Scenario } from "./scenario.ts";

function runCommands(lines: string[], scenario = new Scenario()): Scenario {
  for (const line of lines) scenario.run(line);
  return scenario;
}

test("detects the election of a member that is missing a committed entry", () => {
  const scenario = runCommands(["members 1 2 3", "elect 1", "isolate 3", "propose 1 a", "crash 1", "heal"]);
  // Simulate a voter that does not compare logs.
  scenario.member("2").running.member.log.compareTo = () => 0;
  runCommands(["forget-leader 2"], scenario);
  assert.throws(() => scenario.run("campaign 3"), /the leader of term 2 must have entry 2/);
});

test("detects a committed entry that is not durable on a quorum", () => {
  const scenario = runCommands(["members 1 2 3", "elect 1", "isolate 1", "propose 1 a"]);
  scenario.member("1").running.member.log.commit(2);
  assert.throws(() => scenario.run("status"), /entry 2@1 must be durable on a quorum/);
});

test("detects the acknowledgement of an entry that is not on disk", () => {
  const scenario = runCommands(["members 1 2 3", "elect 1", "stall 2", "propose 1 a"]);
  scenario.member("1").running.receive({ type: "appendResponse", from: 2, to: 1, term: 1, index: 2 });
  assert.throws(() => scenario.run("propose 1 a"), /2 must have 2@1 on its disk/);
});

test("detects two votes in one term", () => {
  const scenario = runCommands(["members 1 2 3", "campaign 1"]);
  const { member } = scenario.member("3").running;
  member.vote = 2;
  assert.throws(() => scenario.run("propose 1 a"), /3 must vote only once in term 1/);
});

test("detects diverging states", () => {
  const scenario = runCommands(["members 1 2", "elect 1", "propose 1 a"]);
  const member = scenario.member("2");
  member.state = { ...member.state, texts: ["b"] };
  assert.throws(() => scenario.run("propose 1 c"), /the states at index 2 must be equal/);
});

test("failed expectations, missing rejections and unknown commands are errors", () => {
  const scenario = runCommands(["members 1 2 3", "elect 1"]);
  for (const [line, message] of [
    ["expect leader 2", /expected leader 2, found 1/],
    ["expect no leader", /expected leader none, found 1/],
    ["expect commit 1 7", /expected commit 1 7, found 1/],
    ["expect joint 1", /expected joint 1, found false/],
    ["expect answered 1 x", /found the opposite/],
    ["expect nonsense 1", /unknown expectation/],
    ["rejected propose 1 a", /"propose 1 a" must be rejected/],
    ["elect 9", /member 9 must exist/],
    ["dance 1", /unknown command dance/],
    ["cut 1+2", /invalid link/],
  ] as const) {
    assert.throws(() => scenario.run(line), message, line);
  }
});
