/** Waits until add-ons work, for `trivet up`, `enable` and `check`. */
import { waitUntil } from "#lib/async/wait.ts";
import { StatusError } from "#lib/base/errors.ts";
import { listAddons } from "#ops/admin-client/addons.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import type { Note, Problem } from "#ops/diagnostics/problem.ts";
import { createObstacleFinder } from "./obstacles.ts";
import type { AddonChecks, Obstacle } from "./obstacles.ts";

/** Long enough for a node's next attempt, in case the user has just removed the cause. */
const gracePeriodMs = 7_000;

/** Returns the obstacles that remain after the timeout, or once a fault has persisted. Reports slow steps. */
export async function waitForAddons(
  context: AddonChecks,
  dataDir: string,
  names: readonly string[],
  { timeoutMs, report }: { timeoutMs: number; report?: (line: string) => void },
): Promise<Obstacle[]> {
  const firstSeenMs = new Map<string, number>();
  const reported = new Set<string>();
  let obstacles: Obstacle[] = [];
  await withAdminClient(dataDir, (client) => {
    const findObstacles = createObstacleFinder(context, client, names);
    return waitUntil(
      async () => {
        obstacles = await findObstacles(await listAddons(dataDir));
        const nowMs = performance.now();
        const lasting = obstacles.filter(
          ({ cause }) => nowMs - firstSeenMs.getOrInsert(cause, nowMs) >= gracePeriodMs,
        );
        const slow = lasting.filter(({ kind }) => kind === "starting");
        for (const { addon, cause } of slow) {
          if (!reported.has(cause)) report?.(`${addon}: ${cause}`);
          reported.add(cause);
        }
        // A fault ends the wait even if other nodes are slow, but only once every obstacle has had its grace period.
        return (
          lasting.length === obstacles.length &&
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
  return obstacles;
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
