/** Formats the message for an unschedulable pod exactly as kube-scheduler does, because users and tools rely on it. */
import type { NodeInfo, Rejection } from "./types.ts";

/** `postFilterMessages` is in plugin order. */
export function failureMessage(
  nodeCount: number,
  preFilterReason: string | undefined,
  rejections: ReadonlyMap<NodeInfo, Rejection>,
  postFilterMessages: readonly string[],
): string {
  const reasons = preFilterReason ?? countReasons([...rejections.values()].flatMap((each) => each.reasons));
  return `0/${nodeCount} nodes are available: ${reasons}. ${postFilterMessages.join(", ")}`;
}

/** Truncates the message to the size limit of an event's note. The pod's condition has the full text. */
export function truncateEventNote(message: string): string {
  return message.length <= noteLimit ? message : `${message.slice(0, noteLimit - 4)} ...`;
}

const noteLimit = 1024;

/** Returns a summary such as "1 reason, 2 other reason", sorted as text. */
export function countReasons(reasons: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const reason of reasons) counts.set(reason, (counts.get(reason) ?? 0) + 1);
  return [...counts]
    .map(([reason, count]) => `${count} ${reason}`)
    .sort((a, b) => (a < b ? -1 : 1))
    .join(", ");
}
