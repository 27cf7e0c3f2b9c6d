/** Runs the check that precedes every removal of a node, and prints what the user has decided. */
import type { DataGuard } from "#ops/setup/membership.ts";
import { formatLastCopies } from "#storage/last-copies/policy.ts";
import type { Decision, Removal } from "#storage/last-copies/policy.ts";
import type { CommandContext } from "./context.ts";

export function lastCopyGuard(
  { progress }: CommandContext,
  command: Removal["command"],
  decision: Decision,
): DataGuard {
  return async (dataDir, node) => {
    const { checkRemoval } = await import("#storage/last-copies/check.ts");
    const warn = (text: string): void => progress.line(text);
    const copies = await checkRemoval({ command, dataDir, node, warn }, decision);
    if (copies.length === 0) return;
    const fate = decision.keepVolumes ? "stays on the machine, so do not erase its disks" : "is given up";
    warn(`warning: this data may exist nowhere else, and ${fate}:${formatLastCopies(copies)}`);
  };
}
