/**
 * Restarts one node on a new release and monitors it. The release runs on trial, and becomes the node's current release
 * only after the node and its pods have stayed healthy. Otherwise the node is rolled back.
 */
import type { Clock } from "#lib/base/ports.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { retry, sleep } from "#lib/async/wait.ts";
import type { ReleaseStore } from "#release/release-store.ts";
import { findPodRegression } from "./health.ts";
import type { PodHealth } from "./health.ts";
import { polling, pollIntervalMs, recoveryMs } from "./polling.ts";
import type { Move } from "./steps.ts";

export interface TrialNode {
  name: string;
  /** Stops the node gracefully, which transfers leadership and leaves pods running, and starts it again. */
  restart(): Promise<void>;
  /** Returns the reason why the node has exited since the restart, or undefined if it has not. */
  exitReason(): string | undefined;
  /** Returns undefined if the node is Ready and runs this version. */
  notReadyReason(version: string): Promise<string | undefined>;
  pods(): Promise<PodHealth[]>;
}

export interface Trial {
  node: TrialNode;
  releases: Pick<ReleaseStore, "setLink">;
  clock: Clock;
  /** `tree` is the release's directory. It is undefined if the old release's files no longer exist. */
  from: { version: string; tree: string | undefined };
  to: { version: string; tree: string };
  /** The pods whose health must not get worse. */
  pods: PodHealth[];
  timeoutMs: number;
}

/** The node must stay healthy for this long, because it becomes Ready before it has synced all of its pods. */
const minHealthyMs = 2_000;
/** A short user-specified timeout must not make the rollback to a working release fail. */
const minRollbackTimeoutMs = 120_000;

/** Returns a failure message, or undefined on success. */
export async function runTrial(trial: Trial): Promise<string | undefined> {
  const { node, releases, from, to } = trial;
  await releases.setLink("current", from.tree ?? to.tree);
  await releases.setLink("trial", to.tree);
  const failure = await restartAndVerify(trial, to.version)
    .then(() => releases.setLink("current", to.tree))
    .catch((error: Error) => `${to.version} failed on ${node.name}: ${error.message}`);
  await releases.setLink("trial", undefined);
  if (failure === undefined) return undefined;
  if (from.tree === undefined) return `${failure}; the files of ${from.version} are gone`;
  const timeoutMs = Math.max(trial.timeoutMs, minRollbackTimeoutMs);
  return restartAndVerify({ ...trial, pods: [], timeoutMs }, from.version).then(
    () => failure,
    (error: Error) => `${failure}; the rollback to ${from.version} also failed: ${error.message}`,
  );
}

/**
 * Returns the pods that must stay healthy across the restart. Without them, the trial could not detect a regression.
 */
export async function baselinePods(
  clock: Clock,
  { to, timeoutMs, isForced }: Move,
  listPods: () => Promise<PodHealth[]>,
): Promise<PodHealth[]> {
  if (to === "previous") return [];
  try {
    return await retry(listPods, polling(Math.min(timeoutMs, isForced ? minHealthyMs : recoveryMs), clock));
  } catch (cause) {
    if (isForced) return [];
    throw new Error(`failed to list the node's pods: ${errorMessage(cause)}; --force skips this check`, {
      cause,
    });
  }
}

async function restartAndVerify({ node, clock, pods, timeoutMs }: Trial, version: string): Promise<void> {
  await node.restart();
  let lastProblemMs = clock.monotonicMs();
  let deadlineMs = lastProblemMs + timeoutMs;
  async function findProblem(): Promise<string | undefined> {
    const reason = await node.notReadyReason(version);
    if (reason !== undefined) return `the node was not Ready in time: ${reason}`;
    deadlineMs = Math.min(deadlineMs, clock.monotonicMs() + recoveryMs);
    return findPodRegression(pods, await node.pods(), node.name);
  }
  for (;;) {
    await sleep(pollIntervalMs, { clock });
    const reason = await findProblem().catch(
      (error: Error) => `the node is not responding: ${error.message}`,
    );
    const exitReason = node.exitReason();
    if (exitReason !== undefined) throw new Error(`the node exited: ${exitReason}`);
    const nowMs = clock.monotonicMs();
    if (reason === undefined && nowMs - lastProblemMs >= minHealthyMs) return;
    if (reason !== undefined) lastProblemMs = nowMs;
    if (lastProblemMs >= deadlineMs) throw new Error(reason);
  }
}
