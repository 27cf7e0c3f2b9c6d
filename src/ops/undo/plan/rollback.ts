/** Plans `trivet rollback`, which reverts objects to their content at a revision or before their last change. */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Root } from "./cascade.ts";
import { contentDiffers, withContentOf } from "./content.ts";
import { containsData } from "./data-guard.ts";
import { idOf, isControlled, ownersOf, typeOf } from "./identity.ts";
import { requiresExplicitName } from "./tracked.ts";
import { planCreation, planRestores } from "./restore-steps.ts";
import type { Selection } from "./selection.ts";
import { matchesSelection, describeTarget, firstMissing, matchesLabels, isByName } from "./selection.ts";
import { helmStatusOf, isUnmodifiedDefaultAccount } from "./special-kinds.ts";
import type { Plan, Step } from "./step.ts";
import { formatCount, isUnfinished, NotInHistoryError, unavailableStep } from "./step.ts";
import type { Change, Timeline } from "./timeline.ts";
import { knownBefore, lastBurst } from "./timeline.ts";

export interface RollbackRequest {
  selection: Selection;
  /**
   * The target revision. If absent, one change is reverted for each named object, or for each selected object in the
   * last burst of changes.
   */
  at?: number | undefined;
  /** Changes after this revision are ignored, because they come from the interrupted run that is being resumed. */
  upTo: number;
  /** Deletes the objects that were created after `at`. */
  prune: boolean;
}

/** Throws if a name, or the whole selection, matches nothing. */
export function planRollback(timeline: Timeline, request: RollbackRequest): Plan {
  const { selection, at, upTo, prune } = request;
  const isNamed = (object: KubeObject) => isByName(selection) && matchesSelection(selection, object);
  const objects = selectObjects(timeline, request, isNamed);
  const { revisions, hints } =
    at === undefined
      ? beforeLastChanges(timeline, objects, upTo, isNamed)
      : { revisions: new Map(objects.map((each) => [idOf(each), at])), hints: [] };
  const steps = new Map<string, Step>();
  const deleted: Root[] = [];
  for (const [id, revision] of revisions) {
    const thinned = timeline.thinnedAt(id, revision);
    if (thinned !== undefined && !isNamed(thinned)) {
      steps.set(id, unavailableStep(thinned));
      continue;
    }
    const [past, live] = [timeline.at(id, revision), timeline.current(id)];
    if (past !== undefined && (live === undefined || live.metadata.uid !== past.metadata.uid))
      deleted.push({ object: past, revision });
    const step =
      live && (past === undefined ? planNewerObject(live, prune) : planChangedObject(timeline, live, past));
    if (step !== undefined) steps.set(id, step);
  }
  for (const step of planRestores(timeline, deleted, isNamed))
    if (!steps.has(idOf(step.object))) steps.set(idOf(step.object), step);
  return { steps: [...steps.values()], hints };
}

/** Converts an update of immutable fields to a delete and create. Returns undefined if deleting would lose data. */
export function asReplacement(timeline: Timeline, { past, live }: Step): Step | undefined {
  if (past === undefined || live === undefined || containsData(live)) return undefined;
  const step = planCreation(timeline, past);
  return {
    ...step,
    action: "replace",
    live,
    notes: ["the object will be deleted and recreated", ...step.notes],
  };
}

