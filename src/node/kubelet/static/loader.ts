/** Loads static pod support once `staticPodPath` is set or a leftover mirror pod is found. */
import type { AgentContext } from "../context.ts";
import { mirroredUid } from "../plan/static-pod.ts";
import type { Pod } from "../types.ts";
import type { StaticPodsOptions } from "./static-pods.ts";
import { startOnDemand } from "#lib/async/on-demand.ts";

/** Resolves once the existing static pods have workers. */
export async function startStaticPods(
  context: AgentContext,
  options: StaticPodsOptions,
): Promise<{ close(): Promise<void> }> {
  const { clock, logger, settings } = context;
  const start = async () => new (await import("./static-pods.ts")).StaticPods(context, options);
  const hasPath = () => settings.current.staticPodPath !== undefined;
  if (hasPath()) {
    const started = await start();
    return { close: async () => started.close() };
  }
  const isMirror = (pod: Pod | undefined) => pod !== undefined && mirroredUid(pod) !== undefined;
  const isNeeded = () => hasPath() || options.pods.list().some(isMirror);
  const staticPods = startOnDemand({ name: "loading static pods", clock, logger, isNeeded, start });
  settings.onChange(staticPods.trigger);
  options.pods.onChange((pod) => isMirror(pod) && staticPods.trigger());
  staticPods.trigger();
  return staticPods;
}
