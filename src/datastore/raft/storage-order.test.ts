/** Tests what a follower may acknowledge and apply while several of its writes are incomplete. */

import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { configurationOf } from "./configuration.ts";
import { Raft } from "./raft.ts";
import { MemoryLog } from "./testing/memory-log.ts";
import { entriesOf } from "./testing/scenario-notation.ts";
import type { Entry, Message, Write } from "./types.ts";

const confState = configurationOf([1, 2, 3]);
const entry = (index: number, term: number): Entry => ({
  index,
  term,
  type: "normal",
  data: Buffer.from([term]),
});

class Follower {
  readonly disk = new MemoryLog();
  readonly raft = new Raft({
    id: 1,
    electionTicks: 10,
    heartbeatTicks: 1,
    limits: { batchBytes: 2, backlogBytes: 100, windowAppends: 10, windowBytes: 100 },
    storedLog: this.disk,
    recovered: { hardState: this.disk.hardState, appliedIndex: 0, confState },
    takeSnapshot: () => undefined,
    randomInteger: () => 0,
    trace: () => undefined,
  });

  append(term: number, entries: Entry[], commit = 0): Write {
    const index = (entries[0]?.index ?? 1) - 1;
    return this.receive({
      type: "append",
      term,
      index,
      logTerm: this.raft.member.log.termAt(index),
      entries,
      commit,
    });
  }

  receive(message: Omit<Message, "from" | "to">): Write {
    this.raft.receive({ from: 2, to: 1, ...message });
    const work = this.raft.takeWork();
    assert.ok(work?.write !== undefined);
    assert.deepEqual([work.messages, work.toApply], [[], []], "nothing happens before the write");
    return work.write;
  }

  /** Returns the indexes that are acknowledged. */
  flush(write: Write): (number | undefined)[] {
    this.disk.write(write);
    return this.raft.onWritten(write).map(({ index }) => index);
  }

  toApply(): number[] {
    return this.raft.takeWork()?.toApply.map(({ index }) => index) ?? [];
  }
}

test("each entry is written once, and acknowledged after its own write", () => {
  const follower = new Follower();
  const writes = [1, 2, 2].map((index) => follower.append(1, [entry(index, 1)]));
  assert.deepEqual(
    writes.map(({ entries }) => entries.length),
    [1, 1, 0],
  );
  assert.deepEqual(
    writes.map((write) => follower.flush(write)),
    [[1], [2], [2]],
  );
});

test("the report of a write covers earlier writes, whose late reports change nothing", () => {
  const follower = new Follower();
  const first = follower.append(1, [entry(1, 1)]);
  follower.disk.write(first);
  assert.deepEqual(follower.flush(follower.append(2, [entry(2, 2)])), [1, 2]);
  follower.append(2, [entry(3, 2)]);
  assert.deepEqual(follower.raft.onWritten(first), []);
});

test("an entry that is overwritten and then restored is durable only after the last write", () => {
  const follower = new Follower();
  const writes = [
    follower.append(1, [entry(1, 1)]),
    follower.append(2, [entry(1, 2)]),
    follower.append(3, [entry(1, 1)], 1),
  ];
  const applied = writes.map((write) => {
    follower.flush(write);
    return follower.toApply();
  });
  assert.deepEqual(applied, [[], [], [1]]);
});

test("committed entries are handed out once, in order and in limited batches, across terms", () => {
  const follower = new Follower();
  follower.flush(follower.append(1, [entry(1, 1), entry(2, 1), entry(3, 1)], 3));
  assert.deepEqual(follower.toApply(), [1, 2]);
  follower.append(7, []);
  follower.raft.onApplied();
  assert.deepEqual(follower.toApply(), [3]);
});

test("a snapshot is written before it is acknowledged, later entries are applied or the member campaigns", () => {
  const follower = new Follower();
  const snapshot = { metadata: { index: 5, term: 1, confState }, token: "t" };
  const install = follower.receive({ type: "snapshot", term: 1, snapshot });
  const later = follower.append(2, [entry(6, 2)], 6);
  follower.raft.campaign();
  assert.equal(follower.raft.role, "follower");
  assert.deepEqual(follower.flush(install), [5]);
  assert.deepEqual(follower.toApply(), []);
  follower.flush(later);
  assert.deepEqual(follower.toApply(), [6]);
});

test("a snapshot does not discard acknowledged entries after it", () => {
  const { raft } = new Follower();
  const header = { from: 2, to: 1, term: 1 };
  raft.receive({ ...header, type: "append", entries: [entry(1, 1), entry(2, 1)] });
  raft.receive({
    ...header,
    type: "snapshot",
    snapshot: { metadata: { index: 1, term: 1, confState }, token: "t" },
  });
  assert.deepEqual([raft.member.log.commitIndex, raft.member.log.lastIndex], [1, 2]);
});

test("the log equals a plain array under any order of overwrites, snapshots, writes and reports", async () => {
  const action = fc.constantFrom(
    "append",
    "append",
    "overwrite",
    "snapshot",
    "issue",
    "issue",
    "store",
    "report",
  );
  const property = fc.property(fc.array(fc.tuple(action, fc.nat(3)), { minLength: 60 }), (steps) => {
    const { raft, disk } = new Follower();
    const { log } = raft.member;
    const issued: Write[] = [];
    let stored: Write | undefined;
    let model: Entry[] = [];
    for (const [term, [kind, distance]] of steps.entries()) {
      const index = Math.max(log.commitIndex, log.lastIndex - (kind === "append" ? 0 : distance)) + 1;
      if (kind === "append" || kind === "overwrite") {
        log.put(entry(index, term));
        model = [...model.filter((each) => each.index < index), entry(index, term)];
      } else if (kind === "snapshot") {
        log.replaceWith({ metadata: { index, term, confState }, token: "t" });
        model = [];
      } else if (kind === "issue") {
        const write = raft.takeWork()?.write;
        if (write !== undefined) issued.push(write);
      } else if (kind === "store") {
        for (stored of issued.splice(0, distance)) disk.write(stored);
      } else if (stored !== undefined) raft.onWritten(stored);
      assert.deepEqual(entriesOf(log), model);
      assert.ok(model.every((each) => log.has(each.index, each.term)));
    }
  });
  await fc.assert(property, { numRuns: 300 });
});