/** Returns the selected objects. Selecting a Namespace also selects everything in it. */
function selectObjects(
  timeline: Timeline,
  { selection, at, upTo }: RollbackRequest,
  isNamed: (object: KubeObject) => boolean,
): KubeObject[] {
  const pastOf = (identity: KubeObject): { object: KubeObject | undefined; isThinned: boolean } => {
    const id = idOf(identity);
    if (at === undefined) {
      const change = lastChange(timeline, id, upTo);
      return { object: change && knownBefore(change), isThinned: change?.isThinned === true };
    }
    const thinned = timeline.thinnedAt(id, at);
    return { object: thinned ?? timeline.at(id, at), isThinned: thinned !== undefined };
  };
  const statesOf = (identity: KubeObject): KubeObject[] =>
    [timeline.current(idOf(identity)), pastOf(identity).object].filter((each) => each !== undefined);
  // The labels of a thinned version are unknown, so it may be selected.
  const mayMatchLabels = (identity: KubeObject): boolean =>
    statesOf(identity).some((state) => matchesLabels(selection, state)) || pastOf(identity).isThinned;
  const all = timeline.identities();
  const direct = new Set(all.filter((each) => matchesSelection(selection, each) && mayMatchLabels(each)));
  const existing = [...direct].filter((each) => at === undefined || pastOf(each).object);
  const missing = firstMissing(selection, existing);
  if (missing !== undefined)
    throw new NotInHistoryError(
      at === undefined
        ? `no ${describeTarget(missing)} was found`
        : `there was no ${describeTarget(missing)} at that time`,
    );
  if (direct.size === 0) throw new NotInHistoryError("no object matches");
  const namespaces = new Set(
    existing.filter((each) => typeOf(each) === "Namespace").map(({ metadata }) => metadata.name),
  );
  return all
    .filter((each) => direct.has(each) || namespaces.has(each.metadata.namespace))
    .filter((each) => isNamed(each) || !statesOf(each).some(requiresExplicitName));
}

function beforeLastChanges(
  timeline: Timeline,
  objects: readonly KubeObject[],
  upTo: number,
  isNamed: (object: KubeObject) => boolean,
): { revisions: Map<string, number>; hints: string[] } {
  const changes = objects.flatMap((each) => lastChange(timeline, idOf(each), upTo) ?? []);
  if (changes.length === 0) throw new NotInHistoryError("found no change to roll back");
  const named = changes.filter(({ identity }) => isNamed(identity) && typeOf(identity) !== "Namespace");
  const chosen = new Set([...named, ...lastBurst(changes)]);
  const older = changes.length - chosen.size;
  return {
    revisions: new Map([...chosen].map(({ identity, revision }) => [idOf(identity), revision - 1])),
    hints:
      older === 0
        ? []
        : [`Left out: ${formatCount(older, "object")} changed earlier. Use --to to go further back.`],
  };
}

/** Returns the newest change whose previous content differs from the content at `upTo`, or is unknown. */
function lastChange(timeline: Timeline, id: string, upTo: number): Change | undefined {
  const current = timeline.at(id, upTo);
  return timeline.changesOf(id).findLast((change) => {
    if (change.revision > upTo) return false;
    if (change.isThinned) return true;
    const before = change.before();
    if (before === undefined) return false;
    if (current === undefined) return true;
    // Skip the intermediate states of an undelete, which no user wrote.
    const isIntermediate =
      isUnfinished(before, before) ||
      (isUnmodifiedDefaultAccount(before) && timeline.lastDeletion(id) !== undefined);
    return !isIntermediate && contentDiffers(current, before, timeline);
  });
}

function planChangedObject(timeline: Timeline, live: KubeObject, past: KubeObject): Step | undefined {
  // A partly restored Job is suspended on purpose, and an update would start it.
  if (typeOf(live) === "Job.batch" && live.metadata.uid !== past.metadata.uid && isUnfinished(live, past))
    return undefined;
  if (!contentDiffers(live, past, timeline))
    return isUnfinished(live, past) ? { action: "finish", object: live, past, live, notes: [] } : undefined;
  const notes = isControlled(live) ? ["the object has a controller, which may change it again"] : [];
  return { action: "update", object: withContentOf(live, past, timeline), past, live, notes };
}

function planNewerObject(live: KubeObject, prune: boolean): Step | undefined {
  if (isUnmodifiedDefaultAccount(live) || ownersOf(live).length > 0) return undefined;
  const skip = (note: string): Step => ({ action: "leave", object: live, notes: [note] });
  if (containsData(live)) return skip("created later, but kept because deleting it would delete data");
  if (prune) return { action: "delete", object: live, live, notes: [] };
  const effect = helmStatusOf(live) === undefined ? "" : ", so Helm treats this release as the current one";
  return skip(`created later and kept${effect} (--prune deletes it)`);
}
