/**
 * Formats the output of `trivet undelete` and `trivet rollback`, as text and for JSON: the plan, the deleted objects,
 * and how far back the recorded history reaches.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Journal } from "./journal/read.ts";
import { describeContent, describeDifference } from "./object-changes.ts";
import { groupDeletions } from "./plan/cascade.ts";
import { withContentOf } from "./plan/content.ts";
import { idOf, titleOf } from "./plan/identity.ts";
import { requiresExplicitName } from "./plan/tracked.ts";
import { formatAgo, formatTime } from "./plan/moment.ts";
import { groupIntoStages } from "./plan/order.ts";
import type { Selection } from "./plan/selection.ts";
import { matchesSelection, matchesLabels } from "./plan/selection.ts";
import type { Step } from "./plan/step.ts";
import { formatCount } from "./plan/step.ts";
import type { Change, Timeline } from "./plan/timeline.ts";
import { knownBefore } from "./plan/timeline.ts";

const actionLabels: Record<Step["action"], { sign: string; planned: string; done: string }> = {
  create: { sign: "+", planned: "to restore", done: "restored" },
  finish: { sign: "+", planned: "to complete after an interrupted run", done: "completed" },
  update: { sign: "~", planned: "to roll back", done: "rolled back" },
  replace: { sign: "!", planned: "to replace", done: "replaced" },
  delete: { sign: "-", planned: "to delete", done: "deleted" },
  leave: { sign: "=", planned: "to skip", done: "skipped" },
};

export interface StepReport {
  action: Step["action"];
  object: string;
  namespace: string;
  notes: string[];
  changes: string[];
}

/** Reports the steps in execution order. `showsContent` selects the restored objects whose content is listed. */
export function reportSteps(
  timeline: Timeline,
  steps: readonly Step[],
  showsContent: (object: KubeObject) => boolean,
): StepReport[] {
  const changesOf = ({ action, object, live = object, past = object }: Step): string[] => {
    if (action === "update" || action === "replace")
      return describeDifference(live, withContentOf(live, past, timeline));
    return action === "create" && showsContent(object) ? describeContent(object) : [];
  };
  return groupIntoStages(steps)
    .flat()
    .map((step) => ({
      action: step.action,
      ...nameOf(step.object),
      notes: step.notes,
      changes: changesOf(step),
    }));
}

export function nameOf(object: KubeObject): { object: string; namespace: string } {
  return { object: titleOf(object), namespace: object.metadata.namespace ?? "" };
}

export function formatSteps(reports: readonly StepReport[]): string[] {
  const spansNamespaces =
    new Set(reports.map(({ namespace }) => namespace).filter((each) => each !== "")).size > 1;
  return reports.flatMap(({ action, object, namespace, notes, changes }) => [
    `  ${actionLabels[action].sign} ${object}${spansNamespaces && namespace !== "" ? ` -n ${namespace}` : ""}`,
    ...changes.map((change) => `      ${change}`),
    ...notes.map((note) => `      note: ${note}`),
  ]);
}

/** Returns a summary such as "12 objects to restore, 1 object to skip". */
export function summarize(steps: readonly Step[], tense: "planned" | "done"): string {
  const byAction = Object.groupBy(steps, ({ action }) => action as string);
  return Object.entries(actionLabels)
    .flatMap(([action, label]) =>
      byAction[action] ? `${formatCount(byAction[action].length, "object")} ${label[tense]}` : [],
    )
    .join(", ");
}

export interface DeletionReport {
  object: string;
  namespace: string;
  time: string;
  /** The last revision at which the object existed. */
  revision: number;
  /** The number of objects that were deleted with it and have not been recreated. */
  dependents: number;
}

/** Lists the objects that are still deleted, newest first. Dependents of a listed object are only counted. */
export function reportDeletions(timeline: Timeline, selection: Selection): DeletionReport[] {
  const isGone = ({ identity }: Change) => timeline.current(idOf(identity)) === undefined;
  const isListed = (change: Change) => {
    const object = knownBefore(change);
    return (
      matchesLabels(selection, object) && matchesSelection(selection, object) && !requiresExplicitName(object)
    );
  };
  const report = ({ identity, timeMs, revision }: Change, dependents: number): DeletionReport => {
    return { ...nameOf(identity), time: formatTime(timeMs), revision: revision - 1, dependents };
  };
  return [...groupDeletions(timeline)]
    .flatMap(([cause, others]) => {
      const gone = others.filter(isGone);
      if (isListed(cause) && isGone(cause)) return report(cause, gone.length);
      return gone.filter(isListed).map((each) => report(each, 0));
    })
    .toSorted((a, b) => b.revision - a.revision);
}

export function describeHistoryRange({ start }: Journal, nowMs: number): string {
  return `history reaches back to ${formatTime(start.timeMs)} (${formatAgo(start.timeMs, nowMs)}, revision ${start.revision})`;
}

/** Describes what is missing from the history after `revision`. */
export function describeGaps({ gaps, changes }: Journal, revision = 0): string[] {
  const thinned = changes.findLast((change) => change.isThinned && change.revision > revision);
  const lines = gaps
    .filter(({ to }) => to.revision > revision)
    .map(
      ({ from, to }) =>
        `This node may have missed changes between ${formatTime(from.timeMs)} and ${formatTime(to.timeMs)}; each control-plane node has its own history.`,
    );
  if (thinned !== undefined)
    lines.push(`To save space, the busiest objects lost versions from before ${formatTime(thinned.timeMs)}.`);
  return lines;
}
