/** The steps of `trivet recover` on a stopped node. They open the store, which a node's main thread need not load. */
import { join } from "node:path";
import { requestRecovery, surveyDirectory } from "#datastore/replica/backup/recover.ts";
import type { RecoveryPlan, Survey } from "./recovery.ts";

/**
 * Reads the log position of a stopped node. Returns undefined if it has no replica, and throws FatalError if the
 * replica is corrupt.
 */
export function surveyStoppedNode(dataDir: string): Survey | undefined {
  return surveyDirectory(join(dataDir, "replica"));
}

/** Makes a stopped node the only voter at its next start. */
export function recoverStoppedNode(dataDir: string, plan: RecoveryPlan, nowMs: number): void {
  const lost = plan.lost.map(({ name }) => name);
  requestRecovery(join(dataDir, "replica"), { term: plan.term, timeMs: nowMs, lost });
}
