/**
 * Bugs known from Raft implementations, as patches for the core simulation. They show that the simulation would detect
 * such bugs. The bugs for whole replicas are in `replica-faults.ts`.
 */

import { hasQuorum, nextConfiguration } from "#datastore/raft/configuration.ts";
import type { Raft } from "#datastore/raft/raft.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import type { CoreMachine, DeliberateFault } from "./core-machine.ts";

/** For a bug that is hard to trigger, `only` lists the kinds of faults that expose it. */
export const coreFaults: Record<string, DeliberateFault & { only?: string[] }> = {
  "writes are acknowledged before they are flushed": { acknowledgesBeforeFlush: true },
  "votes are not written to disk": { forgetsVotes: true, only: ["crashVoter", "campaignTogether"] },
  "entries of an earlier term are committed by counting": {
    patch: commitEarlierTerms,
    only: ["crashLeader", "isolateLeader", "partition"],
  },
  "snapshots carry the newest configuration, not the one at their index": {
    patch: snapshotNewestConfiguration,
    only: ["changeMembership", "compact", "compact", "crashOne", "crashLeader", "isolateLeader"],
  },
  "reads trust a lease, though machines pause": { patch: trustLease },
  "reads are served without a quorum": { patch: readWithoutQuorum },
  "votes are granted to candidates with an older log": { patch: grantToAnyLog },
  "the leader counts itself before its own flush": { patch: countBeforeFlush },
  "a new voter is assumed to have the whole log": {
    patch: trustNewVoters,
    only: ["changeMembership", "crashLeader"],
  },
  "membership changes enter the log without validation": {
    patch: skipChangeValidation,
    only: ["changeMembership", "isolateLeader", "partition"],
  },
  "heartbeats carry a commit index beyond the follower's match": { patch: commitWithoutMatch },
  "the tail of a conflicting log is not truncated": {
    patchDisk: keepTail,
    only: ["isolateLeader", "crashLeader", "crashOne"],
  },
};

function grantToAnyLog({ member }: Raft): void {
  member.log.compareTo = () => 0;
}

/** Adds a second, faulty commit rule to the leader. `holds` decides whether a member counts for an index. */
function alsoCommit(node: Raft, holds: (id: NodeId, match: number, index: number) => boolean): void {
  const takeWork = node.takeWork.bind(node);
  node.takeWork = () => {
    const { progress, confState } = node.status();
    for (const { match: index } of progress.values()) {
      if (hasQuorum(confState, (id) => holds(id, progress.get(id)?.match ?? 0, index)))
        node.member.log.commit(index);
    }
    return takeWork();
  };
}

function commitEarlierTerms(node: Raft): void {
  alsoCommit(node, (_id, match, index) => match >= index);
}

function countBeforeFlush(node: Raft): void {
  const { member } = node;
  alsoCommit(
    node,
    (id, match, index) => member.log.has(index, member.term) && (id === member.id || match >= index),
  );
}

function snapshotNewestConfiguration({ member: { options, log } }: Raft): void {
  const takeSnapshot = options.takeSnapshot.bind(options);
  options.takeSnapshot = () => {
    const snapshot = takeSnapshot();
    if (snapshot === undefined) return undefined;
    const { metadata } = snapshot;
    for (const { confChange } of log.batchAfter(metadata.index)) {
      if (confChange !== undefined) metadata.confState = nextConfiguration(metadata.confState, confChange);
    }
    return snapshot;
  };
}

function readWithoutQuorum(node: Raft): void {
  const { confirmedReads, log } = node.member;
  node.readIndex = (context) => void confirmedReads.push({ context, index: log.commitIndex });
}

function trustLease(node: Raft): void {
  const { confirmedReads, log } = node.member;
  node.readIndex = (context) => {
    const index = log.commitIndex;
    if (node.role === "leader" && log.has(index, node.member.term)) confirmedReads.push({ context, index });
  };
}

function skipChangeValidation(node: Raft): void {
  node.proposeConfChange = (confChange) => {
    const { log, term } = node.member;
    if (node.role !== "leader") return;
    log.put({ index: log.lastIndex + 1, term, type: "confChange", data: new Uint8Array(0), confChange });
  };
}

function trustNewVoters(node: Raft): void {
  const apply = node.applyConfChange.bind(node);
  node.applyConfChange = (change) => {
    const confState = apply(change);
    const { id: to, term, log } = node.member;
    for (const { type, nodeId: from } of change.changes) {
      if (type === "addVoter") node.receive({ type: "appendResponse", from, to, term, index: log.lastIndex });
    }
    return confState;
  };
}

function commitWithoutMatch({ member }: Raft): void {
  const { log } = member;
  const send = member.send.bind(member);
  member.send = (to, body) =>
    send(to, body.type === "heartbeat" ? { ...body, commit: log.commitIndex } : body);
  // The follower accepts the commit index up to the end of its log.
  const commit = log.commit.bind(log);
  log.commit = (index) => commit(Math.min(index, log.lastIndex));
}

function keepTail({ disk }: CoreMachine): void {
  const write = disk.write.bind(disk);
  disk.write = (work) => {
    const end = work.entries.at(-1)?.index ?? Infinity;
    const tail = end < disk.lastIndex ? disk.entries(end + 1, disk.lastIndex + 1, Infinity) : [];
    write({ ...work, entries: [...work.entries, ...tail] });
  };
}
