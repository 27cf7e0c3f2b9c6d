/** `trivet check`: tests the host and, if it has a node, the cluster. */
import { addonProblems } from "#addons/readiness/wait.ts";
import { runChecks } from "#ops/check/check.ts";
import { needsAttention } from "#ops/check/result.ts";
import type { CheckResult } from "#ops/check/result.ts";
import { requireLinux, requireRoot } from "#ops/service/preflight.ts";
import type { CommandContext } from "../shared/context.ts";
import { json, printable } from "../shared/output.ts";
import { describeProblem } from "./problems.ts";

export async function checkCommand(
  context: CommandContext,
  flags: { dataDir: string; config?: string; timeout: number; format: "pretty" | "json" },
): Promise<void> {
  requireLinux();
  requireRoot("check");
  // The first signal lets the check delete its namespace.
  const interrupt = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"])
    process.once(name, () => interrupt.abort(new Error("interrupted")));
  const { signal } = interrupt;
  const checks: CheckResult[] = [];
  for await (const result of runChecks({
    ...flags,
    timeoutMs: flags.timeout * 1000,
    signal,
    addonProblems: (dataDir) => addonProblems(context, dataDir),
  })) {
    signal.throwIfAborted();
    checks.push(result);
    if (flags.format === "pretty") context.print(resultLines(result).join("\n"));
  }
  const names = checks.filter(needsAttention).map(({ name }) => name);
  const ok = names.length === 0;
  if (flags.format === "json") context.print(json({ ok, checks }));
  else context.print(ok ? "\nno problems found" : `\nchecks with problems: ${names.join(", ")}`);
  if (!ok) process.exitCode = 1;
}

function resultLines({ name, status, detail, problems, notes = [] }: CheckResult): string[] {
  const summary = `${status.padEnd(8)} ${name}${detail === undefined ? "" : ` (${detail})`}`;
  const findings = [...problems, ...notes.map((each) => ({ ...each, title: `note: ${each.title}` }))];
  return [printable([summary]), ...findings.flatMap(describeProblem)];
}
