/**
 * Keeps the member list in `replica.json`, a datastore member's identity file, up to date. A node that loses its store
 * needs the list to find its peers and its own member record. The file is written only when the members change, which
 * is rare. Unlike the store, it is flushed immediately, so after a power cut it may have newer addresses than the
 * store.
 */

import { toError } from "#lib/base/errors.ts";
import { everySecond } from "./every-second.ts";
import type { ReplicaIdentity } from "./identity-file.ts";
import { updateReplicaIdentity } from "./identity-file.ts";
import type { MemberRecord } from "./types.ts";

/** A member list, and the log index at which it was current. */
export interface KnownMembers {
  members: MemberRecord[];
  asOf: number;
}

/** Whether the member list should replace the saved list. */
export function shouldSaveMembers(
  { members, asOf }: KnownMembers,
  saved: Pick<ReplicaIdentity, "memberId" | "asOf">,
): boolean {
  // If this replica has not been added yet or was removed, the saved list is more useful.
  return members.some(({ id }) => id === saved.memberId) && asOf >= (saved.asOf ?? 0);
}

/** Returns the newer of the two member lists, or undefined if the store is unreadable and no list was saved. */
export function newestKnownMembers(
  { memberId, peers, asOf = 0 }: ReplicaIdentity,
  inStore: KnownMembers | undefined,
): MemberRecord[] | undefined {
  const isSaved = peers.some(({ id }) => id === memberId);
  return isSaved && asOf > (inStore?.asOf ?? -1) ? peers : inStore?.members;
}

/**
 * Polls `getMembers` every second and saves changes. Returns a function that stops polling, and resolves when the file
 * is no longer being written.
 */
export function startIdentityUpdater(
  dataDir: string,
  identity: ReplicaIdentity,
  getMembers: () => KnownMembers,
  onError: (error: Error) => void,
): () => Promise<void> {
  let written = identity;
  let writing: Promise<void> | undefined;
  const save = async (next: ReplicaIdentity): Promise<void> => {
    try {
      await updateReplicaIdentity(dataDir, next);
      written = next;
    } catch (error) {
      onError(toError(error));
    }
    writing = undefined;
  };
  const stopPolling = everySecond(() => {
    if (writing !== undefined) return;
    const current = getMembers();
    if (!shouldSaveMembers(current, written)) return;
    const { members: peers, asOf } = current;
    if (written.replaces === undefined && JSON.stringify(peers) === JSON.stringify(written.peers)) return;
    // The cluster now lists this member, so drop the record of the former member that it replaces.
    const { replaces: _, ...rest } = identity;
    writing = save({ ...rest, peers, asOf });
  });
  return async () => {
    stopPolling();
    await writing;
  };
}
