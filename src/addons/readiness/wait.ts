/** Waits until add-ons work, for `trivet up`, `enable` and `check`. */
import { waitUntil } from "#lib/async/wait.ts";
import { StatusError } from "#lib/base/errors.ts";
import { listAddons } from "#ops/admin-client/addons.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import type { Note, Problem } from "#ops/diagnostics/problem.ts";
import { createBlockerFinder } from "./blockers.ts";
import type { AddonChecks, Blocker } from "./blockers.ts";

/** Long enough for a node's next attempt, in case the user has just removed the cause. */
const gracePeriodMs = 7_000;

/** Returns the blockers that remain after the timeout, or once a fault has persisted. Reports slow steps. */
export async function waitForAddons(
  context: AddonChecks,
  dataDir: string,
  names: readonly string[],
  { timeoutMs, report }: { timeoutMs: number; report?: (line: string) => void },
): Promise<Blocker[]> {
  const firstSeenMs = new Map<string, number>();
  const reported = new Set<string>();
  let blockers: Blocker[] = [];
  await withAdminClient(dataDir, (client) => {
    const findBlockers = createBlockerFinder(context, client, names);
    return waitUntil(
      async () => {
        blockers = await findBlockers(await listAddons(dataDir));
        const nowMs = performance.now();
        const lasting = blockers.filter(
          ({ cause }) => nowMs - firstSeenMs.getOrInsert(cause, nowMs) >= gracePeriodMs,
        );
        const slow = lasting.filter(({ kind }) => kind === "starting");
        for (const { addon, cause } of slow) {
          if (!reported.has(cause)) report?.(`${addon}: ${cause}`);
          reported.add(cause);
        }
        // A fault ends the wait even if other nodes are slow, but only once every blocker has had its grace period.
        return (
          lasting.length === blockers.length &&
          (slow.length === 0 || lasting.some(({ kind }) => kind === "fault"))
        );
      },
      {
        timeoutMs,
        intervalMs: { initialMs: 100, maxMs: 1_000 },
        retryOn: (error) => error instanceof StatusError && error.code >= 500,
      },
    );
  });
  return blockers;
}

export async function addonProblems(context: AddonChecks, dataDir: string): Promise<(Problem | Note)[]> {
  const enabled = (await listAddons(dataDir)).filter((each) => each.enabled).map(({ name }) => name);
  return (await waitForAddons(context, dataDir, enabled, { timeoutMs: gracePeriodMs })).map(
    ({ addon, cause, kind }): Problem | Note =>
      kind === "note"
        ? {
            severity: "note",
            title: `A class of the ${addon} add-on is missing`,
            cause,
            nextStep: "If you did not delete the class on purpose, disable the add-on and enable it again.",
          }
        : {
            severity: "failure",
            title: `The ${addon} add-on does not work`,
            cause,
            nextStep: `Fix the cause, and Trivet retries automatically. Otherwise run "trivet disable ${addon}".`,
          },
  );
}
