/** Plans and runs `trivet rotate-keys` and `trivet remove-node --lock-out`. The cluster itself performs the rotation. */
import type { RotationStatus } from "#cluster/rotation/messages.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { listSharedTokens } from "#ops/setup/membership.ts";
import { readStatus } from "#ops/status/node-status.ts";
import { followRotation, withoutRepeats } from "./follow.ts";
import type { FollowOptions } from "./follow.ts";
import { chooseGoal, readGoal, satisfies, writeGoal } from "./goal.ts";
import type { ClusterFacts, Goal, RotationRequest } from "./goal.ts";
import { retryWhileUnavailable } from "./keys-client.ts";
import { unknownNodeError } from "./lost-machine.ts";
import type { LostMachine } from "./lost-machine.ts";
import { findBlockers } from "./blockers.ts";

interface RotateOptions extends FollowOptions {
  dataDir: string;
}

export interface RotationPlan {
  status: RotationStatus;
  goal: Goal;
  /** The goal is that of an interrupted command, which has already removed the lost node. */
  isResumed: boolean;
  /** The node that the command removes first. */
  nodeToRemove?: string | undefined;
  /** The nodes that a recovery or a restore has dropped from the datastore. They get no new keys. */
  dropped: string[];
}

/** Changes nothing. Rejects if a rotation is needed and cannot start. */
export async function planKeyRotation(
  options: RotateOptions,
  request: RotationRequest,
): Promise<RotationPlan> {
  const { dataDir, client, progress, timeoutMs } = options;
  const report = withoutRepeats((detail) => progress.line(`  ${detail}`));
  // This is only a hint: the next call reports a node that does not respond.
  const datastore = (await readStatus(dataDir).catch(() => undefined))?.highAvailability;
  if (datastore !== undefined && datastore.external === undefined && datastore.failuresToQuorumLoss < 0)
    report('waiting for a quorum; "trivet status" shows the cause');
  const status = await client.status(report);
  const machines = await client.machines();
  const plan = choosePlan(
    request,
    { status, machines, self: requireNode(dataDir).name },
    readGoal(dataDir),
    Date.now(),
  );
  const { goal } = plan;
  const [blockers, tokens] = await retryWhileUnavailable(
    () =>
      Promise.all([
        satisfies(status.position, goal) ? [] : findBlockers(dataDir, status, plan.nodeToRemove),
        listSharedTokens(dataDir),
      ]),
    timeoutMs,
    report,
  );
  if (blockers.length > 0)
    throw new Error(["the keys cannot be rotated, so nothing was changed:", ...blockers].join("\n  "));
  const hadSharedTokens = goal.hadSharedTokens === true || tokens.length > 0;
  return { ...plan, goal: { ...goal, hadSharedTokens } };
}

export function choosePlan(
  request: RotationRequest,
  facts: ClusterFacts,
  stored: Goal | undefined,
  nowMs: number,
): RotationPlan {
  const { status, machines } = facts;
  const goal = chooseGoal(request, facts, stored, nowMs);
  const isResumed = goal === stored;
  const nodeToRemove = isResumed || goal.lostNode?.isFormer === true ? undefined : goal.lostNode?.name;
  const dropped = machines
    .filter(({ name, role, isCurrent }) => isCurrent && role !== "worker" && name !== nodeToRemove)
    .flatMap(({ name }) => (status.nodes.some((each) => each.name === name) ? [] : name));
  return { status, goal, isResumed, nodeToRemove, dropped };
}

/** Returns the final status. The caller removes the stored goal after it has reported the result. */
export async function rotateKeys(options: RotateOptions, plan: RotationPlan): Promise<RotationStatus> {
  const { dataDir, client } = options;
  let { goal } = plan;
  if (goal.lostNode !== undefined && !plan.isResumed) {
    // For a former machine, this completes a removal that was interrupted.
    await removeLostNode(options, goal.lostNode);
    // Only a rotation that starts after the removal excludes the node.
    goal = { ...goal, generation: (await client.status()).position.generation + 1 };
  }
  try {
    await writeGoal(dataDir, goal);
    let status = await followRotation(options);
    while (!satisfies(status.position, goal)) {
      goal = { ...goal, generation: status.position.generation + 1, requestedMs: Date.now() };
      await writeGoal(dataDir, goal);
      status = await followRotation(options, await client.start(goal.generation, goal.isImmediate));
    }
    return status;
  } catch (cause) {
    throw new Error(
      `${errorMessage(cause)}; the old keys may still work: run the same command again to resume`,
      { cause },
    );
  }
}

function removeLostNode(
  { client, progress }: RotateOptions,
  { name, epoch, isFormer }: LostMachine,
): Promise<void> {
  return progress.step(`removing ${isFormer === true ? "the former " : ""}node ${name}`, async () => {
    const outcome = await client.removeNode(name, epoch);
    if (outcome !== "unknown") return outcome;
    throw unknownNodeError(name);
  });
}
