/** Decides whether a rolling reboot may start, and which nodes it covers. */
import type { Health } from "#ops/upgrade/health.ts";
import { quorumRisk } from "#ops/upgrade/health.ts";
import { readinessProblem, rotationRisk, sortForUpgrade } from "#ops/upgrade/plan.ts";
import type { NodeFacts } from "#ops/upgrade/steps.ts";
import { infrastructureProblem, unhealthyIn } from "./gates.ts";
import type { Reboot } from "./record.ts";

export interface RebootRequest extends Pick<Reboot, "timeoutMs" | "window"> {
  /** Selects only the nodes whose operating system asks for a reboot. */
  onlyRequired: boolean;
}

export interface RebootPlan {
  reboot: Omit<Reboot, "revision">;
  blockers: string[];
}

export const defaultTimeoutMs = 900_000;

/** `inspected` has an error for each node that did not respond. */
export function planReboot(
  inspected: readonly (NodeFacts | Error)[],
  health: Health,
  { onlyRequired, ...request }: RebootRequest,
): RebootPlan {
  const nodes = inspected.flatMap((each) => (each instanceof Error ? [] : each));
  const selected = nodes.filter(({ boot }) => !onlyRequired || boot?.isRebootRequired);
  const tolerated = unhealthyIn(health);
  const blockers = [
    ...inspected.map((each) => (each instanceof Error ? each.message : nodeBlocker(each))),
    ...selected.map(({ name, boot }) => boot?.blocker ?? quorumRisk(health, name)),
  ].filter((each) => each !== undefined);
  const problem = blockers.length === 0 ? infrastructureProblem(health, tolerated) : undefined;
  const remaining = sortForUpgrade(selected, health).map(({ name, role, boot }) => ({
    name,
    role,
    bootId: boot?.id ?? "",
  }));
  return {
    reboot: { ...request, state: "running", remaining, rebooted: [], tolerated },
    blockers: problem === undefined ? [...new Set(blockers)] : [problem],
  };
}

/** Any control-plane node may become the leader, which must be able to continue. */
function nodeBlocker(facts: NodeFacts): string | undefined {
  const { name, version, boot, previous } = facts;
  if (boot === undefined)
    return `${name} runs ${version}, which has no rolling reboots: run "trivet upgrade --cluster" first`;
  if (previous !== undefined) return `the upgrade of ${name} is unfinished: run "trivet upgrade" again first`;
  return readinessProblem(facts) ?? rotationRisk(facts);
}
