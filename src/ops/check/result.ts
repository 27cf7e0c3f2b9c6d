/** The results of `trivet check`. The field names are a released interface. */
import { errorMessage } from "#lib/base/errors.ts";
import { failure } from "#ops/diagnostics/problem.ts";
import type { Note, Problem } from "#ops/diagnostics/problem.ts";

export interface CheckResult {
  name: string;
  status: "passed" | "warning" | "failed" | "skipped";
  /** What was measured, or why the check was skipped. */
  detail?: string;
  problems: Problem[];
  notes?: Note[];
}

export function resultOf(name: string, findings: readonly (Problem | Note)[], detail?: string): CheckResult {
  const problems = findings.filter((each) => each.severity !== "note");
  const notes = findings.filter((each) => each.severity === "note");
  const hasFailed = problems.some(({ severity }) => severity === "failure");
  const status = hasFailed ? "failed" : problems.length > 0 ? "warning" : "passed";
  return {
    name,
    status,
    ...(detail !== undefined && { detail }),
    problems,
    ...(notes.length > 0 && { notes }),
  };
}

/** A warning also names something to fix. */
export function needsAttention({ problems }: CheckResult): boolean {
  return problems.length > 0;
}

export function skipped(name: string, detail: string): CheckResult {
  return { name, status: "skipped", detail, problems: [] };
}

/** A check that cannot finish has failed. */
export function aborted(name: string, error: unknown): CheckResult {
  const nextStep = 'Fix the cause, and run "trivet check" again.';
  return resultOf(name, [failure("The check could not finish", errorMessage(error), nextStep)]);
}
