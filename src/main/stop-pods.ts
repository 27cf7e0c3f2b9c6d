/**
 * Ends all pods of a stopped node and its containerd, for a shutdown and for `reset`: in order as far as that works
 * within a limit, the rest by force. No pod holds up another.
 */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import {
  deleteContainer,
  findDaemon,
  findShims,
  killShims,
  stopDaemon,
} from "#agent/containerd-processes.ts";
import { gracePeriodAnnotation } from "#agent/cri/labels.ts";
import { errorText, RuntimeClient } from "#agent/cri/runtime-client.ts";
import { startContainerRuntime } from "./container-runtime.ts";
import { createLogger } from "./logger.ts";
import type { NodePaths } from "./paths.ts";
import { nodePaths } from "./paths.ts";
import { standDown } from "./stand-down.ts";

type Report = (detail: string) => void;

/** Beyond the grace period, for taking down the pods' networks. */
const teardownMs = 20_000;

/** Each container gets its pod's grace period, but no more than `graceSecondsMax`. */
export async function stopPods(dataDir: string, graceSecondsMax: number, report: Report): Promise<void> {
  const paths = nodePaths(dataDir);
  await standDown(dataDir, report);
  if (findShims(paths.containerdSocket).length > 0)
    await stopInOrder(paths, graceSecondsMax, report).catch((error: unknown) =>
      report(`pods are ended by force: ${errorText(error)}`),
    );
  await stopDaemon(paths.containerd);
  await killContainers(paths, report);
  await killShims(paths.containerdSocket);
}

async function stopInOrder(paths: NodePaths, graceSecondsMax: number, report: Report): Promise<void> {
  if (findDaemon(paths.containerd) === undefined && existsSync(paths.containerd)) {
    process.env["TRIVET_LOG_LEVEL"] ??= "silent";
    await (await startContainerRuntime(paths, createLogger("stop-pods"))).close();
  }
  const runtime = new RuntimeClient(paths.containerdSocket);
  const limitMs = graceSecondsMax * 1000 + teardownMs;
  try {
    const lines = await Promise.race([
      stopSandboxes(runtime, graceSecondsMax),
      delay(limitMs, [`pods that have not ended within ${limitMs / 1000} s are ended by force`], {
        ref: false,
      }),
    ]);
    for (const line of lines) report(line);
  } finally {
    runtime.close();
  }
}

/** Returns what there is to say of it. */
async function stopSandboxes(runtime: RuntimeClient, graceSecondsMax: number): Promise<string[]> {
  const [sandboxes, containers] = await Promise.all([runtime.listSandboxes(), runtime.listContainers()]);
  const failures: string[] = [];
  const stops = sandboxes.map(async ({ id, metadata }) => {
    const own = containers.filter((each) => each.podSandboxId === id);
    // Stopping the sandbox kills a container that has failed to stop.
    await Promise.allSettled(
      own.map((each) => {
        const seconds = Number(each.annotations[gracePeriodAnnotation] ?? graceSecondsMax);
        return runtime.stopContainer(each.id, Math.min(seconds, graceSecondsMax));
      }),
    );
    await runtime.stopSandbox(id).catch((error: unknown) => {
      failures.push(`pod ${metadata.namespace}/${metadata.name} is ended by force: ${errorText(error)}`);
    });
  });
  await Promise.all(stops);
  return [...failures, `pods ended: ${new Set(sandboxes.map(({ metadata }) => metadata.uid)).size}`];
}

async function killContainers(paths: NodePaths, report: Report): Promise<void> {
  const bundles = join(paths.containerd, "state", "io.containerd.runtime.v2.task", "k8s.io");
  const kills = (existsSync(bundles) ? readdirSync(bundles) : []).map((id) =>
    deleteContainer(id, teardownMs).catch((error: unknown) =>
      report(`container ${id} can't be ended: ${errorText(error)}`),
    ),
  );
  await Promise.all(kills);
}
