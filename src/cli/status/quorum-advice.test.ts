/** Tests what `trivet status` advises and `trivet recover` allows on a node without a leader, in generated clusters. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { judgeQuorum } from "#cluster/recovery/quorum.ts";
import { planRecovery } from "#cluster/recovery/recovery.ts";
import type { Survey } from "#cluster/recovery/recovery.ts";
import { hasReason } from "#lib/base/errors.ts";
import { statusProblems } from "#ops/diagnostics/datastore.ts";
import { surveyMembers } from "#ops/inspect/member-survey.ts";
import type { MemberResponse } from "#ops/inspect/member-survey.ts";
import type { StatusReport } from "#ops/inspect/status-report.ts";
import { reportLines } from "./status.ts";

const size = 5;
const all = Array.from({ length: size }, (_, at) => at);
const often = <T>(usual: T, ...others: T[]) => fc.constantFrom(usual, usual, usual, ...others);

/** Node 0 runs the commands. An "empty" node has lost its data, and a "lagging" one has the former configuration. */
const worlds = fc
  .record({
    states: fc.tuple(...all.map(() => often("current", "down", "empty", "empty", "lagging"))),
    brokenLinks: fc.array(fc.tuple(fc.nat(size - 1), fc.nat(size - 1)), { maxLength: 6 }),
    voters: fc.subarray(all, { minLength: 1 }),
    formerMembers: fc.subarray(all.slice(1), { minLength: 1 }),
    witness: fc.option(fc.integer({ min: 1, max: size - 1 }), { freq: 2 }),
    hasElected: often(true, false),
  })
  .filter(({ states }) => states[0] !== "down");
type World = typeof worlds extends fc.Arbitrary<infer T> ? T : never;

test("recovery is advised only without a quorum, and refused while a reachable member has one", async () => {
  const verdicts = new Set<string>();
  const property = fc.property(worlds, async (world) => {
    fc.pre(!hasLeader(world, 0));
    const asked: number[] = [];
    const responses = await surveyMembers(surveyOf(world, 0), async ({ name }) => {
      asked.push(Number(name.slice(1)));
      return responseOf(world, asked.at(-1)!);
    });
    const quorum = judgeQuorum(responses);
    verdicts.add(quorum.state);
    const report = reportOf(quorum);
    const text = [...reportLines(report), ...statusProblems(report).map(({ nextStep }) => nextStep)].join(
      "\n",
    );
    const isAdvised = text.includes("trivet recover");
    const isRefused = refuses(() => planRecovery(responses.surveys, responses.witnesses));
    // A node cannot ask members that neither it nor any reachable member knows.
    const knowsAll = responses.surveys.some(
      ({ memberId }) => world.states[Number(memberId.slice(-1))] !== "lagging",
    );
    if (knowsAll)
      assert.deepEqual(
        asked.filter((at) => at > 0).sort((a, b) => a - b),
        all.slice(1),
      );
    if (knowsAll && findLeader(world) !== undefined) assert.ok(!isAdvised, text);
    if (asked.some((at) => areLinked(world, 0, at) && hasLeader(world, at)))
      assert.ok(isRefused && !isAdvised, text);
    if (isAdvised) assert.ok(!isRefused, "the advice works");
    if (!isRefused)
      assert.match(text, /trivet (help )?recover/, "status leads to a recovery that is possible");
  });
  await fc.assert(property, { numRuns: 3000 });
  assert.deepEqual([...verdicts].sort(), ["electing", "led", "lost", "unknown"]);
});

test("a node that the working cluster has removed or left behind is told to join again", () => {
  const world: World = {
    states: [],
    brokenLinks: [],
    voters: [1],
    formerMembers: [],
    witness: null,
    hasElected: false,
  };
  const peer = { ...surveyOf(world, 1), ready: true };
  const advice = (other: Survey): string =>
    reportLines(
      reportOf(judgeQuorum({ surveys: [surveyOf(world, 0), other], witnesses: [], silent: [] })),
    ).join("\n");
  assert.match(advice(peer), /n1 has a leader; this node catches up automatically/);
  assert.match(advice({ ...peer, clusterId: "restored" }), /and join again/);
  assert.match(advice({ ...peer, members: peer.members.slice(1) }), /and join again/);
});

function areLinked({ states, brokenLinks }: World, a: number, b: number): boolean {
  if (states[a] === "down" || states[b] === "down") return false;
  return a === b || !brokenLinks.some((link) => link.includes(a) && link.includes(b));
}

/** The oracle: a voter that has a majority of voters with data behind it. */
function findLeader(world: World): number | undefined {
  const intact = world.voters.filter((at) => world.states[at] === "current");
  return intact.find((a) => intact.filter((b) => areLinked(world, a, b)).length * 2 > world.voters.length);
}

function hasLeader(world: World, at: number): boolean {
  const leader = world.hasElected ? findLeader(world) : undefined;
  return leader !== undefined && world.states[at] === "current" && areLinked(world, at, leader);
}

function responseOf(world: World, at: number): MemberResponse {
  if (!areLinked(world, 0, at)) return { silent: memberOf(world, at) };
  const survey = surveyOf(world, at);
  return at === world.witness
    ? { witness: { id: survey.memberId, name: `n${at}`, hasLeader: survey.ready } }
    : { survey };
}

function surveyOf(world: World, at: number): Survey {
  const state = world.states[at] ?? "current";
  const former = [...new Set([0, at, ...world.formerMembers])];
  const { members, voters, lastIndex } = {
    empty: { members: all.filter((other) => other !== at), voters: [], lastIndex: 0 },
    lagging: { members: former, voters: former.slice(0, 3), lastIndex: 5 },
    current: { members: all, voters: world.voters, lastIndex: 9 },
  }[state as "current"];
  return {
    memberId: state === "empty" ? `new${at}` : `id${at}`,
    clusterId: "c",
    lastIndex,
    lastTerm: Math.sign(lastIndex),
    term: 1,
    committedIndex: lastIndex,
    revision: lastIndex,
    voters: voters.map((each) => `id${each}`),
    members: members.map((each) => memberOf(world, each)),
    ready: hasLeader(world, at),
    leaderId: undefined,
  };
}

function memberOf(world: World, at: number): Survey["members"][number] {
  const witness = at === world.witness;
  const apiAddress = witness ? "" : `n${at}:2`;
  return { id: `id${at}`, name: `n${at}`, address: `n${at}:1`, apiAddress, failureDomain: "", witness };
}

function reportOf(quorum: NonNullable<StatusReport["quorum"]>): StatusReport {
  const own = { id: "id0", name: "n0", address: "", apiAddress: "", failureDomain: "", witness: false };
  return {
    ready: false,
    node: "n0",
    version: "",
    reason: "",
    quorum,
    highAvailability: {
      enabled: false,
      leader: "",
      term: 1,
      revision: 1,
      failuresToQuorumLoss: -1,
      members: [{ ...own, role: "voter", online: true, lagEntries: -1 }],
      voterTarget: 3,
      decisions: [],
    },
    addons: { enabled: [], disabled: [] },
  };
}

function refuses(plan: () => unknown): boolean {
  try {
    plan();
    return false;
  } catch (error) {
    if (hasReason(error, "Conflict")) return true;
    throw error;
  }
}
