/**
 * Decides whether a node applies its copy of an object. Nodes may have different copies, so each object lists the
 * digests of the versions that were applied to it. Each node also remembers that history, because it must outlive the
 * object's deletion, and the restore of a backup.
 */
import type { VersionHistory } from "#cluster/state/folder-records.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

const digestsAnnotation = "trivet.dev/manifest-versions";
const revisionAnnotation = "trivet.dev/manifest-revision";
const historyLengthMax = 32;

export const noHistory: VersionHistory = { revision: 0, digests: [] };

/**
 * Returns the history in which this node's copy is current, or undefined if a later version supersedes the copy.
 * `lastSeen` is the digest that the copy had before.
 */
export function historyWith(
  digest: string,
  history: VersionHistory,
  lastSeen: string | undefined,
): VersionHistory | undefined {
  const { revision, digests } = history;
  if (digest === digests.at(-1)) return history;
  // The user has changed the version in effect, possibly back to an earlier one.
  const isEditOfCurrent = lastSeen === digests.at(-1);
  const mayBeForgotten = digests.length >= historyLengthMax && lastSeen === digest;
  if (!isEditOfCurrent && (digests.includes(digest) || mayBeForgotten)) return undefined;
  return followedBy(history, { revision: revision + 1, digests: [digest] });
}

/** Combines the history of the live object with the one that this node remembers. */
export function mergeHistories(live: VersionHistory, remembered: VersionHistory): VersionHistory {
  const current = live.digests.at(-1);
  // A node that knew less has recreated the object, with a version that this node has never seen.
  const isNew =
    current !== undefined &&
    !remembered.digests.includes(current) &&
    remembered.digests.length < historyLengthMax;
  if (isNew)
    return followedBy(remembered, { ...live, revision: Math.max(live.revision, remembered.revision + 1) });
  return live.revision >= remembered.revision ? followedBy(remembered, live) : followedBy(live, remembered);
}

export function historyOf(live: KubeObject | undefined): VersionHistory {
  const annotations = live?.metadata.annotations ?? {};
  const digests = annotations[digestsAnnotation]?.split(",") ?? [];
  return { revision: Math.max(Number(annotations[revisionAnnotation]) || 0, digests.length), digests };
}

export function annotationsFor({ revision, digests }: VersionHistory): Record<string, string> {
  return { [digestsAnnotation]: digests.join(), [revisionAnnotation]: String(revision) };
}

function followedBy(earlier: VersionHistory, later: VersionHistory): VersionHistory {
  const others = earlier.digests.filter((each) => !later.digests.includes(each));
  const digests = [...others, ...later.digests].slice(-historyLengthMax);
  return { revision: Math.max(later.revision, digests.length), digests };
}
