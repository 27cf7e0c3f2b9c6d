/** Events about one container of a pod. */
import { recordPodEvent } from "../container-starter.ts";
import type { AgentContext } from "../context.ts";
import { containerFieldPath, findContainer } from "../plan/containers.ts";
import type { Pod } from "../types.ts";

export function recordContainerEvent(
  context: AgentContext,
  pod: Pod,
  containerName: string,
  { type, reason, message }: { type: "Normal" | "Warning"; reason: string; message: string },
): void {
  const sorted = findContainer(pod.spec, containerName);
  recordPodEvent(context, pod, type, reason, message, sorted && containerFieldPath(sorted));
}
