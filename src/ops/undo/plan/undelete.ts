/** Plans `trivet undelete`: selects the deletions to undo, and finds the objects as they were just before each one. */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Root } from "./cascade.ts";
import { idOf, isControlled, titleOf, typeOf } from "./identity.ts";
import { requiresExplicitName } from "./tracked.ts";
import { formatTime } from "./moment.ts";
import { planRestores } from "./restore-steps.ts";
import type { Selection } from "./selection.ts";
import { matchesSelection, describeTarget, firstMissing, matchesLabels, isByName } from "./selection.ts";
import type { Plan } from "./step.ts";
import { formatCount, NotInHistoryError } from "./step.ts";
import type { Change, Timeline } from "./timeline.ts";
import { burstGapMs, knownBefore, lastBurst } from "./timeline.ts";

export interface UndeleteRequest {
  selection: Selection;
  /** Restores the objects as they existed at this revision. */
  at?: number | undefined;
  /**
   * Restores the objects that were deleted after this revision. Without `at` or `since`, a name selects its last
   * deletion, and any other selection selects the last burst of deletions.
   */
  since?: number | undefined;
}

/** Throws if a name, or the whole selection, matches nothing. */
export function planUndelete(timeline: Timeline, request: UndeleteRequest): Plan {
  const { selection, at } = request;
  const ids = timeline
    .identities()
    .filter((each) => matchesSelection(selection, each))
    .map(idOf);
  const { roots, hints } =
    at === undefined
      ? lastDeleted(timeline, ids, request)
      : { roots: ids.flatMap((id) => rootAt(timeline, selection, id, at)), hints: [] };
  const missing = firstMissing(
    selection,
    roots.map(({ object }) => object),
  );
  if (missing !== undefined) throw missingTargetError(timeline, missing, at);
  if (roots.length === 0) throw new NotInHistoryError("no deleted object matches");
  const isNamed = (object: KubeObject) => isByName(selection) && matchesSelection(selection, object);
  return { steps: planRestores(timeline, roots, isNamed), hints };
}

function rootAt(timeline: Timeline, selection: Selection, id: string, revision: number): Root[] {
  const thinned = isByName(selection) ? undefined : timeline.thinnedAt(id, revision);
  // Its labels are unknown, so it may be selected.
  if (thinned !== undefined) return requiresExplicitName(thinned) ? [] : [{ object: thinned, revision }];
  const object = timeline.at(id, revision);
  return matchesLabels(selection, object) && (isByName(selection) || !requiresExplicitName(object))
    ? [{ object, revision }]
    : [];
}

function lastDeleted(
  timeline: Timeline,
  ids: readonly string[],
  { selection, since }: UndeleteRequest,
): { roots: Root[]; hints: string[] } {
  const rootOf = ({ identity, revision }: Change) =>
    rootAt(timeline, selection, idOf(identity), revision - 1);
  // Include the objects in a terminating namespace that have not been deleted yet.
  const terminating = ids.flatMap((id) =>
    timeline.terminating(id) ? rootAt(timeline, selection, id, Infinity) : [],
  );
  const terminatingIds = new Set(terminating.map(({ object }) => idOf(object)));
  const deletions = ids
    .flatMap((id) => (terminatingIds.has(id) ? [] : (timeline.lastDeletion(id) ?? [])))
    .filter((deletion) => deletion.revision > (since ?? 0) && rootOf(deletion).length > 0)
    .toSorted((a, b) => a.revision - b.revision);
  const chosen = isByName(selection) || since !== undefined ? deletions : lastBurst(deletions);
  const older = deletions.slice(0, deletions.length - chosen.length).filter((each) => isGone(timeline, each));
  const hints = isByName(selection) ? chosen.flatMap((deletion) => hintsAbout(timeline, deletion)) : [];
  if (older[0] !== undefined)
    hints.push(
      `Left out: ${formatCount(older.length, "object")} deleted earlier. To include: --since ${older[0].revision - 1}`,
    );
  return { roots: [...chosen.flatMap(rootOf), ...terminating], hints };
}

function hintsAbout(timeline: Timeline, deletion: Change): string[] {
  const { identity, revision, timeMs } = deletion;
  const isEarlier = (change: Change) => change.type === "deleted" && change.revision < revision;
  const hints = [`${titleOf(identity)} was deleted at ${formatTime(timeMs)} (revision ${revision}).`];
  const previous = timeline.changesOf(idOf(identity)).findLast(isEarlier);
  if (previous !== undefined)
    hints.push(
      `It was also deleted at ${formatTime(previous.timeMs)}. To restore that version: --at ${previous.revision - 1}`,
    );
  if (typeOf(identity) !== "Namespace") return hints;
  // `kubectl delete -f` may have deleted objects in the namespace just before the namespace itself.
  const creation = timeline
    .changesOf(idOf(identity))
    .findLast((each) => each.type === "created" && each.revision < revision);
  const justBefore = timeline.changes
    .filter(
      (each) =>
        isEarlier(each) && each.revision > (creation?.revision ?? 0) && timeMs - each.timeMs <= burstGapMs,
    )
    .filter((each) => each.identity.metadata.namespace === identity.metadata.name && isGone(timeline, each))
    .filter(
      (each) =>
        !isControlled(knownBefore(each) ?? each.identity) &&
        !timeline.thinnedAt(idOf(each.identity), revision - 1) &&
        !timeline.at(idOf(each.identity), revision - 1),
    );
  if (justBefore[0] !== undefined)
    hints.push(
      `Left out: ${formatCount(justBefore.length, "object")} deleted in the minute before it. To include: --at ${justBefore[0].revision - 1}`,
    );
  return hints;
}

function isGone(timeline: Timeline, { identity }: Change): boolean {
  return timeline.current(idOf(identity)) === undefined;
}

function missingTargetError(timeline: Timeline, missing: Selection, at: number | undefined): Error {
  const target = describeTarget(missing);
  if (at !== undefined) return new NotInHistoryError(`there was no ${target} at that time`);
  const live = timeline
    .identities()
    .find((each) => matchesSelection(missing, each) && timeline.current(idOf(each)));
  if (live !== undefined && typeOf(live) === "Namespace")
    return new Error(
      `${target} is not deleted: "trivet undelete all -n ${live.metadata.name}" restores the objects that were deleted in it`,
    );
  if (live !== undefined) return new Error(`${target} is not deleted: "trivet rollback" undoes a change`);
  const elsewhere = timeline.changes.findLast(
    ({ type, identity }) =>
      type === "deleted" &&
      !matchesSelection(missing, identity) &&
      matchesSelection({ ...missing, namespace: undefined }, identity),
  )?.identity.metadata.namespace;
  if (elsewhere !== undefined)
    return new Error(`no ${target} was deleted, but one was deleted in ${elsewhere}: add "-n ${elsewhere}"`);
  const podHint =
    missing.targets[0]?.kind?.type === "Pod"
      ? " (pods that have a controller are not recorded, because the controller recreates them)"
      : "";
  return new NotInHistoryError(`no deletion of ${target} was found${podHint}`);
}
