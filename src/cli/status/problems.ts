/** Formats problems for `trivet status` and `trivet check`. */
import type { Note, Problem } from "#ops/diagnostics/problem.ts";
import { printable } from "../shared/output.ts";

export function describeProblem({ subject, alike, title, cause, nextStep }: Problem | Note): string[] {
  const name = subject && `${subject.kind} ${[subject.namespace, subject.name].filter(Boolean).join("/")} `;
  const others = alike === undefined ? "" : `(and ${alike} more) `;
  return [`  ${name ?? ""}${others}${title}: ${cause}`, `    -> ${nextStep}`].map((line) =>
    printable([line]),
  );
}
