/**
 * The rolling part of `trivet upgrade`: restarts ("moves") the nodes one at a time on the new release, which each has
 * already unpacked. If one fails or the cluster's health degrades, all are rolled back. Only the binaries are switched,
 * never the data, so neither direction can lose an acknowledged write.
 */
import type { Clock } from "#lib/base/ports.ts";
import type { WaitOptions } from "#lib/async/wait.ts";
import { retry, waitUntil } from "#lib/async/wait.ts";
import { quorumRisk, findRegression, withoutNodes } from "./health.ts";
import type { Health } from "./health.ts";
import { polling, pollUntilHealthy, recoveryMs } from "./polling.ts";
import { sortForUpgrade, readinessProblem } from "./plan.ts";
import { describeRecoveringVolumes, healthyIn } from "./replicated-volumes.ts";
import type { Move, NodeFacts, NodeSteps, ReleaseName } from "./steps.ts";

export interface RolloutNode {
  /** The result of the latest inspection. */
  facts: NodeFacts;
  release: ReleaseName;
  steps: NodeSteps;
}

export interface Rollout {
  nodes: RolloutNode[];
  /**
   * The nodes that a forced upgrade leaves out because they were down. The cluster may not have noticed yet, and the
   * release is not to blame when it does.
   */
  unreachable: readonly string[];
  timeoutMs: number;
  /** Restarts voters even if that loses the quorum, and ignores replicated volumes. */
  isForced: boolean;
  clock: Clock;
  newId(): string;
  health(): Promise<Health>;
  /** Rejects when another command has taken over. */
  confirmLock(): Promise<void>;
  step(title: string, work: (report?: (detail: string) => void) => Promise<string>): Promise<void>;
}

/** A failure that the new release caused, and that a rollback therefore fixes. */
class MoveFailure extends Error {}

/** A node may take this long to stop. */
const stopTimeoutMs = 30_000;
/** Longer than a leader election. */
const outageMs = 5_000;

/**
 * Returns undefined if all nodes were upgraded, or the cause if they were rolled back. Rejects if neither continuing
 * nor rolling back is safe, which leaves the upgrade unfinished.
 */
export async function rollOut(rollout: Rollout): Promise<Error | undefined> {
  try {
    await moveAll(rollout);
    return undefined;
  } catch (error) {
    if (!(error instanceof MoveFailure)) throw error;
    await rollBack(rollout).catch((cause: Error) => {
      throw new Error(`${error.message}, and the rollback failed: ${cause.message}`, { cause });
    });
    return error;
  }
}

async function moveAll(rollout: Rollout): Promise<void> {
  let initial: Health | undefined;
  for (;;) {
    const pending = rollout.nodes.filter((each) => !isUpgraded(each));
    if (pending.length === 0) return;
    const before = await retry(() => rollout.health(), recoveryPolling(rollout));
    initial ??= before;
    if (!rollout.isForced && describeRecoveringVolumes(healthyIn(initial), before) !== undefined) {
      await waitForVolumes(rollout, initial);
      continue;
    }
    const node = ordered(pending, before)[0]!;
    const { name, version } = node.facts;
    await rollout.step(`${name}: ${version} to ${node.release.version}`, async () => {
      await move(rollout, node, node.release);
      const baseline = withoutNodes(before, rollout.unreachable);
      const degradation = await pollUntilHealthy(
        async () => findRegression(baseline, await rollout.health(), name),
        recoveryPolling(rollout),
      );
      if (degradation !== undefined)
        throw new MoveFailure(
          `cluster health degraded with ${node.release.version} on ${name}: ${degradation}`,
        );
      return "Ready";
    });
  }
}

/** A rebuild may take hours, so the timeout applies only while there is no progress. */
function waitForVolumes(rollout: Rollout, initial: Health): Promise<void> {
  const wait = { clock: rollout.clock, timeoutMs: rollout.timeoutMs, intervalMs: 2000, retryOn: () => true };
  return rollout.step("waiting for replicated volumes", async (report) => {
    const seen = new Set<string | undefined>();
    let state: string | undefined;
    async function hasProgressed(): Promise<boolean> {
      state = describeRecoveringVolumes(healthyIn(initial), await rollout.health());
      return !seen.has(state);
    }
    while (await waitUntil(hasProgressed, wait)) {
      if (state === undefined) return "Healthy";
      seen.add(state);
      report?.(state);
    }
    throw new Error(`replicated volumes are not recovering: ${state}; use --force to continue with one copy`);
  });
}

async function rollBack(rollout: Rollout): Promise<void> {
  const moved = rollout.nodes.filter((each) => isUpgraded(each) && each.facts.previous !== undefined);
  // Roll back even if the cluster is down, because the new release may be the cause.
  const health: Health = (await healthUnlessDown(rollout)) ?? {
    leader: "",
    members: [],
    nodes: [],
    pods: [],
  };
  for (const node of ordered(moved, health).toReversed())
    await rollout.step(`${node.facts.name}: rolling back to ${node.facts.previous}`, async () => {
      await move(rollout, node, "previous");
      return "Ready";
    });
  const [problem] = rollout.nodes.flatMap(({ facts }) => readinessProblem(facts) ?? []);
  if (problem !== undefined) throw new Error(problem);
}

async function move(rollout: Rollout, node: RolloutNode, to: Move["to"]): Promise<void> {
  const { clock, timeoutMs, isForced } = rollout;
  const { name } = node.facts;
  const risk = await pollUntilHealthy(async () => {
    // If the cluster is down, a rollback has no quorum to lose.
    const isRollback = to === "previous";
    const health = await (isRollback ? healthUnlessDown(rollout) : rollout.health());
    if (health === undefined) return undefined;
    await rollout.confirmLock();
    return isForced ? undefined : quorumRisk(health, name);
  }, recoveryPolling(rollout));
  if (risk !== undefined) throw new Error(risk);
  const id = rollout.newId();
  await retry(() => node.steps.move({ id, to, timeoutMs, isForced }), recoveryPolling(rollout));
  // Allow enough time for both the upgrade and the node's own rollback.
  node.facts = await retry(
    () => node.steps.inspect(),
    polling(2 * (timeoutMs + stopTimeoutMs) + recoveryMs, clock),
  );
  const { lastMove, version } = node.facts;
  if (lastMove?.id !== id)
    throw new Error(`${name} was interrupted while switching releases, and runs ${version}`);
  if (lastMove.failure !== undefined) throw new MoveFailure(lastMove.failure);
  if (to !== "previous" && !isUpgraded(node)) throw new Error(`${name} runs ${version} after the upgrade`);
}

/**
 * Returns undefined only after several seconds of failures, so that one failed request cannot skip the quorum check.
 */
function healthUnlessDown(rollout: Rollout): Promise<Health | undefined> {
  return retry(() => rollout.health(), polling(outageMs, rollout.clock)).catch(() => undefined);
}

function isUpgraded({ facts, release }: RolloutNode): boolean {
  return facts.version === release.version;
}

function ordered(nodes: RolloutNode[], health: Health): RolloutNode[] {
  const order = sortForUpgrade(
    nodes.map(({ facts }) => facts),
    health,
  );
  return nodes.toSorted((a, b) => order.indexOf(a.facts) - order.indexOf(b.facts));
}

function recoveryPolling({ timeoutMs, clock }: Rollout): WaitOptions {
  return polling(Math.min(timeoutMs, recoveryMs), clock);
}
