/**
 * Queries each node's version and readiness, and the cluster's health, so that `trivet upgrade` can plan. It changes
 * nothing.
 */
import { toError } from "#lib/base/errors.ts";
import { retry } from "#lib/async/wait.ts";
import { NodeUnreachableError } from "./endpoint-client.ts";
import { polling } from "./polling.ts";
import type { UpgradeInputs } from "./plan.ts";
import type { RolloutNode } from "./rollout.ts";
import type { ResolvedRelease } from "./source.ts";
import type { NodeFacts, NodeSteps, Target } from "./steps.ts";
import type { ClusterView } from "./cluster-view.ts";

export interface InspectedNode extends RolloutNode {
  target: Target;
}

/**
 * `all` has one client per node, which runs upgrade steps there. The result keeps that order, and adds the release that
 * each node will get (`target`). `timeoutMs` is the time to wait for a node that an interrupted upgrade left
 * restarting.
 */
export async function inspectNodes(
  view: ClusterView,
  all: NodeSteps[],
  resolved: ResolvedRelease,
  timeoutMs: number,
): Promise<Omit<UpgradeInputs, "nodes"> & { nodes: InspectedNode[]; unreachable: string[] }> {
  const { version } = resolved;
  const nodes: InspectedNode[] = [];
  const inspectionErrors: string[] = [];
  const results = await Promise.all(
    all.map(async (steps) => ({ steps, facts: await inspect(steps, timeoutMs) })),
  );
  for (const { steps, facts } of results) {
    if (facts instanceof Error) {
      inspectionErrors.push(facts.message);
      continue;
    }
    const target = await resolved.targetFor(facts);
    nodes.push({
      facts,
      steps,
      target,
      release: { version, ...(target.package && { sha256: target.package.sha256 }) },
    });
  }
  const apis = nodes.find(({ facts }) => facts.version !== version)?.target.manifest.apis;
  const removedApis = (apis && (await view.admin?.removedApis(apis))) ?? [];
  return {
    version,
    nodes,
    absent: inspectionErrors,
    unreachable: results.flatMap(({ facts }) => (facts instanceof NodeUnreachableError ? [facts.node] : [])),
    removedApis,
    health: await view.health(),
    kubernetesVersion: view.kubernetesVersion,
  };
}

function inspect(steps: NodeSteps, timeoutMs: number): Promise<NodeFacts | Error> {
  return retry(() => steps.inspect(), polling(timeoutMs)).catch(toError);
}
