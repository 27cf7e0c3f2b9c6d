/**
 * Deliberate bugs for the replica simulation, which show that it would detect them. They are patched in from outside,
 * so production code has no hooks for them. A replica is one member of Trivet's etcd-like datastore.
 */

import { WatchHub } from "#lib/backend/watch-hub.ts";
import { ReplicaLog } from "#datastore/replica/log/log.ts";
import { AddressBook } from "#datastore/replica/peers/address-book.ts";
import { ProposalDeduplicator } from "#datastore/replica/proposals.ts";
import { ReplicaNode } from "#datastore/replica/replica-node.ts";
import { Replica } from "#datastore/replica/replica.ts";
import { ClusterView } from "#datastore/replica/roles/cluster-view.ts";
import { ReplicationMonitor } from "#datastore/replica/roles/replication-monitor.ts";
import { LeaseTable } from "#datastore/store/lease-table.ts";
import { SnapshotReader } from "#datastore/store/snapshot.ts";
import { Store } from "#datastore/store/store.ts";
import type { ReplicaMachine } from "./replica-machine.ts";

export interface ReplicaFault {
  /** The kinds of faults that expose the bug. By default, the seed selects them. */
  only?: readonly string[];
  /** Injects the bug into all machines. Returns a function that removes it. */
  install?: () => () => void;
  /** Injects the bug into one machine. Called before it starts (`node` is undefined) and again afterwards. */
  patchMachine?: (machine: ReplicaMachine) => void;
}

export const replicaFaults: Record<string, ReplicaFault> = {
  "disks report flushes that do not happen": {
    patchMachine: (machine) => {
      machine.disk.liesAboutFlushes = true;
    },
  },
  "writes are acknowledged before they are flushed": { install: acknowledgeBeforeFlush },
  "votes are not written to disk": {
    install: forgetVotes,
    only: ["crash", "crashAll", "powerCut", "worsenLinks"],
  },
  "reads are served without a quorum": {
    patchMachine: ({ node }) => {
      if (node !== undefined) node.replica.readBarrier = () => Promise.resolve();
    },
  },
  "one machine applies different values": { install: applyDifferently },
  "a revision is skipped": { install: skipRevision },
  "a forwarded proposal is accepted twice": {
    install: () => patchMethod(ProposalDeduplicator.prototype, "take", () => () => true),
    only: ["loseFrames", "worsenLinks", "resetConnections"],
  },
  "a resumed watch misses a revision": { install: missRevision },
  "a watch whose feed has failed reports no error": {
    install: () => patchMethod(WatchHub.prototype, "fail", () => () => undefined),
    only: ["crash", "isolate", "stopGracefully", "fillLogDisk"],
  },
  "compacted revisions are silently skipped": {
    install: skipCompacted,
    only: ["compact", "crash", "isolate"],
  },
  "a snapshot ends after its first chunk": {
    install: truncateSnapshots,
    only: ["crash", "isolate", "newDisk"],
  },
  "a member that lost its data rejoins with its old ID": {
    patchMachine: reuseId,
    only: ["newDisk", "isolate"],
  },
  "leases expire after half of their TTL": { install: halveLeaseTtls },
  "revoking a lease leaves its last key": { install: leaveKeys },
  "a former leader revokes leases that its successor has renewed": {
    install: unfenceLeases,
    only: ["isolateLeader", "pauseLeader", "handOver", "worsenLinks"],
  },
  "a recovered cluster does not announce itself to the lost members": {
    install: forgetFormerClusters,
    only: ["loseMajority", "crash"],
  },
  "recovery chooses the survivor with the oldest log": {
    install: preferOldest,
    only: ["loseMajority", "crash"],
  },
  "the new address of a moved machine is ignored": {
    install: ignoreAddresses,
    only: ["moveMachine", "moveAll"],
  },
  "status counts every reachable voter": { install: countOnlineVoters, only: [] },
  "status ignores the links between followers": {
    install: () => patchMethod(ReplicationMonitor.prototype, "canConnect", () => () => true),
    only: [],
  },
  "a flipped bit in the state stops the replica": {
    patchMachine: ({ node, state }) => {
      if (node === undefined) state.flipBit();
    },
    only: ["crash", "powerCut"],
  },
  "a flipped bit in the state is not detected": {
    install: () => patchMethod(Store.prototype, "verifyRow", skipChecksum),
    patchMachine: ({ node, state }) => {
      if (node === undefined) state.flipBit();
    },
    only: ["crash", "powerCut"],
  },
};

type Method = (...args: never[]) => unknown;

/** Replaces a prototype method with `wrap(original)`. Returns a function that restores the original. */
function patchMethod<K extends string, T extends Record<K, Method>>(
  prototype: T,
  name: K,
  wrap: (original: T[K]) => Method,
): () => void {
  const original = prototype[name];
  Object.assign(prototype, { [name]: wrap(original) });
  return () => void Object.assign(prototype, { [name]: original });
}

/** Ignores addresses both from the moved machine and from other members, because either source would be enough. */
function ignoreAddresses(): () => void {
  const undo = [
    patchMethod(AddressBook.prototype, "learn", () => () => undefined),
    patchMethod(AddressBook.prototype, "addCandidates", () => () => false),
  ];
  return () => {
    for (const each of undo) each();
  };
}

