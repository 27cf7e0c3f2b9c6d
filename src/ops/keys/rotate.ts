/** Plans and runs `trivet rotate-keys` and `trivet remove-node --lock-out`. The cluster itself performs the rotation. */
import type { RotationStatus } from "#cluster/rotation/messages.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { listSharedTokens } from "#ops/setup/membership.ts";
import { readStatus } from "#ops/status/node-status.ts";
import { followRotation, withoutRepeats } from "./follow.ts";
import type { FollowOptions } from "./follow.ts";
import { chooseGoal, readGoal, satisfies, writeGoal } from "./goal.ts";
import type { Goal, RotationRequest } from "./goal.ts";
import { retryWhileUnavailable } from "./keys-client.ts";
import { findObstacles } from "./obstacles.ts";

interface RotateOptions extends FollowOptions {
  dataDir: string;
}

export interface RotationPlan {
  status: RotationStatus;
  goal: Goal;
  /** The goal is that of an interrupted command, which has already removed the lost node. */
  isResumed: boolean;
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
    report('waiting for a quorum; if the missing voters are permanently lost, run "trivet recover" first');
  const status = await client.status(report);
  const stored = readGoal(dataDir);
  const goal = chooseGoal(request, status, stored, Date.now());
  const [obstacles, tokens] = await retryWhileUnavailable(
    () =>
      Promise.all([
        satisfies(status.position, goal)
          ? []
          : findObstacles(dataDir, status, request.lostNode?.name, report),
        listSharedTokens(dataDir),
      ]),
    timeoutMs,
    report,
  );
  if (obstacles.length > 0)
    throw new Error(["the keys cannot be rotated, so nothing was changed:", ...obstacles].join("\n  "));
  const hadSharedTokens = goal.hadSharedTokens === true || tokens.length > 0;
  return { status, goal: { ...goal, hadSharedTokens }, isResumed: goal === stored };
}

/** Returns the final status. The caller removes the stored goal after it has reported the result. */
export async function rotateKeys(options: RotateOptions, plan: RotationPlan): Promise<RotationStatus> {
  const { dataDir, client } = options;
  let { goal } = plan;
  if (goal.lostNode !== undefined && !plan.isResumed) {
    await removeLostNode(options, goal.lostNode.name);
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

function removeLostNode({ client, progress }: RotateOptions, name: string): Promise<void> {
  return progress.step(`removing node ${name}`, async () => {
    const outcome = await client.removeNode(name);
    if (outcome !== "unknown") return outcome;
    // After a misspelled name, a rotation would give the new keys to the lost machine.
    throw new Error(
      `there is no node "${name}" in this cluster, and no record of its removal: check the name in "trivet status", or, if the node is no longer listed there, run "trivet rotate-keys --immediate"`,
    );
  });
}
