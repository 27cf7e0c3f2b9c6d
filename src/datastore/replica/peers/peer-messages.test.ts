/** Tests how a replica handles invalid Raft messages from a faulty peer. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Message } from "#datastore/raft/types.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { encodeFrame } from "./frames.ts";
import { ManualWorld } from "../manual-world.test-support.ts";
import { parseMemberId } from "../member-id.ts";
import { encodeHealth, readHealth } from "./peer-messages.ts";

const none = new Uint8Array(0);

/** Sends a follower a forged message from the leader. Asserts that the follower stops and the other two continue. */
async function sendForgedMessage(
  forge: (victim: number, leader: number, term: number, last: number, voters: number[]) => Message,
): Promise<ManualWorld> {
  const world = new ManualWorld(5);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  await world.join();
  await world.join();
  await world.until(() => world.node(0).replica.confState.voters.length === 3, "three voters");
  await world.run(500);
  const [leader, victim] = world.hosts.map(({ member }) => parseMemberId(member.id));
  assert.ok(victim !== undefined && leader !== undefined);
  const { log, confState } = world.node(1).replica;
  const { term } = world.node(0).replica.leadership;
  const message = forge(victim, leader, term, log.lastIndex, confState.voters);
  world.hosts[1]?.events?.onFrame(leader, encodeFrame({ type: "raft", messages: [message] }), () => false);
  await world.run(2000);
  assert.equal(world.node(1).replica.stopped, true);
  assert.deepEqual([world.hosts[0]?.fatal, world.hosts[2]?.fatal], [[], []]);
  await world.during(world.node(0).backend.transact({ compare: [], success: [], failure: [] }));
  return world;
}

test("a heartbeat with a commit index beyond the log stops the replica cleanly", async () => {
  const world = await sendForgedMessage((to, from, term, last) => ({
    type: "heartbeat",
    to,
    from,
    term,
    commit: last + 10,
  }));
  const fatal = world.hosts[1]?.fatal ?? [];
  assert.equal(fatal.length, 1);
  assert.match(fatal[0]?.message ?? "", /^this node's datastore was rolled back/);
});

test("a committed membership change that cannot be applied stops the replica cleanly", async () => {
  const world = await sendForgedMessage((to, from, term, last, voters) => {
    const changes = voters.map((nodeId) => ({ type: "remove" as const, nodeId }));
    const confChange = { changes };
    const entry = { index: last + 1, term, type: "confChange" as const, data: none, confChange };
    return { type: "append", to, from, term, index: last, logTerm: term, entries: [entry], commit: last + 1 };
  });
  const fatal = world.hosts[1]?.fatal ?? [];
  assert.equal(fatal.length, 1);
  assert.match(fatal[0]?.message ?? "", /no voter would remain/);
});

test("drops frames that are partly or wholly malformed", async () => {
  const world = new ManualWorld(5);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  const frames = [
    Uint8Array.from([255, 1, 2]),
    new Uint8Array(0),
    encodeFrame({ type: "report", text: "{" }),
    encodeFrame({ type: "session", session: 1, toServer: true, body: Uint8Array.from([1, 0, 255]) }),
  ];
  for (const frame of frames) world.hosts[0]?.events?.onFrame(99, frame, () => false);
  await world.run(1000);
  assert.deepEqual(world.hosts[0]?.fatal, []);
  assert.equal(world.leader(), 0);
});

test("rejects malformed Raft messages and keeps running", async () => {
  const world = new ManualWorld(5);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  await world.join();
  await world.until(() => world.node(1).replica.confState.voters.length > 0, "a second member");
  const [victim, peer] = world.hosts.map(({ member }) => parseMemberId(member.id));
  assert.ok(victim !== undefined && peer !== undefined);
  const { term } = world.node(0).replica.leadership;
  const entry = { index: 10 ** 6, term, type: "normal" as const, data: none };
  const faulty: Message[] = [
    { type: "append", to: victim, from: peer, index: 0, logTerm: 0, entries: [entry], commit: 10 ** 6 },
    { type: "vote", to: victim, from: peer },
    { type: "vote", to: victim, from: peer, term: 2 ** 52, index: 1, logTerm: 1, context: "transfer" },
    { type: "append", to: victim, from: peer, term: term + 1, index: 0, logTerm: 0, entries: [entry] },
    { type: "reserved", to: victim, from: peer },
    { type: "snapshot", to: victim, from: peer, term: term + 1 },
    {
      type: "snapshot",
      to: victim,
      from: peer,
      term: term + 1,
      snapshot: {
        metadata: {
          index: 10 ** 6,
          term,
          confState: { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
        },
        token: "t",
      },
    },
    { type: "heartbeat", to: 77, from: peer, term: term + 1 },
    { type: "heartbeat", to: victim, from: 77, term: term + 1 },
  ];
  for (const message of faulty) {
    world.hosts[0]?.events?.onFrame(peer, encodeFrame({ type: "raft", messages: [message] }), () => false);
  }
  await world.run(100);
  assert.deepEqual(world.hosts[0]?.fatal, []);
  assert.equal(world.node(0).replica.leadership.term, term, "the term is unchanged");
  assert.equal(world.leader(), 0);
  await world.during(world.node(1).backend.transact(putTransaction("/k", none)));
});

test("a health report keeps the previous release's field names", () => {
  const sent = { unreachable: [], timeMs: 1, state: { index: 1, checksum: 0 }, trouble: "the disk is full" };
  const health = readHealth(JSON.stringify(sent));
  assert.equal(health.writeProblem, "the disk is full");
  assert.deepEqual(JSON.parse(encodeHealth(health)), sent);
});
