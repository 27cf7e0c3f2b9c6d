/**
 * Runs a SQL query on the datastore's SQLite file, as for `trivet sql`. It uses a child process that can be killed, so
 * that an endless query cannot pin old database pages.
 */
import { startModule } from "#lib/host/subprocess.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { StateQueryResult, StateQuery } from "#lib/base/state-query.ts";

const timeoutMs = 60_000;

/** The message that the child process sends. */
export type QueryOutcome = { answer: StateQueryResult } | { reason: StatusError["reason"]; message: string };

/** Rejects with a StatusError if the query is invalid, times out or crashes. */
export async function runQuery(
  statePath: string,
  query: StateQuery,
  limitMs = timeoutMs,
): Promise<StateQueryResult> {
  const child = await startModule(new URL("./query-process.ts", import.meta.url), [], {
    serialization: "advanced",
  });
  const timer = setTimeout(() => child.kill("SIGKILL"), limitMs);
  return new Promise((resolve, reject) => {
    child.once("message", (outcome: QueryOutcome) => {
      if ("answer" in outcome) resolve(outcome.answer);
      else reject(new StatusError(outcome.reason, outcome.message));
    });
    child.once("exit", (code, signal) => {
      clearTimeout(timer);
      // Only the timeout sets `killed`. A crash or the OOM killer does not.
      if (child.killed)
        reject(
          new StatusError(
            "Timeout",
            `the query took longer than ${limitMs / 1000} s: simplify it or add a condition`,
          ),
        );
      else
        reject(
          new StatusError("InternalError", `failed to run query: the process exited with ${signal ?? code}`),
        );
    });
    child.send({ statePath, query });
  });
}
