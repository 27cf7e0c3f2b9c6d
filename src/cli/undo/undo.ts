/**
 * `trivet undelete` and `trivet rollback` restore earlier versions of API objects, from a backup or the undo journal
 * (the node's log of object changes). They print a plan and apply it after confirmation. A marker file lets an
 * interrupted run resume.
 */
import { rmSync } from "node:fs";
import { systemClock } from "#lib/async/system-clock.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import { withCluster } from "#ops/admin-client/node-access.ts";
import { executePlan } from "#ops/undo/execute.ts";
import { journalDirectory } from "#ops/undo/journal/segments.ts";
import type { GuardedStep } from "#ops/undo/plan/data-guard.ts";
import { titleOf, typeOf } from "#ops/undo/plan/identity.ts";
import { formatTime } from "#ops/undo/plan/moment.ts";
import { matchesSelection } from "#ops/undo/plan/selection.ts";
import type { Step } from "#ops/undo/plan/step.ts";
import { formatCount, unavailableNote } from "#ops/undo/plan/step.ts";
import type { PreparedUndo } from "#ops/undo/prepare.ts";
import { prepareUndo } from "#ops/undo/prepare.ts";
import { nameOf, reportSteps, formatSteps, summarize } from "#ops/undo/report.ts";
import { json, printable } from "../shared/output.ts";
import type { HistorySource } from "#ops/undo/plan-inputs.ts";
import { localVolumeTrash } from "#storage/local/trash.ts";
import { readRunMarker, runMarkerPath, writeRunMarker } from "#ops/undo/unfinished-run.ts";
import type { CommandContext } from "../shared/context.ts";
import { listDeletions } from "./deletions.ts";
import type { UndoFlags, Verb } from "#ops/undo/request.ts";
import { isListRequest } from "#ops/undo/request.ts";
import { loadBackupHistory, loadJournalHistory } from "#ops/query/history-source.ts";
import { requireConfirmation } from "../shared/confirm.ts";

const resumeHint = "run the same command again to finish";

export async function undoCommand(
  context: CommandContext,
  verb: Verb,
  words: string[],
  flags: UndoFlags,
): Promise<void> {
  const isList = isListRequest(verb, words, flags);
  await withCluster(verb, flags.dataDir, async (client) => {
    const history = await (flags.from === undefined
      ? loadJournalHistory(flags.dataDir)
      : loadBackupHistory(context, flags.from, flags));
    if (isList) await listDeletions(context, client, history, words, flags);
    else await undo(context, client, history, { verb, words, flags });
  });
}

async function undo(
  context: CommandContext,
  client: Client,
  history: HistorySource,
  { verb, words, flags }: { verb: Verb; words: string[]; flags: UndoFlags },
): Promise<void> {
  const { namespace, allNamespaces, selector, at, to, since, from } = flags;
  const note = runMarkerPath(journalDirectory(flags.dataDir), [
    verb,
    words,
    namespace,
    allNamespaces,
    selector,
    at ?? to,
    since,
    from,
  ]);
  const interrupted = await readRunMarker(note, Date.now());
  const runStart = interrupted ?? {
    revision: "journal" in history ? history.journal.end.revision : 0,
    timeMs: Date.now(),
  };
  const sources = { client, history, trash: localVolumeTrash(client) };
  const { inputs: clusterState, steps, hints } = await prepareUndo(sources, { verb, words, flags }, runStart);
  if (interrupted !== undefined)
    hints.unshift(`Resuming the ${verb} started at ${formatTime(runStart.timeMs)}.`);
  const reports = reportSteps(
    clusterState.timeline,
    steps,
    (object) =>
      flags.dryRun === true &&
      typeOf(object) !== "Namespace" &&
      matchesSelection(clusterState.selection, object),
  );
  const printLines = (...lines: string[]) =>
    flags.format === "json" ? context.progress.line(printable(lines)) : context.print(printable(lines));
  printLines(...hints, ...(steps.length === 0 ? [] : ["", ...formatSteps(reports), ""]));

  const pendingSteps = steps.filter(({ action }) => action !== "leave");
  let failures = new Map<Step, string>();
  if (pendingSteps.length === 0)
    printLines(verb === "undelete" ? "Nothing to restore." : "Nothing to roll back.");
  else if (flags.dryRun === true)
    printLines(`${summarize(steps, "planned")}; nothing was changed (--dry-run).`);
  else {
    const summary = summarize(pendingSteps, "planned");
    if (flags.yes !== true)
      await requireConfirmation(`${summary}. Continue?`, `${summary}: confirm with "--yes"`);
    await writeRunMarker(note, runStart);
    failures = await applySteps(context, clusterState, pendingSteps, flags.timeout * 1000);
    if (failures.size < pendingSteps.length)
      printLines(
        `${summarize(
          steps.filter((step) => !failures.has(step)),
          "done",
        )}.`,
      );
  }
  const isUntouched =
    interrupted === undefined && pendingSteps.every((step) => step.action === "update" && failures.has(step));
  if (flags.dryRun !== true && (failures.size === 0 || isUntouched)) rmSync(note, { force: true });

  const failed = [...failures].map(([step, error]) => ({ ...nameOf(step.object), error }));
  if (flags.format === "json") context.print(json({ steps: reports, hints, failed }));
  const unavailable = steps.filter(({ isUnavailable }) => isUnavailable).length;
  if (failed.length === 0 && unavailable > 0)
    throw new Error(`skipped ${formatCount(unavailable, "object")}: ${unavailableNote}`);
  if (failed.length === 0) return;
  context.progress.line(printable(failed.map(({ object, error }) => `  ${object}: ${error}`)));
  throw new Error(
    `${formatCount(failed.length, "object")} of ${pendingSteps.length} failed: fix the cause, then ${resumeHint}`,
  );
}

async function applySteps(
  { progress }: CommandContext,
  clusterState: PreparedUndo["inputs"],
  steps: readonly GuardedStep[],
  timeoutMs: number,
): Promise<Map<Step, string>> {
  const note = (step: Step, text: string) => progress.line(printable([`  ${titleOf(step.object)}: ${text}`]));
  const onWait = (text: string) => progress.line(printable([`  waiting: ${text}`]));
  try {
    return await executePlan({ ...clusterState, clock: systemClock, timeoutMs, note, onWait }, steps);
  } catch (cause) {
    throw new Error(printable([`${errorMessage(cause)}: wait, then ${resumeHint}`]), { cause });
  }
}
