/** `trivet undelete` without an object name: lists deleted objects that have not been recreated. */
import type { Client } from "#kube/client/types.ts";
import { formatAgo } from "#ops/undo/plan/moment.ts";
import { formatCount } from "#ops/undo/plan/step.ts";
import { reportDeletions } from "#ops/undo/report.ts";
import { json, printable, table } from "../shared/output.ts";
import type { HistorySource } from "#ops/undo/plan-inputs.ts";
import { gatherPlanInputs } from "#ops/undo/plan-inputs.ts";
import type { CommandContext } from "../shared/context.ts";
import type { UndoFlags } from "#ops/undo/request.ts";
import { describeHistorySource, revisionOf } from "#ops/undo/request.ts";

const rowsMax = 40;

export async function listDeletions(
  context: CommandContext,
  client: Client,
  history: HistorySource,
  args: readonly string[],
  flags: UndoFlags,
): Promise<void> {
  const nowMs = Date.now();
  const since = revisionOf(flags.since ?? flags.at ?? flags.to, history, nowMs) ?? 0;
  const { timeline, selection, warnings } = await gatherPlanInputs(client, history, args, {
    allNamespaces: flags.namespace === undefined,
    ...flags,
  });
  const deletions = reportDeletions(timeline, selection).filter(({ revision }) => revision >= since);
  const hints = [...warnings, ...describeHistorySource(history, since)];
  if (flags.format === "json") return context.print(json({ deletions, hints }));
  const [newest] = deletions;
  if (newest === undefined) return context.print(printable(["No deleted objects found.", ...hints]));
  const rows = deletions
    .slice(0, rowsMax)
    .map(({ time, namespace, object, dependents, revision }) => [
      "backup" in history ? "after backup" : formatAgo(Date.parse(time), nowMs),
      namespace,
      object,
      dependents === 0 ? "" : formatCount(dependents, "object"),
      "backup" in history ? "" : String(revision),
    ]);
  context.print(table(["DELETED", "NAMESPACE", "OBJECT", "DEPENDENTS", "LAST REVISION"], rows));
  if (deletions.length > rowsMax)
    context.print(
      `and ${deletions.length - rowsMax} more: specify a kind or a namespace, or use --format json`,
    );
  // RBAC object names may contain shell metacharacters, and users paste this line into a shell.
  const object = /^[\w./:-]+$/.test(newest.object) ? newest.object : "KIND/NAME";
  const example = [
    object,
    newest.namespace && `-n ${newest.namespace}`,
    flags.from && `--from ${flags.from}`,
  ];
  context.print(
    printable(["", ...hints, `To restore an object: trivet undelete ${example.filter(Boolean).join(" ")}`]),
  );
}
