/**
 * Fuzzes every type of frame, RPC and session message by truncating and mutating it. Decoding must succeed or throw
 * MalformedError, and the receiving replica must keep running. The tests fail if a new type is not listed here.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { LeaseCall } from "#lib/backend/leases.ts";
import type { Message, MessageType } from "#datastore/raft/types.ts";
import { writeRangeRequest, writeTransaction, writeWatchRequest } from "#datastore/store/backend-records.ts";
import { ByteWriter, MalformedError } from "#datastore/store/bytes.ts";
import { toClient, toServer } from "../session/backend-session.ts";
import type { Frame } from "./frames.ts";
import { decodeFrame, encodeFrame, writeError } from "./frames.ts";
import { ManualWorld } from "../manual-world.test-support.ts";
import { parseMemberId } from "../member-id.ts";
import { encodeProposal } from "../proposals.ts";
import { messageTypes } from "../log/raft-records.ts";
import type { AdminMethod, BackupRequest } from "./peer-messages.ts";
import { readHello } from "./peer-messages.ts";

const none = new Uint8Array(0);
const json = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value));
const id = "000000000000a001";
const member = { id, name: "n", address: "n:1", apiAddress: "", failureDomain: "", witness: false };
const put = { type: "put", key: "/k", value: Buffer.from("v"), lease: "0" } as const;
const transaction = {
  compare: [{ key: "/none", target: "version", operator: "=", number: 0 } as const],
  success: [put],
  failure: [{ type: "delete", key: "/a", end: "/b" } as const],
};
const confState = { voters: [1, 2], learners: [3], votersOutgoing: [], learnersNext: [], autoLeave: false };
const cluster = { clusterId: "c", members: [member], removed: [id], voters: 3, decisions: [] };

const adminCalls: Record<AdminMethod, unknown[]> = {
  addMember: [{ ...member, id: undefined, name: "m" }],
  updateMember: [id, { address: "n:2" }],
  checkRemoval: ["000000000000b001"],
  removeMember: ["000000000000b001"],
  replaceMember: ["000000000000b001", { ...member, id: "000000000000c001", name: "c" }],
  transferLeadership: [id],
  setVoters: [5],
};
const leaseCalls: Record<LeaseCall["call"], LeaseCall> = {
  grant: { call: "grant", id: "9", ttlSeconds: 5 },
  revoke: { call: "revoke", id: "9" },
  renew: { call: "renew", id: "9" },
  inspect: { call: "inspect", id: "9", withKeys: true },
  list: { call: "list" },
};
const backupCalls: Record<BackupRequest["method"], BackupRequest> = {
  begin: { method: "begin", unconfirmed: true },
  chunk: { method: "chunk", token: "t", after: 0 },
};

/** Valid RPC request bodies, by method. */
const calls: Record<string, Uint8Array[]> = {
  admin: Object.entries(adminCalls).map(([method, args]) => json({ method, args })),
  backup: Object.values(backupCalls).map(json),
  lease: Object.values(leaseCalls).map(json),
  chunk: [new ByteWriter(16).text("t").integer(0).finish()],
  formats: [none],
  logEnd: [none],
  loseCopy: [none],
  probe: [none],
  read: [rangeRequestBytes()],
  snapshotFailed: [none],
  constructor: [none],
};

const partsToServer: Record<(typeof toServer)[number], (out: ByteWriter) => void> = {
  range: (out) => writeRangeRequest(out.integer(1), { key: "/", end: "0", limit: 3 }),
  transact: (out) => writeTransaction(out.integer(2), transaction),
  readRevision: (out) => void out.integer(3),
  compact: (out) => void out.integer(4).integer(2),
  status: (out) => void out.integer(5),
  watch: (out) => writeWatchRequest(out.integer(6), { key: "/", end: "0", fromRevision: 1 }),
  cancel: (out) => void out.integer(6),
  leadership: () => undefined,
  ping: () => undefined,
  lease: (out) => void out.integer(7).text(JSON.stringify(leaseCalls.list)),
  acknowledges: () => undefined,
  acknowledged: () => undefined,
  understandsSame: () => undefined,
  understandsPieces: () => undefined,
  obeysQuota: () => undefined,
};
const partsToClient: Record<(typeof toClient)[number], (out: ByteWriter) => void> = {
  result: (out) => void out.integer(1).bytes(none),
  error: (out) => void out.integer(1).bytes(errorBytes()),
  events: (out) => void out.integer(6).bytes(new ByteWriter(8).integer(0).integer(3).finish()),
  end: (out) => void out.integer(6).bytes(errorBytes()),
  leadership: (out) => void out.boolean(true).integer(5),
  pong: () => undefined,
  same: (out) => void out.integer(6),
  piece: (out) => void out.bytes(none),
};

function rangeRequestBytes(): Uint8Array {
  const out = new ByteWriter();
  writeRangeRequest(out, { key: "/", end: "0", revision: 1 });
  return out.finish();
}

