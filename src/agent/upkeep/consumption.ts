/** How much each pod uses of what the node is short of. Measured only then: walking the pods' files takes time. */
import { execFile } from "node:child_process";
import type { AgentContext } from "../context.ts";
import { podUidLabel } from "../cri/labels.ts";
import type { ContainerStats } from "../cri/messages.ts";
import type { Consumer } from "../plan/eviction.ts";
import type { Signal } from "../plan/upkeep-settings.ts";
import type { Pod } from "../types.ts";

export async function consumersOf(
  context: AgentContext,
  signal: Signal,
  pods: readonly Pod[],
): Promise<Consumer[]> {
  const byPod = Map.groupBy(
    await context.runtime.containerStats(),
    ({ attributes }) => attributes.labels[podUidLabel],
  );
  const consumers = [];
  for (const pod of pods)
    consumers.push({ pod, used: await measure(context, signal, pod, byPod.get(pod.metadata.uid) ?? []) });
  return consumers;
}

async function measure(
  { cgroups, paths }: AgentContext,
  signal: Signal,
  pod: Pod,
  containers: readonly ContainerStats[],
): Promise<number> {
  const sum = (read: (each: ContainerStats) => { value: string } | null | undefined) =>
    containers.reduce((total, each) => total + Number(read(each)?.value ?? 0), 0);
  if (signal === "memory.available") return sum(({ memory }) => memory?.workingSetBytes);
  if (signal === "pid.available") return cgroups.taskCount(pod);
  const directories = [paths.volume(pod.metadata.uid ?? "", "empty-dir", ""), paths.podLogsOf(pod)];
  return signal === "nodefs.available"
    ? sum(({ writableLayer }) => writableLayer?.usedBytes) + (await diskUsage("--block-size=1", directories))
    : sum(({ writableLayer }) => writableLayer?.inodesUsed) + (await diskUsage("--inodes", directories));
}

/** du(1) follows no link below the directories and leaves out tmpfs. A pod whose files take too long to count has the most. */
function diskUsage(unit: string, directories: readonly string[]): Promise<number> {
  const words = [
    "--summarize",
    "--total",
    "--one-file-system",
    "--dereference-args",
    unit,
    "--",
    ...directories,
  ];
  return new Promise((resolve) => {
    // It fails for files that are missing or vanish, and tells the total nevertheless.
    execFile("du", words, { timeout: 30_000, killSignal: "SIGKILL" }, (error, output) =>
      resolve(error?.killed ? 2 ** 50 : parseInt(output.trimEnd().split("\n").at(-1) ?? "") || 0),
    );
  });
}
