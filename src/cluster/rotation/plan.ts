/** Decides when a key rotation can start, and when it enters its next phase. Pure. */
import { isBefore, phases } from "#cluster/pki/phases.ts";
import type { Phase, Position } from "#cluster/pki/phases.ts";
import type { Participant, RotationStatus } from "./messages.ts";

export interface RotationView {
  position: Position;
  nodes: readonly Participant[];
  /** The cluster's other secrets that are not replaced yet. */
  pendingSecrets: readonly string[];
}

/** Times on the leader's monotonic clock. A new leader starts without them, so it only waits longer. */
export interface PhaseTimes {
  position: Position;
  enteredMs: number;
  /** When the last of the awaited nodes reported the phase. */
  reportedMs?: number;
}

export type RotationStep =
  | { type: "wait" }
  | { type: "replace"; secret: string }
  | { type: "advance"; phase: Phase };

/** client-go rereads its token after 50 s, and the other official clients within a minute. */
export const tokenRereadMs = 60_000;
/** A node seems offline for a moment after an election. */
const offlineTimeoutMs = 5000;
/** A dead worker's Node stays Ready for a while, and no worker may hold up a lock-out. */
const workerTimeoutMs = 60_000;

/** The rotation must not be done. `earlier` are the times that the previous call returned. */
export function planRotation(
  view: RotationView,
  earlier: PhaseTimes | undefined,
  nowMs: number,
): { step: RotationStep; times: PhaseTimes } {
  const { position, pendingSecrets } = view;
  const { enteredMs = nowMs, reportedMs = nowMs } =
    earlier === undefined || isBefore(earlier.position, position) ? {} : earlier;
  if (!isReported(view, nowMs - enteredMs)) return { step: { type: "wait" }, times: { position, enteredMs } };

  const times = { position, enteredMs, reportedMs };
  const [secret] = pendingSecrets;
  if (position.phase === "refresh" && nowMs - reportedMs < tokenRereadMs)
    return { step: { type: "wait" }, times };
  if (position.phase === "rekey" && secret !== undefined) return { step: { type: "replace", secret }, times };
  return { step: { type: "advance", phase: adjacent(position, 1).phase }, times };
}

export function startBlockers(nodes: readonly Participant[]): RotationStatus["blockers"] {
  return nodes
    .filter(({ position }) => position === undefined)
    .map(({ name }) => ({
      node: name,
      message: `node "${name}" has not reported its keys yet: start it, or remove it`,
    }));
}

function isReported({ position, nodes }: RotationView, elapsedMs: number): boolean {
  const hasReached = (node: Participant, target = position): boolean =>
    node.position !== undefined && !isBefore(node.position, target);
  const isAwaited = (node: Participant): boolean => {
    if (node.position === undefined || hasReached(node)) return false;
    if (node.isOnline && node.role !== "worker") return true;
    // A node that timed out in an earlier phase does not delay this one too.
    const timeoutMs = node.isOnline ? workerTimeoutMs : offlineTimeoutMs;
    return elapsedMs < timeoutMs && hasReached(node, adjacent(position, -1));
  };
  const voters = nodes.filter(({ isVoter }) => isVoter);
  // With an external datastore, no node is a voter.
  const hasQuorum =
    voters.length === 0 || 2 * voters.filter((each) => hasReached(each)).length > voters.length;
  return hasQuorum && !nodes.some(isAwaited);
}

/** Nodes need not report `done`, so the position before `accept` is the previous rotation's `rekey`. */
function adjacent(position: Position, offset: 1 | -1): Position {
  const order = phases.filter((each) => each !== "refresh" || !position.isImmediate);
  const phase = order[order.indexOf(position.phase) + offset];
  return phase
    ? { ...position, phase }
    : { ...position, generation: position.generation - 1, phase: "rekey" };
}