function errorBytes(): Uint8Array {
  const out = new ByteWriter(64);
  writeError(out, new StatusError("Timeout", "late", { details: { retryAfterSeconds: 1 } }));
  return out.finish();
}

function sessionBodies<T extends string>(
  types: readonly T[],
  parts: Record<T, (out: ByteWriter) => void>,
): Uint8Array[] {
  return types.map((type, at) => {
    const out = new ByteWriter(256).integer(1).byte(at);
    parts[type](out);
    return out.finish();
  });
}

const entries: Message["entries"] = [
  { index: 4, term: 2, type: "normal", data: Buffer.from("data") },
  {
    index: 5,
    term: 2,
    type: "confChange",
    data: none,
    confChange: { changes: [{ type: "addVoter", nodeId: 4 }] },
  },
];
const extraFields: Partial<Record<MessageType, Partial<Message>>> = {
  append: { entries },
  snapshot: { snapshot: { metadata: { index: 9, term: 2, confState }, token: "t" } },
  readIndex: { context: "r" },
};
const command = { type: "transact", timeMs: 1, transaction } as const;

const frames: Record<Frame["type"], Frame[]> = {
  raft: messageTypes.map((type): Frame => {
    const message = { type, to: 1, from: 2, term: 2, index: 3, logTerm: 2, commit: 3, ...extraFields[type] };
    return { type: "raft", messages: [message] };
  }),
  forward: [
    { type: "forward", term: 2, floor: 1, data: encodeProposal({ incarnation: 1, sequence: 1, command }) },
  ],
  refused: [{ type: "refused", term: 2, sequence: 1 }],
  report: [
    {
      type: "report",
      text: JSON.stringify({
        term: 2 ** 40,
        leader: id,
        revision: 1,
        committedIndex: 1,
        failuresToQuorumLoss: 0,
        format: 5,
        cluster,
        members: [{ id, role: "voter", online: true, lagEntries: 0, replicating: true, mayFail: false }],
      }),
    },
  ],
  alive: [{ type: "alive", text: "" }],
  call: Object.entries(calls).flatMap(([method, bodies]) =>
    bodies.map((body): Frame => ({ type: "call", id: 1, method, body })),
  ),
  answer: [{ type: "answer", id: 1, body: Buffer.from("body") }],
  failure: [{ type: "failure", id: 1, error: new StatusError("Timeout", "late") }],
  session: [
    ...sessionBodies(toServer, partsToServer).map((body): Frame => ({
      type: "session",
      session: 1,
      toServer: true,
      body,
    })),
    ...sessionBodies(toClient, partsToClient).map((body): Frame => ({
      type: "session",
      session: 1,
      toServer: false,
      body,
    })),
  ],
};

/** Generates truncated or mutated copies of the bytes. */
function mutations(bytes: Uint8Array): fc.Arbitrary<Uint8Array> {
  const offset = fc.integer({ min: 0, max: bytes.length - 1 });
  const truncated = offset.map((end) => bytes.slice(0, end));
  const edits = fc.array(fc.tuple(offset, fc.integer({ min: 0, max: 255 })), { minLength: 1, maxLength: 4 });
  const edited = edits.map((all) => {
    const copy = Uint8Array.from(bytes);
    for (const [at, value] of all) copy[at] = value;
    return copy;
  });
  return fc.oneof(truncated, edited, edited);
}

const encoded = Object.values(frames).flatMap((each) => each.map((frame) => encodeFrame(frame)));

test("every frame type round-trips", () => {
  for (const frame of Object.values(frames).flat()) {
    const again = encodeFrame(decodeFrame(encodeFrame(frame)));
    assert.deepEqual(Buffer.from(again), Buffer.from(encodeFrame(frame)), frame.type);
  }
});

test("a truncated or mutated frame is decoded or rejected as malformed", async () => {
  for (const bytes of encoded) {
    await fc.assert(
      fc.property(mutations(bytes), (each) => {
        try {
          decodeFrame(each);
        } catch (error) {
          assert.ok(error instanceof MalformedError, String((error as Error).stack));
        }
      }),
      { numRuns: 300 },
    );
  }
});

