/**
 * Removes containers whose start was interrupted before they ran. If the kubelet dies during a start, containerd aborts
 * it and records the container as failed. That would count as a restart, and would fail a pod with `restartPolicy:
 * Never`. The same cleanup applies if containerd dies between creating a container and starting it.
 */
import { retry } from "#lib/async/wait.ts";
import type { AgentContext } from "../context.ts";
import type { ContainerView } from "../plan/runtime-view.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { isUnavailable } from "./runtime-client.ts";

type Context = Pick<AgentContext, "cache" | "clock" | "logger" | "runtime">;

/** containerd rejects the removal of a container while it is still aborting the start. */
const retries = { timeoutMs: 3_000, intervalMs: 100, retryOn: (error: unknown) => !isUnavailable(error) };

/** Must run before the pod workers start. Never rejects, because each worker checks its pod again. */
export async function undoInterruptedStarts(context: Context): Promise<void> {
  await Promise.allSettled(context.cache.all().map(({ uid }) => undoInterruptedStartsOf(context, uid)));
}

/** Returns false if the task's start was already requested, because the command may have run briefly. */
export function isInterrupted({
  phase,
  reason,
  message,
  startedAtMs,
}: Pick<ContainerView, "phase" | "reason" | "message" | "startedAtMs">): boolean {
  // containerd died after creating the container record and before writing its first status.
  if (phase === "unknown") return reason === "Unknown" && startedAtMs === 0;
  // Match the cause only at the end: earlier parts can contain text from the pod, such as its command or paths.
  const abortedStart =
    /^failed to (?!start containerd task).*(?:context canceled|start shim: .*signal: killed)(?:: unknown)?$/s;
  return phase === "created" || (reason === "StartError" && abortedStart.test(message));
}

/**
 * Must not be called while a container of the pod is being started. A container that cannot be removed is treated as
 * failed. Rejects if the runtime is unavailable: a container last seen as "created" may have run since, and must not be
 * started again.
 */
export async function undoInterruptedStartsOf(
  { cache, clock, logger, runtime }: Context,
  uid: string,
): Promise<void> {
  if (!cache.view(uid).containers.some(isInterrupted)) return;
  const remove = async () => {
    const { containers } = await cache.refresh(uid);
    for (const { id } of containers.filter(isInterrupted)) await runtime.removeContainer(id);
    await cache.refresh(uid);
  };
  await retry(remove, { ...retries, clock }).catch((error: unknown) => {
    if (isUnavailable(error)) throw error;
    logger.warn("failed to remove container after an interrupted start", {
      uid,
      error: errorMessage(error),
    });
  });
}
