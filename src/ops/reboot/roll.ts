/**
 * Carries out a rolling reboot. Each step reads the record, looks at the cluster, and stores what comes next before it
 * happens. The work can therefore stop at any point, and continue on another node.
 */
import { sleep } from "#lib/async/wait.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import { isWindowOpen } from "#kube/contracts/maintenance-window.ts";
import type { Health } from "#ops/upgrade/health.ts";
import { quorumRisk } from "#ops/upgrade/health.ts";
import { readinessProblem, sortForUpgrade } from "#ops/upgrade/plan.ts";
import type { NodeSteps } from "#ops/upgrade/steps.ts";
import { infrastructureProblem, workloadProblem } from "./gates.ts";
import type { Reboot } from "./record.ts";

export interface RebootPorts {
  clock: Clock;
  read(): Promise<Reboot | undefined>;
  /** Rejects if the record has changed since `reboot` was read. */
  write(reboot: Reboot): Promise<void>;
  /** Takes or renews the upgrade's lock. */
  lock(): Promise<void>;
  unlock(): Promise<void>;
  health(): Promise<Health>;
  stepsOf(node: string): Promise<Pick<NodeSteps, "inspect" | "reboot">>;
  isCordoned(node: string): Promise<boolean>;
  setCordoned(node: string, isOn: boolean): Promise<void>;
  /** Returns why the node is not drained yet. */
  evictPods(node: string): Promise<string | undefined>;
}

type Current = NonNullable<Reboot["current"]>;
/** The next record, or the reason to wait. */
type Outcome = Reboot | string;

const intervalMs = 2_000;
/** Statuses lag, so the cluster counts as recovered only after it has been healthy for this long. */
const settleMs = 10_000;
const settling = "waiting for the cluster to stay healthy";

/** Resolves when no reboot is running. Rejects if the record cannot be read or written. */
export async function roll(ports: RebootPorts): Promise<void> {
  const { clock } = ports;
  // A rebuild or a long drain may take hours. They make progress while they give new reasons.
  const seenReasons = new Set<string>();
  let progressMs = clock.monotonicMs();
  let unsettledMs = clock.monotonicMs();
  for (let reboot = await ports.read(); reboot?.state === "running"; reboot = await ports.read()) {
    const isSettled = clock.monotonicMs() - unsettledMs >= settleMs;
    const outcome = reboot.isCancelRequested
      ? { ...reboot, state: "cancelled" as const }
      : await advance(ports, reboot, isSettled).catch(errorMessage);
    if (outcome !== settling) unsettledMs = clock.monotonicMs();
    if (typeof outcome !== "string") {
      seenReasons.clear();
      await store(ports, { ...outcome, reason: undefined });
      continue;
    }
    if (!seenReasons.has(outcome)) progressMs = clock.monotonicMs();
    seenReasons.add(outcome);
    const isStuck = outcome !== settling && clock.monotonicMs() - progressMs >= reboot.timeoutMs;
    if (isStuck || outcome !== reboot.reason)
      await store(ports, { ...reboot, state: isStuck ? "failed" : "running", reason: outcome });
    if (!isStuck) await sleep(intervalMs, { clock });
  }
}

/** However a reboot ends, it leaves no cordon and no lock behind. */
async function store(ports: RebootPorts, reboot: Reboot): Promise<void> {
  if (reboot.state !== "running") {
    if (reboot.current !== undefined) await uncordon(ports, reboot.current);
    await ports.unlock();
  }
  await ports.write(reboot);
}

async function advance(ports: RebootPorts, reboot: Reboot, isSettled: boolean): Promise<Outcome> {
  await ports.lock();
  const { current } = reboot;
  if (current === undefined) return selectNode(ports, reboot, isSettled);
  return current.stage === "draining"
    ? drainNode(ports, reboot, current)
    : rebootNode(ports, reboot, current);
}

async function selectNode(ports: RebootPorts, reboot: Reboot, isSettled: boolean): Promise<Outcome> {
  const { tolerated, window } = reboot;
  const health = await ports.health();
  const [next, ...remaining] = sortForUpgrade(reboot.remaining, health);
  const problem =
    infrastructureProblem(health, tolerated) ??
    workloadProblem(health, tolerated) ??
    (next && quorumRisk(health, next.name));
  if (problem !== undefined || !isSettled) return problem ?? settling;
  if (next === undefined || (window !== undefined && !isWindowOpen(window, ports.clock.nowMs())))
    return { ...reboot, state: "done" };
  const { boot } = await (await ports.stepsOf(next.name)).inspect();
  if (boot?.id !== next.bootId) return { ...reboot, remaining, rebooted: [...reboot.rebooted, next.name] };
  const wasCordoned = next.role !== "witness" && (await ports.isCordoned(next.name));
  return { ...reboot, remaining, current: { ...next, stage: "draining", wasCordoned } };
}

async function drainNode(ports: RebootPorts, reboot: Reboot, current: Current): Promise<Outcome> {
  const drained: Reboot = { ...reboot, current: { ...current, stage: "rebooting" } };
  if (current.role === "witness") return drained;
  await ports.setCordoned(current.name, true);
  return (await ports.evictPods(current.name)) ?? drained;
}

async function rebootNode(ports: RebootPorts, reboot: Reboot, current: Current): Promise<Outcome> {
  const { name, bootId } = current;
  const steps = await ports.stepsOf(name);
  const facts = await steps.inspect().catch(() => undefined);
  if (facts === undefined) return `${name} has not returned`;
  if (facts.boot?.id === bootId) {
    // Another node may have failed during the drain.
    const health = await ports.health();
    const problem = infrastructureProblem(health, reboot.tolerated, name) ?? quorumRisk(health, name);
    if (problem === undefined) await steps.reboot(bootId);
    return problem ?? `${name} has not gone down`;
  }
  const problem = readinessProblem(facts);
  if (problem !== undefined) return problem;
  await uncordon(ports, current);
  return { ...reboot, current: undefined, rebooted: [...reboot.rebooted, name] };
}

async function uncordon(ports: RebootPorts, { name, role, wasCordoned }: Current): Promise<void> {
  if (role !== "witness" && !wasCordoned) await ports.setCordoned(name, false);
}