test("a truncated or mutated hello is decoded or rejected as malformed", async () => {
  const successor = { clusterId: "d", formerIds: ["c"], members: [member] };
  const valid = {
    version: 1,
    clusterId: "c",
    id: 1,
    channel: "raft",
    formats: { min: 1, max: 2 },
    successor,
  };
  readHello(json(valid));
  readHello(json({ version: 2, what: "a later release says" }));
  const parts = fc.record({
    clusterId: fc.oneof(fc.constant("c"), fc.anything()),
    id: fc.oneof(fc.constant(1), fc.anything()),
    formats: fc.oneof(fc.constant(undefined), fc.anything()),
    successor: fc.oneof(fc.constant(undefined), fc.anything()),
  });
  const anything = fc.oneof(
    parts.map((each) => json({ ...valid, ...each })),
    mutations(json(valid)),
  );
  await fc.assert(
    fc.property(anything, (bytes) => {
      try {
        const { id: from, formats, successor: next } = readHello(bytes);
        assert.ok(from > 0 && formats.max >= 0);
        assert.ok(next === undefined || next.members.every(({ address }) => address.length > 0));
      } catch (error) {
        assert.ok(error instanceof MalformedError, String((error as Error).stack));
      }
    }),
    { numRuns: 2000 },
  );
});

/** Starts three members. `inject` delivers a frame from the second member to the other two. */
async function startCluster(): Promise<{ world: ManualWorld; inject: (bytes: Uint8Array) => void }> {
  const world = new ManualWorld(5);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  await world.join();
  await world.join();
  await world.until(() => world.node(0).replica.confState.voters.length === 3, "three voters");
  await world.run(1000);
  const peer = parseMemberId(world.hosts[1]!.member.id);
  const inject = (bytes: Uint8Array) => {
    for (const at of [0, 2]) world.hosts[at]?.events?.onFrame(peer, bytes, () => true);
  };
  return { world, inject };
}

test("the fuzzer covers every RPC method", async () => {
  const { world } = await startCluster();
  const { constructor: _, ...covered } = calls;
  assert.deepEqual(world.node(0).replica.rpc.methods.toSorted(), Object.keys(covered).toSorted());
});

// Raft messages are fuzzed in src/datastore/raft/validate.test.ts, because some false messages are meant to be fatal.
for (const type of Object.keys(frames).filter((each) => each !== "raft")) {
  test(`truncated or mutated "${type}" frames neither stop a replica nor change the membership`, async () => {
    const { world, inject } = await startCluster();
    const members = JSON.stringify(world.node(0).view.cluster().members);
    for (const frame of frames[type as Frame["type"]]) {
      // A valid admin call does change the membership.
      if (frame.type === "call" && frame.method === "admin") continue;
      for (const bytes of await fc.sample(mutations(encodeFrame(frame)), { numRuns: 60 })) inject(bytes);
      await world.run(20);
    }
    await world.run(2000);
    assert.deepEqual(
      world.hosts.map(({ fatal }) => fatal),
      [[], [], []],
    );
    assert.equal(JSON.stringify(world.node(0).view.cluster().members), members);
    await world.until(() => world.leader() >= 0, "a leader");
    await world.during(world.node(2).backend.transact(transaction));
  });
}

const invalidArguments: Record<AdminMethod, unknown[][]> = {
  addMember: [
    [],
    [{}],
    [{ ...member, name: "" }],
    [{ ...member, id: "x" }],
    [{ ...member, address: 1 }],
    [null],
  ],
  updateMember: [[id], [id, { address: "" }], [id, { name: 7 }], [undefined, {}], ["a001", {}]],
  checkRemoval: [[], [1]],
  removeMember: [[], [1], ["0000000000000000"], ["a001"]],
  replaceMember: [[id], [id, {}], [id, { ...member, id: undefined }]],
  transferLeadership: [[7], ["x"], [{}]],
  setVoters: [[], ["3"], [-3], [3.5], [4], [1000]],
};

test("admin calls with invalid arguments fail with BadRequest and change nothing", async () => {
  const { world } = await startCluster();
  const leader = parseMemberId(world.hosts[world.leader()]!.member.id);
  const before = JSON.stringify(world.node(0).view.cluster());
  const bodies = [
    ...Object.entries(invalidArguments).flatMap(([method, all]) => all.map((args) => json({ method, args }))),
    ...[null, 7, {}, { method: "toString", args: [] }, { method: "addMember" }].map(json),
    Buffer.from("{"),
  ];
  for (const body of bodies) {
    const call = world.node(1).replica.rpc.call(leader, "admin", body, 1000);
    await assert.rejects(world.during(call), { name: "StatusError", reason: "BadRequest" }, String(body));
  }
  assert.equal(JSON.stringify(world.node(0).view.cluster()), before);
});

test("a malformed proposal is not appended to the log", async () => {
  const { world, inject } = await startCluster();
  const { term } = world.node(0).replica.leadership;
  const valid = encodeProposal({ incarnation: 1, sequence: 1, command });
  for (const data of [none, valid.slice(0, -1), Uint8Array.from([9, ...valid.slice(1)]), valid.slice(0, 3)]) {
    const { lastIndex } = world.node(0).replica.log;
    inject(encodeFrame({ type: "forward", term, floor: 0, data }));
    await world.run(10);
    assert.equal(world.node(0).replica.log.lastIndex, lastIndex);
  }
  await world.run(1000);
  assert.deepEqual(world.hosts[0]?.fatal, []);
});
