/**
 * Builds a plan from the flags of `undelete` and `rollback`, and describes the history or backup that it is based on.
 */
import { formatAgo, formatTime, parsePastMoment, revisionAt } from "./plan/moment.ts";
import { planRollback } from "./plan/rollback.ts";
import type { SelectionFlags } from "./plan/selection.ts";
import type { Plan } from "./plan/step.ts";
import { NotInHistoryError } from "./plan/step.ts";
import type { Point } from "./plan/timeline.ts";
import { planUndelete } from "./plan/undelete.ts";
import { describeGaps, describeHistoryRange } from "./report.ts";
import type { HistorySource, PlanInputs } from "./plan-inputs.ts";

export type Verb = "undelete" | "rollback";

export interface PlanFlags extends SelectionFlags {
  at?: string;
  to?: string;
  since?: string;
  prune?: boolean;
  force?: boolean;
}

export interface UndoFlags extends PlanFlags {
  dataDir: string;
  all?: boolean;
  from?: string;
  passphraseFile?: string;
  dryRun?: boolean;
  yes?: boolean;
  timeout: number;
  format: "pretty" | "json";
}

/** Returns true if the arguments select no objects, so that `undelete` only lists. Throws for invalid combinations. */
export function isListRequest(verb: Verb, args: readonly string[], flags: UndoFlags): boolean {
  if (flags.prune === true && (flags.at ?? flags.to ?? flags.from) === undefined)
    throw new Error("--prune deletes objects created after a point in time: specify it with --to or --from");
  const [first = ""] = args;
  if (
    args.length > 1 ||
    first.includes("/") ||
    first === "all" ||
    flags.all === true ||
    flags.selector !== undefined
  )
    return false;
  if (verb === "undelete" && flags.yes !== true) return true;
  throw new Error(
    `no objects specified: use "trivet ${verb} KIND NAME", "namespace NAME", "-l SELECTOR" or "KIND --all"`,
  );
}

/** `runStart` is the reference point for relative ages and for "the last change". */
export function buildUndoPlan(
  verb: Verb,
  flags: PlanFlags,
  source: HistorySource,
  { selection, timeline }: PlanInputs,
  runStart: Point,
): Plan {
  try {
    const moment = flags.at ?? flags.to;
    const at = "backup" in source ? 0 : revisionOf(moment, source, runStart.timeMs);
    if (moment !== undefined && at === undefined) throw new NotInHistoryError(`${moment} is too long ago`);
    const since =
      flags.since === undefined ? undefined : (revisionOf(flags.since, source, runStart.timeMs) ?? 0);
    const { steps, hints } =
      verb === "undelete"
        ? planUndelete(timeline, { selection, at, since })
        : planRollback(timeline, { selection, at, upTo: runStart.revision, prune: flags.prune === true });
    return { steps, hints: [...hints, ...describeHistorySource(source, at ?? since)] };
  } catch (error) {
    if (!(error instanceof NotInHistoryError)) throw error;
    if ("backup" in source)
      throw new Error(`${error.message}: the backup was taken at ${formatTime(source.timeMs)}`);
    const gaps =
      source.journal.gaps.length === 0 ? "" : ", with gaps that another control-plane node may not have";
    throw new Error(
      `${error.message}: ${describeHistoryRange(source.journal, Date.now())}${gaps}; use --from BACKUP to go further back`,
    );
  }
}

/** Returns undefined if no time is given, if it is before the start of the history, or if the source is a backup. */
export function revisionOf(
  moment: string | undefined,
  source: HistorySource,
  nowMs: number,
): number | undefined {
  return moment === undefined || "backup" in source
    ? undefined
    : revisionAt(parsePastMoment(moment, nowMs), source.journal);
}

export function describeHistorySource(source: HistorySource, afterRevision?: number): string[] {
  if ("backup" in source)
    return [
      `The backup was taken at ${formatTime(source.timeMs)} (${formatAgo(source.timeMs, Date.now())}).`,
    ];
  return [
    `The ${describeHistoryRange(source.journal, Date.now())}.`,
    ...describeGaps(source.journal, afterRevision),
  ];
}
