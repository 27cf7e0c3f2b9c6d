/** Creates the node's logger, which writes one JSON line per entry to standard output and summarizes repeats. */
import { pino } from "pino";
import { systemClock } from "#lib/async/system-clock.ts";
import { escapeControls } from "#lib/base/control-characters.ts";
import { hasCode } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { SummarizingLogger } from "#lib/base/summarizing-logger.ts";

/** While the disk is full, this much is kept for the next write that succeeds. Later lines are dropped. */
const backlogBytes = 2 ** 20;

export function createLogger(component: string): Logger {
  // Writes are synchronous, so that the last line before a crash is not lost.
  const destination = pino.destination({ fd: 1, sync: true, maxLength: backlogBytes });
  destination.on("error", (error) => {
    if (!hasCode(error, "ENOSPC", "EDQUOT", "EPIPE")) throw error;
  });
  // A dropped line causes no write, so a full backlog would otherwise stay full.
  destination.on("drop", () => destination.write(""));
  const logger = pino(
    {
      level: process.env["TRIVET_LOG_LEVEL"] ?? "info",
      base: { component },
      // JSON leaves the C1 control characters unescaped, and administrators read the log on a terminal.
      hooks: { streamWrite: escapeControls },
      timestamp: pino.stdTimeFunctions.isoTime,
    },
    destination,
  );
  const output: Logger = {
    debug: (message, fields) => logger.debug(fields ?? {}, message),
    info: (message, fields) => logger.info(fields ?? {}, message),
    warn: (message, fields) => logger.warn(fields ?? {}, message),
    error: (message, fields) => logger.error(fields ?? {}, message),
  };
  const summarizing = new SummarizingLogger(output, systemClock);
  process.once("exit", () => summarizing.flush());
  return summarizing;
}
