/**
 * Tests the role planner. A cluster is written as a string: `V` is a voter, `S` a standby and `-` a spare. `v`, `s` and
 * `_` are unresponsive, and `*` marks the leader.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import type { RoleChange } from "./roles.ts";
import { requiredStableMs } from "./role-candidates.ts";
import { planRemoval, planRoles, desiredVoters } from "./roles.ts";
import type { RoleMember, RoleView } from "./role-view.ts";

const targets = { voters: 3, standbys: 3, unresponsiveMs: 10_000 };

function view(layout: string, overrides: Partial<RoleView> = {}, domains: string[] = []): RoleView {
  const members = layout.split(" ").map((word, at): RoleMember => {
    const letter = word.replace("*", "");
    const role = letter.toUpperCase() === "V" ? "voter" : letter.toUpperCase() === "S" ? "standby" : "spare";
    const silent = letter !== letter.toUpperCase() || letter === "_";
    return {
      id: `${at}`,
      name: `n${at}`,
      role,
      silentMs: silent ? 12_000 : 0,
      stableMs: silent ? 0 : 60_000,
      outages: 0,
      caughtUp: role !== "spare",
      failureDomain: domains[at] ?? "",
      witness: false,
      isLeader: word.includes("*"),
    };
  });
  return { members, targets, changing: false, sinceChangeMs: 60_000, ...overrides };
}

function describeChange(change: RoleChange | undefined): string {
  const words = { addVoter: "V", addLearner: "S", remove: "-" };
  return change === undefined ? "" : change.changes.map(({ type, id }) => `${id}->${words[type]}`).join(" ");
}

const decisions: [title: string, drawing: string, expected: string][] = [
  ["one node has nothing to do", "V*", ""],
  ["the second node gets a copy", "V* -", "1->S"],
  ["two nodes are one voter and one standby: two voters would tolerate no failure either", "V* S", ""],
  ["with the third, both standbys become voters in one step", "V* S S", "1->V 2->V"],
  ["the fourth is a standby", "V* V V -", "3->S"],
  ["four are three voters and a standby", "V* V V S", ""],
  ["eight are three voters, three standbys, two spares", "V* V V S S S - -", ""],
  ["a silent voter is swapped for a standby", "V* v V S", "3->V 1->S"],
  ["a silent voter stays if there is no standby", "V* v V", ""],
  ["a silent standby is not promoted", "V* v V s", ""],
  ["nothing changes without a live quorum", "V* v v S", ""],
  ["a spare replaces a silent standby", "V* V V s S S -", "3->- 6->S"],
  ["the silent one of four standbys is demoted", "V* V V s S S S", "3->-"],
  ["an even number of voters after a removal: one becomes standby", "V* V", "1->S"],
  ["an even number of voters and a standby: it is promoted", "V* V S", "2->V"],
  ["surplus voters are demoted two at a time, the silent one first", "V* V V v V", "3->S 4->S"],
];

describe("planRoles", () => {
  for (const [title, layout, expected] of decisions) {
    test(`${layout}: ${title}`, () => {
      const change = planRoles(view(layout));
      assert.equal(describeChange(change), expected);
      if (change !== undefined) assert.match(change.text, /^n\d /);
    });
  }

  test("plans nothing during a change or right after one", () => {
    assert.equal(planRoles(view("V* -", { changing: true })), undefined);
    assert.equal(planRoles(view("V* -", { sinceChangeMs: 100 })), undefined);
  });

  test("a standby that has not caught up is not promoted", () => {
    const lagging = view("V* v V S");
    for (const member of lagging.members) if (member.role === "standby") member.caughtUp = false;
    assert.equal(planRoles(lagging), undefined);
  });

  test("prefers a standby in a failure domain that has no voter", () => {
    const change = planRoles(view("V* v V S S", {}, ["a", "b", "c", "a", "d"]));
    assert.equal(describeChange(change), "4->V 1->S");
  });

  test("voters spread over failure domains, but not soon after another change", () => {
    const domains = ["a", "a", "b", "c"];
    assert.equal(describeChange(planRoles(view("V* V V S", {}, domains))), "3->V 1->S");
    assert.equal(planRoles(view("V* V V S", { sinceChangeMs: 5000 }, domains)), undefined);
  });

  test("a returning node must stay online before a promotion, for longer after each outage", () => {
    const returned = (outages: number, stableMs: number): RoleView => {
      const cluster = view("V* v V S");
      for (const member of cluster.members)
        if (member.role === "standby") Object.assign(member, { outages, stableMs });
      return cluster;
    };
    assert.equal(planRoles(returned(1, 9_000)), undefined);
    assert.equal(describeChange(planRoles(returned(1, 10_000))), "3->V 1->S");
    assert.equal(planRoles(returned(3, 39_000)), undefined);
    assert.equal(describeChange(planRoles(returned(3, 40_000))), "3->V 1->S");
    assert.equal(requiredStableMs(0) < 1000, true, "a new node does not have to wait");
    assert.equal(requiredStableMs(50), 300_000);
  });

  test("prefers the standby without outages", () => {
    const cluster = view("V* v V S S");
    Object.assign(cluster.members[3] ?? {}, { outages: 1 });
    assert.equal(describeChange(planRoles(cluster)), "4->V 1->S");
  });

  test("a voter is not replaced right after another change", () => {
    assert.equal(planRoles(view("V* v V S", { sinceChangeMs: 4_000 })), undefined);
  });

  test("swaps voters only to improve the spread, and swaps a standby for a spare in a new failure domain", () => {
    assert.equal(planRoles(view("V* V V S", {}, ["a", "a", "b", "b"])), undefined);
    assert.equal(describeChange(planRoles(view("V* V V S", {}, ["a", "a", "a", "b"]))), "3->V 2->S");
    assert.equal(
      planRoles(view("V* V V S", {}, ["a", "a", "b", ""])),
      undefined,
      "a member without a domain does not improve the spread",
    );
    const six = ["a", "b", "c", "a", "a", "a", "d"];
    assert.equal(describeChange(planRoles(view("V* V V S S S -", {}, six))), "5->- 6->S");
  });

  describe("witnesses", () => {
    const cases: [title: string, drawing: string, witnesses: number[], expected: string][] = [
      ["with two nodes and a witness, all three vote", "V* S S", [2], "1->V 2->V"],
      ["one node and two witnesses stay one voter", "V* S S", [1, 2], ""],
      ["two nodes and two witnesses: one witness votes", "V* S S S", [1, 2], "3->V 1->V"],
      ["full nodes are preferred", "V* S S S", [1], "2->V 3->V"],
      ["a witness takes a dead voter's place", "V* v V S", [3], "3->V 1->S"],
      ["a witness is not promoted if witnesses would outnumber the other voters", "V* v V S", [2, 3], ""],
      ["a witness replicates in addition to three standbys", "V* V V S S S -", [6], "6->S"],
      ["a witness does not use a standby slot", "V* V V S S S -", [5], "6->S"],
    ];
    for (const [title, layout, witnesses, expected] of cases)
      test(`${layout}: ${title}`, () => {
        const cluster = view(layout);
        for (const at of witnesses) Object.assign(cluster.members[at] ?? {}, { witness: true });
        assert.equal(describeChange(planRoles(cluster)), expected);
      });
  });

  describe("planRemoval", () => {
    const cases: [drawing: string, id: string, expected: string][] = [
      ["V* V V S", "1", "3->V 1->-"],
      ["V* V V", "1", "2->S 1->-"],
      ["V* V V s", "1", "2->S 1->-"],
      ["V* V V S", "3", "3->-"],
      ["V* S -", "2", ""],
      ["V* V V V V", "4", "3->S 4->-"],
    ];
    for (const [layout, id, expected] of cases)
      test(`${layout}: ${id} leaves`, () => {
        const changes = planRemoval(view(layout), id);
        assert.equal(describeChange({ changes, reason: "VoterDemoted", subjects: [], text: "" }), expected);
      });
  });

  test("the text says who replaced whom and why", () => {
    assert.equal(
      planRoles(view("V* v V S"))?.text,
      "n3 became a voter in place of n1, which has not responded for 12 s",
    );
  });

  test("for any cluster, planning converges, keeps a live quorum and never changes the leader's role", async () => {
    const member = fc.constantFrom("V", "S", "-", "v", "s", "_");
    await fc.assert(
      fc.property(fc.array(member, { maxLength: 9 }), (others) => {
        const current = view(["V*", ...others].join(" "));
        const voters = current.members.filter(({ role }) => role === "voter");
        // Without a live quorum there is no leader to run the planner.
        fc.pre(voters.filter(({ silentMs }) => silentMs === 0).length * 2 > voters.length);
        for (let round = 0; ; round++) {
          assert.ok(round < 30, `did not converge: ${JSON.stringify(current.members)}`);
          const change = planRoles(current);
          if (change === undefined) break;
          for (const { type, id } of change.changes) {
            const subject = current.members[Number(id)];
            assert.ok(subject !== undefined && !subject.isLeader);
            subject.role = type === "addVoter" ? "voter" : type === "addLearner" ? "standby" : "spare";
            subject.caughtUp = subject.role !== "spare" && subject.silentMs === 0;
          }
          const after = current.members.filter(({ role }) => role === "voter");
          const live = after.filter(({ silentMs }) => silentMs === 0).length;
          assert.ok(live * 2 > after.length, "the live voters stay a majority");
        }
      }),
      { numRuns: 500 },
    );
  });
});

test("desiredVoters is odd and within bounds", () => {
  assert.deepEqual(
    [1, 2, 3, 4, 5, 6, 7].map((members) => desiredVoters(members, 5)),
    [1, 1, 3, 3, 5, 5, 5],
  );
});