function acknowledgeBeforeFlush(): () => void {
  return patchMethod(
    ReplicaLog.prototype,
    "write",
    (original) =>
      function (this: ReplicaLog, write: Parameters<typeof original>[0]) {
        original.call(this, { ...write, done: () => undefined });
        queueMicrotask(() => write.done());
      },
  );
}

function forgetVotes(): () => void {
  return patchMethod(
    ReplicaLog.prototype,
    "write",
    (original) =>
      function (this: ReplicaLog, write: Parameters<typeof original>[0]) {
        const { hardState } = write;
        original.call(
          this,
          hardState === undefined ? write : { ...write, hardState: { ...hardState, vote: 0 } },
        );
      },
  );
}

function applyDifferently(): () => void {
  const numbers = new WeakMap<Store, number>();
  let stores = 0;
  return patchMethod(
    Store.prototype,
    "put",
    (original) =>
      function (this: Store, ...[key, value, ...rest]: Parameters<typeof original>) {
        const number = numbers.get(this) ?? stores++;
        numbers.set(this, number);
        // Affects every second store that is opened.
        const isWrong = number % 2 === 1 && value.length > 0 && this.revision % 20 === 0;
        return original.call(this, key, isWrong ? value.subarray(1) : value, ...rest);
      },
  );
}

function skipRevision(): () => void {
  return patchMethod(
    Store.prototype,
    "apply",
    (original) =>
      function (this: Store, ...args: Parameters<typeof original>) {
        const applied = original.apply(this, args);
        if (args[0] % 100 === 99) (this.position as { revision: number }).revision++;
        return applied;
      },
  );
}

function missRevision(): () => void {
  return patchMethod(
    WatchHub.prototype,
    "watch",
    (original) =>
      function (this: WatchHub, ...[request, sink]: Parameters<typeof original>) {
        const { fromRevision } = request;
        return original.call(
          this,
          fromRevision === undefined ? request : { ...request, fromRevision: fromRevision + 1 },
          sink,
        );
      },
  );
}

function skipCompacted(): () => void {
  return patchMethod(
    WatchHub.prototype,
    "watch",
    (original) =>
      function (this: WatchHub, ...[request, sink]: Parameters<typeof original>) {
        const quiet: typeof sink = {
          onEvents: (events, revision) => sink.onEvents(events, revision),
          onEnd: (error) => {
            if (error?.name === "StatusError" && (error as { reason?: string }).reason === "Expired") {
              const { key, end } = request;
              original.call(this, end === undefined ? { key } : { key, end }, sink);
            } else sink.onEnd(error);
          },
        };
        return original.call(this, request, quiet);
      },
  );
}

function halveLeaseTtls(): () => void {
  return patchMethod(
    LeaseTable.prototype,
    "grant",
    (original) =>
      function (this: LeaseTable, ...[id, seconds]: Parameters<typeof original>) {
        return original.call(this, id, Math.ceil(seconds / 2));
      },
  );
}

function leaveKeys(): () => void {
  return patchMethod(
    LeaseTable.prototype,
    "revoke",
    (original) =>
      function (this: LeaseTable, ...[id]: Parameters<typeof original>) {
        return original.call(this, id).slice(0, -1);
      },
  );
}

function unfenceLeases(): () => void {
  return patchMethod(
    Replica.prototype,
    "propose",
    (original) =>
      function (this: Replica, ...[command, ...rest]: Parameters<typeof original>) {
        const { fenceTerm: _, ...unfenced } = { fenceTerm: undefined, ...command };
        return original.call(this, unfenced, ...rest);
      },
  );
}

function forgetFormerClusters(): () => void {
  return patchMethod(
    ClusterView.prototype,
    "cluster",
    (original) =>
      function (this: ClusterView) {
        const { formerIds: _, ...cluster } = original.call(this);
        return cluster;
      },
  );
}

/** Counts every voter that is online, even one that does not replicate. */
function countOnlineVoters(): () => void {
  return patchMethod(
    ClusterView.prototype,
    "ownReport",
    (original) =>
      function (this: ClusterView) {
        const report = original.call(this);
        const voters = report.members.filter(({ role }) => role === "voter");
        const quorum = Math.floor(voters.length / 2) + 1;
        return { ...report, failuresToQuorumLoss: voters.filter(({ online }) => online).length - quorum };
      },
  );
}

function preferOldest(): () => void {
  return patchMethod(
    ReplicaNode.prototype,
    "survey",
    (original) =>
      function (this: ReplicaNode) {
        const survey = original.call(this);
        return { ...survey, lastTerm: -survey.lastTerm, lastIndex: -survey.lastIndex };
      },
  );
}

function skipChecksum(original: Store["verifyRow"]): Store["verifyRow"] {
  return function (this: Store, row) {
    try {
      return original.call(this, row) as typeof row;
    } catch {
      return row;
    }
  };
}

function truncateSnapshots(): () => void {
  return patchMethod(
    SnapshotReader.prototype,
    "chunk",
    (original) =>
      function (this: SnapshotReader, ...[after]: Parameters<typeof original>) {
        return { ...original.call(this, after, 512), next: undefined };
      },
  );
}

function reuseId(machine: ReplicaMachine): void {
  if (machine.isMarkedCorrupt) machine.discardData();
}
