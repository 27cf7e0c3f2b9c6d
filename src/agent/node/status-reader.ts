/** Looks at the machine and at the runtime for the node's status. */
import type { NodeStatus } from "kubernetes-types/core/v1.js";
import type { AgentContext } from "../context.ts";
import { isNodeReady, nodeStatus, runtimeProblem } from "../plan/node-status.ts";
import type { NodeFactsInput, NodeImage } from "../plan/node-status.ts";
import type { Pressure } from "../plan/pressure.ts";
import { toldAbilities } from "../plan/runtime-abilities.ts";

/** `old`: what the API has, for the times of transitions. */
export async function readNodeStatus(
  context: AgentContext,
  facts: NodeFactsInput & { isShuttingDown: boolean },
  pressures: readonly Pressure[],
  old: NodeStatus | undefined,
): Promise<NodeStatus> {
  const problem = facts.isShuttingDown
    ? "node is shutting down"
    : await findProblem(context, isNodeReady(old));
  const images = problem?.includes("runtime") ? [] : await largestImages(context);
  const status = nodeStatus(
    facts,
    { problem, pressures },
    images,
    old?.conditions ?? [],
    context.clock.nowMs(),
  );
  const devices = context.hardware.loaded?.room.amounts();
  return {
    ...status,
    capacity: { ...status.capacity, ...devices?.capacity },
    allocatable: { ...status.allocatable, ...devices?.allocatable },
    ...toldAbilities(context.runtime.abilities),
  };
}

/** Why the node can't run pods now, in upstream's words. */
async function findProblem({ runtime, cache }: AgentContext, wasReady: boolean): Promise<string | undefined> {
  const conditions = await runtime.conditions().catch(() => undefined);
  // containerd may be restarting, and containers go on meanwhile: as upstream, half a minute of that is borne.
  if (!conditions) return wasReady && cache.healthy ? undefined : "container runtime is down";
  if (!cache.healthy) return "PLEG is not healthy: pleg was last seen active too long ago";
  return runtimeProblem(conditions);
}

async function largestImages({ runtime, settings }: AgentContext): Promise<NodeImage[]> {
  const { nodeStatusMaxImages } = settings.current;
  const list = await runtime.listImages().catch(() => []);
  return list
    .map((image) => ({ names: [...image.repoDigests, ...image.repoTags], sizeBytes: Number(image.size) }))
    .filter((image) => image.names.length > 0)
    .sort((a, b) => b.sizeBytes - a.sizeBytes)
    .slice(0, nodeStatusMaxImages < 0 ? undefined : nodeStatusMaxImages);
}
