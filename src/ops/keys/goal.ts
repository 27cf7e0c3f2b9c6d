/**
 * Decides which rotation satisfies a command. The goal is stored until the command has printed its report, so that an
 * interrupted command resumes instead of rotating again.
 */
import * as v from "valibot";
import { pkiPath } from "#cluster/pki/files.ts";
import type { Position } from "#cluster/pki/phases.ts";
import type { RotationStatus } from "#cluster/rotation/messages.ts";
import { nodeRoleSchema } from "#cluster/state/token.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { readIfExists, removeDurably, writeFileAtomic } from "#lib/host/files.ts";

const goalSchema = v.object({
  generation: v.number(),
  isImmediate: v.boolean(),
  requestedMs: v.number(),
  /** The node to lock out. `argument` is its name or address. The role of a node that was removed earlier is unknown. */
  lostNode: v.optional(
    v.object({ name: v.string(), argument: v.string(), role: v.optional(nodeRoleSchema) }),
  ),
  /** The rotation revokes these tokens, so the report could not find them afterwards. */
  hadSharedTokens: v.optional(v.boolean()),
});
export type Goal = v.InferOutput<typeof goalSchema>;

export interface RotationRequest {
  isImmediate: boolean;
  lostNode?: { name: string; argument: string };
}

const goalFile = "rotation-goal.json";
/** A command after this time is probably about a new leak, which a finished rotation does not fix. */
const resumableMs = 24 * 60 * 60 * 1000;

/** Returns `stored` itself if the request resumes it. */
export function chooseGoal(
  { isImmediate, lostNode }: RotationRequest,
  { position, nodes }: RotationStatus,
  stored: Goal | undefined,
  nowMs: number,
): Goal {
  const member = nodes.find(({ name }) => name === lostNode?.name);
  const open = stored !== undefined && isOpen(stored, position, nowMs) ? stored : undefined;
  const isSameNode =
    member === undefined && [open?.lostNode?.name, open?.lostNode?.argument].includes(lostNode?.name);
  if (open !== undefined && (lostNode === undefined || isSameNode) && (open.isImmediate || !isImmediate))
    return open;
  // The removal of a worker or witness revokes its only certificate, so it cannot use a routine rotation's extra minute.
  const mayHoldAuthorities = lostNode !== undefined && (member?.role ?? "control-plane") === "control-plane";
  // A lost node has the keys of the rotation in progress.
  const joinsRotation = position.phase !== "done" && lostNode === undefined;
  return {
    generation: Math.max(position.generation + (joinsRotation ? 0 : 1), open?.generation ?? 0),
    isImmediate:
      isImmediate || mayHoldAuthorities || (open?.isImmediate === true && !satisfies(position, open)),
    requestedMs: nowMs,
    lostNode: lostNode && { ...lostNode, role: member?.role },
    hadSharedTokens: open?.hadSharedTokens,
  };
}

/** Reports whether the rotation at this position reaches the goal, now or when it is done. */
export function satisfies(position: Position, goal: Goal): boolean {
  return position.generation >= goal.generation && (position.isImmediate || !goal.isImmediate);
}

export function readGoal(dataDir: string): Goal | undefined {
  return tryParseJson(goalSchema, readIfExists(pkiPath(dataDir, goalFile)) ?? "");
}

export function writeGoal(dataDir: string, goal: Goal): Promise<void> {
  return writeFileAtomic(pkiPath(dataDir, goalFile), JSON.stringify(goal), { concurrent: true });
}

export function removeGoal(dataDir: string): void {
  removeDurably(pkiPath(dataDir, goalFile));
}

function isOpen(goal: Goal, position: Position, nowMs: number): boolean {
  if (goal.generation !== position.generation) return goal.generation === position.generation + 1;
  return position.phase !== "done" || Math.abs(nowMs - goal.requestedMs) < resumableMs;
}
