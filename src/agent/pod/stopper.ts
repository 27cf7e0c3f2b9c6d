/** Stops containers and sandboxes of a pod: preStop, SIGTERM, SIGKILL, in the order that the plan gives. */
import type { AgentContext } from "../context.ts";
import { errorText } from "../cri/runtime-client.ts";
import { runHook } from "../hooks.ts";
import { findContainer } from "../plan/containers.ts";
import type { ContainerView, PodView } from "../plan/runtime-view.ts";
import { stopOrder } from "../plan/termination.ts";
import type { Pod } from "../types.ts";
import { recordContainerEvent } from "./events.ts";
import { podAddresses } from "./sandbox.ts";

/** Even when a hook has used up the grace period, a container gets this long. */
const minimumStopSeconds = 2;
const longestTimerMs = 2 ** 31 - 1;

/** Stops every container of the pod and its sandboxes. `graceSeconds` is for all of it together. */
export async function stopPod(
  context: AgentContext,
  pod: Pod,
  view: PodView,
  graceSeconds: number,
): Promise<void> {
  const endMs = context.clock.monotonicMs() + graceSeconds * 1000;
  for (const { id } of view.containers) context.probes.windDown(id);
  for (const group of stopOrder(pod, view)) {
    const leftSeconds = Math.max(1, Math.ceil((endMs - context.clock.monotonicMs()) / 1000));
    await Promise.all(
      group.map((each) => stopContainer(context, pod, each, leftSeconds, `Stopping container ${each.name}`)),
    );
  }
  // One that has died by itself still holds its address and its host ports, but must not keep the pod from going on.
  for (const { id, ready } of view.sandboxes)
    await context.runtime.stopSandbox(id).catch((error: unknown) => {
      if (ready) throw error;
      context.logger.warn("the network of a dead sandbox could not be taken down", {
        pod: pod.metadata.name,
        error: errorText(error),
      });
    });
}

/** Runs the preStop hook within the grace period, then stops the container with what is left of it. */
export async function stopContainer(
  context: AgentContext,
  pod: Pod,
  instance: ContainerView,
  graceSeconds: number,
  message: string,
): Promise<void> {
  recordContainerEvent(context, pod, instance.name, { type: "Normal", reason: "Killing", message });
  context.probes.windDown(instance.id);
  const begunMs = context.clock.monotonicMs();
  if (graceSeconds > 0) await preStop(context, pod, instance, graceSeconds);
  const usedSeconds = Math.floor((context.clock.monotonicMs() - begunMs) / 1000);
  const leftSeconds =
    usedSeconds > 0 ? Math.max(graceSeconds - usedSeconds, minimumStopSeconds) : graceSeconds;
  await context.runtime.stopContainer(instance.id, leftSeconds);
  context.probes.end(instance.id);
}

async function preStop(
  context: AgentContext,
  pod: Pod,
  { id, name }: ContainerView,
  graceSeconds: number,
): Promise<void> {
  const { clock, logger, runtime } = context;
  const container = findContainer(pod.spec, name)?.container;
  const handler = container?.lifecycle?.preStop;
  if (!container || !handler) return;
  const [podIp = ""] = podAddresses(context, pod);
  const late = new AbortController();
  const timer = clock.setTimer(Math.min(graceSeconds * 1000, longestTimerMs), () => late.abort());
  try {
    await runHook({ handler, container, containerId: id, podIp, runtime, clock, signal: late.signal });
  } catch (error) {
    if (late.signal.aborted) return;
    logger.debug("preStop hook failed", { pod: pod.metadata.name, error: errorText(error) });
    recordContainerEvent(context, pod, name, {
      type: "Warning",
      reason: "FailedPreStopHook",
      message: "PreStopHook failed",
    });
  } finally {
    timer.cancel();
  }
}
