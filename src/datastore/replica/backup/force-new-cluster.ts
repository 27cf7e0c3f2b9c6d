/**
 * After quorum loss, turns the data of a surviving datastore member (replica) into a new cluster: applies its whole log
 * and makes it the only voter. `recover.ts` handles the files and crash safety.
 */

import type { DatabaseSync } from "node:sqlite";
import * as v from "valibot";
import { FatalError } from "#lib/base/errors.ts";
import { forkStore } from "#datastore/store/fork.ts";
import type { Store } from "#datastore/store/store.ts";
import type { ClusterState } from "../cluster-state.ts";
import { LogEntries } from "../log/log-entries.ts";
import type { RecoveredLog } from "../log/log-recovery.ts";
import { singleVoterConfState } from "../peers/succession.ts";
import type { Disk } from "../ports.ts";
import { proposalOf } from "../proposals.ts";
import { raftLimits } from "../replica-config.ts";

/** The parameters of a quorum recovery. They also appear in the log output and in `trivet status`. */
export const recoverySchema = v.object({
  /** A term higher than any that the survivors have seen. */
  term: v.number(),
  timeMs: v.number(),
  /** The names of the unreachable members. */
  lost: v.array(v.string()),
  /** The ID of the new cluster. */
  clusterId: v.string(),
});
export type Recovery = v.InferOutput<typeof recoverySchema>;

/**
 * Applies all remaining entries and returns their number. This includes entries that may be uncommitted, which is safe
 * because their clients get an unknown outcome.
 */
export function applyWholeLog(store: Store, log: RecoveredLog, disk: Disk): number {
  const entries = log.entries.filter(({ index }) => index > store.position.index);
  if (entries[0] !== undefined && entries[0].index !== store.position.index + 1)
    throw new FatalError("corrupt", "the Raft log is missing entries that the store has not applied");
  const unapplied = new LogEntries(disk, entries);
  for (let at = 0; at < entries.length;) {
    for (const entry of unapplied.read(at, entries.length, raftLimits.batchBytes)) {
      // Membership entries are applied as no-ops, because the recovery replaces the configuration.
      store.batch(() => store.apply(entry.index, entry.term, proposalOf(entry)?.command));
      at++;
    }
    if (store.commitDue) store.commit();
  }
  return entries.length;
}

/** Removes all other members. They find out when they next connect to this replica (see succession.ts). */
export function forceNewCluster(
  database: DatabaseSync,
  memberId: string,
  old: ClusterState,
  recovery: Recovery,
): void {
  const own = old.members.find(({ id }) => id === memberId);
  if (own === undefined)
    throw new FatalError("badDataDir", "failed to recover the cluster: this replica is not a member");
  const others = old.members.filter((each) => each !== own);
  const { term, timeMs, lost, clusterId } = recovery;
  forkStore(database, {
    term,
    metadata: () => ({
      confState: JSON.stringify(singleVoterConfState(own.id)),
      cluster: JSON.stringify({
        ...old,
        clusterId,
        members: [own],
        removed: [...new Set([...old.removed, ...others.map(({ id }) => id)])].slice(-200),
        formerIds: [...(old.formerIds ?? []), old.clusterId].slice(-20),
        decisions: [
          ...old.decisions,
          {
            timeMs,
            term,
            reason: "Recovered" as const,
            subjects: [own.name],
            text: `recovered from the loss of ${lost.join(", ") || "quorum"}: ${own.name} is the only voter until the other nodes rejoin`,
          },
        ].slice(-30),
      } satisfies ClusterState),
    }),
  });
}
