/** The order of a migration's phases and of an abort's steps. Each transition is saved, so a later run continues there. */
import { hasReached, phases, removeWorkFiles, saveState } from "./state.ts";
import type { MigrationState, Phase } from "./state.ts";

interface Saved {
  dataDir: string;
  state: MigrationState;
}

type PhaseFunctions<T> = Record<Exclude<Phase, "done">, (migration: T) => Promise<void>>;

interface AbortSteps<T> {
  /** Rejects unless the user accepts the loss of what was written in Trivet. */
  confirm(migration: T): Promise<void>;
  /** Returns false if Trivet is unreachable, and the user has vouched that its pods are stopped. */
  stopTarget(migration: T): Promise<boolean>;
  resumeSource(migration: T): Promise<void>;
  cleanUp(migration: T): Promise<void>;
}

export async function runPhases<T extends Saved>(migration: T, functions: PhaseFunctions<T>): Promise<void> {
  const { state } = migration;
  while (state.phase !== "done") {
    await functions[state.phase](migration);
    state.phase = phases[phases.indexOf(state.phase) + 1]!;
    saveState(migration);
  }
}

/** Returns false if Trivet still has the objects. The abort then stays unfinished, so that a later run removes them. */
export async function runAbort<T extends Saved>(migration: T, steps: AbortSteps<T>): Promise<boolean> {
  const { state } = migration;
  if (state.aborting === undefined && hasReached(state, "write")) await steps.confirm(migration);
  if (state.aborting !== "source") {
    recordAbort(migration, "target");
    if (await steps.stopTarget(migration)) recordAbort(migration, "source");
  }
  if (hasReached(state, "stop")) await steps.resumeSource(migration);
  if (state.aborting !== "source") return false;
  await steps.cleanUp(migration);
  return true;
}

/** A full disk is a common reason to abort, so the work files go first. Without them, the migration cannot continue. */
function recordAbort(migration: Saved, aborting: "target" | "source"): void {
  migration.state.aborting = aborting;
  removeWorkFiles(migration.dataDir);
  saveState(migration);
}
