/** Explains, for `trivet status`, why a node is not responding or why it exited. */
import { constants } from "node:os";
import { clockProblem, fullDiskProblem, missingAddressHint } from "./host-problems.ts";
import * as v from "valibot";
import { exitCodes } from "#lib/base/errors.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { isPaused, pausedMessage } from "./pause-mark.ts";
import { serviceManagerOf, readRestarts, runState } from "./process-control.ts";

/** The `restarts` field of the status report. */
export interface RecentRestarts {
  /** The number of consecutive exits. Each exit after the first came within a minute of a start. */
  count: number;
  exitCode: number;
  /** The time of the last exit. */
  time: string;
}

/** Older exits are no longer relevant, and are not reported. */
const reportWindowMs = 3_600_000;
/** Enough lines to cover a stack trace and the beginning of the next start. */
const logTailLines = 100;
const levels = { warn: 40, error: 50 };
const logEntrySchema = v.object({ level: v.number(), msg: v.string(), error: v.optional(v.unknown()) });
const summarySchema = v.object({ leftOut: v.number() });

export function recentRestarts(dataDir: string): RecentRestarts | undefined {
  const lastExit = readRestarts(dataDir);
  if (lastExit === undefined || Date.now() - lastExit.atSeconds * 1000 > reportWindowMs) return undefined;
  if (lastExit.code === exitCodes.addressChanged || runState(dataDir).phase === "failed") return undefined;
  const { ends: exits, code, atSeconds } = lastExit;
  return { count: exits, exitCode: code, time: new Date(atSeconds * 1000).toISOString() };
}

export function restartsLine({ count, exitCode, time }: RecentRestarts): string {
  return `restarted after an unexpected exit: ${times(count)}, most recently at ${time} (exit code ${exitCode})`;
}

/** Returns why the node is not responding. */
export function explainUnresponsive(dataDir: string): string {
  if (isPaused(dataDir)) return pausedMessage;
  const state = runState(dataDir);
  switch (state.phase) {
    case "stopped":
      return "the node is not running";
    case "starting":
      return "the node is starting";
    case "running": {
      // A request for one line could cut off a long summary.
      const lastLine = serviceManagerOf(dataDir).readLog(logTailLines).at(-1) ?? "";
      const lastWarning = fullDiskProblem(dataDir) ?? messageOf(lastLine, levels.warn);
      const reason =
        lastWarning === undefined
          ? "the node is not responding yet"
          : `the node is not responding yet: ${lastWarning}`;
      return clockProblem(dataDir) ?? reason + missingAddressHint(dataDir) + corruptionHint(dataDir);
    }
    case "restarting": {
      const { ends: exits, code, pauseSeconds } = state.lastExit;
      if (code === exitCodes.addressChanged) return "the node is restarting with a new address";
      return `the node exited unexpectedly (${times(exits)}, exit code ${code}) and restarts after ${pauseSeconds} s: ${explainExit(dataDir, code)}`;
    }
    case "failed":
      return `the node is not running: it failed (exit code ${state.lastExit.code}) and must be started with "trivet start": ${explainExit(dataDir, state.lastExit.code)}`;
  }
}

/** A node with a corrupt datastore runs for a moment after each backoff, which must not hide the remedy. */
function corruptionHint(dataDir: string): string {
  const lastExit = readRestarts(dataDir);
  if (lastExit?.code !== exitCodes.corrupt) return "";
  const runningSeconds = Date.now() / 1000 - lastExit.atSeconds - lastExit.pauseSeconds;
  return runningSeconds < 60 ? `; its last exit: ${explainExit(dataDir, lastExit.code)}` : "";
}

/** Returns the cause of the node's last exit and the location of its log. */
export function explainExit(dataDir: string, code: number): string {
  const manager = serviceManagerOf(dataDir);
  return `${exitCauseFromLog(code, manager.readLog(logTailLines))} (full log: ${manager.logLocation})`;
}

/** Finds the last error in a log: from the launcher, a command or the node, or an uncaught exception. */
export function exitCauseFromLog(code: number, log: readonly string[]): string {
  const signal = Object.entries(constants.signals).find(([, number]) => number === code - 128);
  if (signal !== undefined) return `killed by ${signal[0]}`;
  // Summaries of earlier errors are written during the exit, after its cause.
  const lines = log.filter(
    (line) =>
      line !== "" && !line.startsWith("supervisor: ") && tryParseJson(summarySchema, line) === undefined,
  );
  const errors = lines.flatMap(
    (line) => /(?<=^trivet: ).*|^\w*Error\b.*/.exec(line)?.[0] ?? messageOf(line, levels.error) ?? [],
  );
  // Other programs, such as the dynamic linker, do not mark their errors.
  const unmarked = lines.slice(-1).find((line) => tryParseJson(logEntrySchema, line) === undefined);
  return errors.at(-1) ?? unmarked ?? "no error was logged";
}

/** Returns the message of a JSON log line if its level is at least `levelMin`. */
function messageOf(line: string, levelMin: number): string | undefined {
  const entry = tryParseJson(logEntrySchema, line);
  if (entry === undefined || entry.level < levelMin) return undefined;
  return typeof entry.error === "string" ? `${entry.msg}: ${entry.error}` : entry.msg;
}

function times(count: number): string {
  return count === 1 ? "once" : `${count} times in a row`;
}
