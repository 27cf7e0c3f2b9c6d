/**
 * Notifies subscribers when this replica (a node's member of the Raft datastore) gains or loses leadership, and picks
 * the target of a leadership transfer.
 */

import type { Leadership } from "#lib/backend/backend.ts";
import type { NodeId, RaftStatus } from "#datastore/raft/types.ts";
import type { ClusterState } from "./cluster-state.ts";
import { parseMemberId } from "./member-id.ts";

export class LeadershipFeed {
  readonly #watchers = new Set<(leadership: Leadership) => void>();
  #current: Leadership = { leading: false, term: 0 };

  get current(): Leadership {
    return this.#current;
  }

  set(leadership: Leadership): void {
    const { leading, term } = this.#current;
    if (leading === leadership.leading && term === leadership.term) return;
    this.#current = leadership;
    for (const watcher of this.#watchers) watcher(leadership);
  }

  /** Calls back immediately and on every change. Returns a function that unsubscribes. */
  watch(callback: (leadership: Leadership) => void): () => void {
    this.#watchers.add(callback);
    callback(this.#current);
    return () => this.#watchers.delete(callback);
  }
}

/**
 * Returns the live voter with the longest log, preferring any other voter to a witness (a tie-breaker node that runs
 * only the datastore). Returns undefined if this replica is not the leader or has no such voter.
 */
export function bestSuccessor(
  selfId: NodeId,
  { progress, confState }: RaftStatus,
  cluster: ClusterState | undefined,
  isLive: (id: NodeId) => boolean,
): NodeId | undefined {
  const witnesses = new Set(
    cluster?.members.filter((each) => each.witness).map((each) => parseMemberId(each.id)),
  );
  return [...progress]
    .filter(([id]) => id !== selfId && !confState.learners.includes(id) && isLive(id))
    .toSorted(
      ([a, x], [b, y]) => Number(witnesses.has(a)) - Number(witnesses.has(b)) || y.match - x.match,
    )[0]?.[0];
}
