/**
 * Stops a node's pods while the kubelet is not running. Priority, grace period and preStop hook come from container
 * annotations.
 */
import { systemClock as clock } from "#lib/async/system-clock.ts";
import {
  gracePeriodAnnotation,
  portsAnnotation,
  preStopAnnotation,
  priorityAnnotation,
} from "../cri/labels.ts";
import type { RuntimeContainer, Sandbox } from "../cri/messages.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import { runHook } from "../hooks.ts";
import { shutdownGroups } from "../plan/shutdown.ts";
import type { Container } from "../types.ts";
import { unlessAborted } from "#lib/async/unless-aborted.ts";
import { terminateInGroups } from "./priority-groups.ts";

const listTimeoutMs = 20_000;
/** Even a forced stop takes time, because a hundred pod networks may have to be torn down. */
const teardownSeconds = 10;

/** Returns lines to print. If `isGraceful` is false, all pods are killed immediately. */
export async function stopSandboxes(runtime: RuntimeClient, isGraceful: boolean): Promise<string[]> {
  const [sandboxes, containers] = await unlessAborted(
    Promise.all([runtime.listSandboxes(), runtime.listContainers()]),
    AbortSignal.timeout(listTimeoutMs),
  );
  const running = Map.groupBy(
    containers.filter(({ state }) => state === "CONTAINER_RUNNING"),
    ({ podSandboxId }) => podSandboxId,
  );
  const priorityOf = ({ id }: Sandbox) => Number(running.get(id)?.[0]?.annotations[priorityAnnotation] ?? 0);
  const errors = new Map<Sandbox, string>();
  const groups = isGraceful
    ? shutdownGroups(sandboxes, priorityOf, [])
    : [{ members: sandboxes, graceSeconds: () => teardownSeconds }];
  const gracePeriodOf = ({ id }: Sandbox) =>
    Math.max(teardownSeconds, ...(running.get(id) ?? []).map(graceSecondsOf));
  const remaining = await terminateInGroups(groups, gracePeriodOf, async (sandbox, graceSeconds) => {
    // Stopping the sandbox kills a container that has failed to stop.
    const podContainers = isGraceful ? (running.get(sandbox.id) ?? []) : [];
    await Promise.allSettled(podContainers.map((each) => stopContainer(runtime, each, graceSeconds)));
    await runtime.stopSandbox(sandbox.id).catch((error: unknown) => {
      errors.set(sandbox, errorMessage(error));
      throw error;
    });
  });
  return [
    ...remaining.map(
      (each) =>
        `pod ${each.metadata.namespace}/${each.metadata.name} will be killed: ${errors.get(each) ?? "timed out waiting for the pod to stop"}`,
    ),
    `pods stopped: ${new Set(sandboxes.map(({ metadata }) => metadata.uid)).size}`,
  ];
}

function graceSecondsOf({ annotations }: RuntimeContainer): number {
  return Number(annotations[gracePeriodAnnotation] ?? Infinity);
}

async function stopContainer(
  runtime: RuntimeClient,
  instance: RuntimeContainer,
  maxGraceSeconds: number,
): Promise<void> {
  const { id, annotations, podSandboxId, metadata } = instance;
  const graceMs = 1000 * Math.min(graceSecondsOf(instance), maxGraceSeconds);
  const deadlineMs = clock.monotonicMs() + graceMs;
  const { preStop: handler } = JSON.parse(annotations[preStopAnnotation] ?? "{}") as NonNullable<
    Container["lifecycle"]
  >;
  if (handler) {
    const container = { name: metadata.name, ports: JSON.parse(annotations[portsAnnotation] ?? "[]") as [] };
    const podIp = (await runtime.sandboxStatus(podSandboxId))?.network?.ip || "127.0.0.1";
    const signal = AbortSignal.timeout(graceMs);
    // The container is stopped even if its hook fails.
    await Promise.allSettled([
      runHook({ handler, container, containerId: id, podIp, runtime, clock, signal }),
    ]);
  }
  await runtime.stopContainer(id, Math.max(1, Math.ceil((deadlineMs - clock.monotonicMs()) / 1000)));
}
