/**
 * Defines the plan of the undo commands, `trivet undelete` and `trivet rollback`: one step for each object, and hints
 * for the user.
 */
import type { KubeObject } from "#kube/kinds/object.ts";

/**
 * The field manager of undo's writes. Undo restores an object's original managers last, so an object that still has
 * this manager is only partly restored.
 */
export const undoManager = "trivet-undo";

export interface Step {
  /** "replace" deletes and recreates. "finish" completes an interrupted run. "leave" is only reported. */
  action: "create" | "update" | "replace" | "finish" | "delete" | "leave";
  /** The object to send to the API server. */
  object: KubeObject;
  /** The object as recorded in the history. */
  past?: KubeObject;
  /** The live object with the same name. A creation waits until it is gone. */
  live?: KubeObject;
  /** For a PVC, the volume to reserve before creating it. */
  volume?: KubeObject;
  /** The PersistentVolume, ready to be created, whose data must be taken out of its node's trash first. */
  trashed?: KubeObject;
  notes: string[];
  /** For a PVC, the one of `notes` that says what happens to its data. */
  dataNote?: string;
  /** The object is left because the history no longer has the requested version. The request has failed for it. */
  isUnavailable?: true;
}

export interface Plan {
  steps: Step[];
  hints: string[];
}

/** The history does not contain the requested state. The caller adds the history's time range to the message. */
export class NotInHistoryError extends Error {
  override name = "NotInHistoryError";
}

export const unavailableNote =
  "that version was dropped from the history to save space: restore it with --from BACKUP";

/** The step for an object whose requested version is thinned. */
export function unavailableStep(identity: KubeObject): Step {
  return { action: "leave", object: identity, notes: [unavailableNote], isUnavailable: true };
}

/** Reports whether an interrupted run wrote `live`, but did not restore its owners or field managers. */
export function isUnfinished(live: KubeObject, past: KubeObject): boolean {
  const managers = live.metadata.managedFields ?? [];
  // An object with no fields to manage never gets `undoManager`. It is unfinished if it was recreated and its owner
  // references are still missing.
  if (managers.length === 0)
    return (
      live.metadata.uid !== past.metadata.uid &&
      !live.metadata.ownerReferences &&
      past.metadata.ownerReferences !== undefined
    );
  return managers.some(({ manager }) => manager === undoManager);
}

export function formatCount(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
