/** Makes the complete plan of an undelete or a rollback. The commands and the dashboard both use it. Changes nothing. */
import type { Client } from "#kube/client/types.ts";
import { dryRunPlan } from "./dry-run.ts";
import type { GuardedStep } from "./plan/data-guard.ts";
import type { Point } from "./plan/timeline.ts";
import { noteMountedClaim } from "./plan/volumes.ts";
import type { HistorySource, PlanInputs } from "./plan-inputs.ts";
import { gatherPlanInputs } from "./plan-inputs.ts";
import type { PlanFlags, Verb } from "./request.ts";
import { buildUndoPlan } from "./request.ts";
import type { VolumeTrash } from "./volume-trash.ts";
import { withVolumeData } from "./volume-trash.ts";

export interface PreparedUndo {
  /** What `executePlan` needs. */
  inputs: PlanInputs & { trash: VolumeTrash };
  steps: GuardedStep[];
  hints: string[];
}

/** `runStart` is the reference point for relative ages and for "the last change". */
export async function prepareUndo(
  { client, trash, history }: { client: Client; trash: VolumeTrash; history: HistorySource },
  { verb, words, flags }: { verb: Verb; words: readonly string[]; flags: PlanFlags },
  runStart: Point,
): Promise<PreparedUndo> {
  const inputs = await gatherPlanInputs(client, history, words, flags);
  const plan = buildUndoPlan(verb, flags, history, inputs, runStart);
  const planned = await withVolumeData(trash, inputs.timeline, plan.steps);
  const noted = planned.map((step) => noteMountedClaim(inputs.graph, step));
  return {
    inputs: { ...inputs, trash },
    steps: await dryRunPlan(inputs, noted, flags.force === true),
    hints: [...inputs.warnings, ...plan.hints],
  };
}
