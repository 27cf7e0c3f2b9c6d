/**
 * Runs the Helm hooks (helm.sh/docs/topics/charts_hooks) of a chart that is installed as an add-on. The leader
 * annotates each hook object with its run (the event and revision), so a new leader resumes the run and does not start
 * a Job twice.
 */
import type { PodStatus } from "#kube/kinds/types/core-v1.d.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { representsData } from "#ops/undo/plan/data-graph.ts";
import { PendingError } from "./dynamic-client.ts";
import type { DynamicClient } from "./dynamic-client.ts";
import {
  hookEventsOf,
  groupIntoStages,
  isJob,
  isOwnedBy,
  ownershipConflictMessage,
  referenceTo,
  titleOf,
} from "./manifest.ts";
import { removeObjects, deletionPendingError } from "./removal.ts";

const runAnnotation = "trivet.dev/hook-run";

/**
 * Returns an event's hooks, sorted by weight, then by creation stage (the dependencies of pods come first), and then by
 * name.
 */
export function hooksForEvent(event: string, objects: readonly KubeObject[]): KubeObject[] {
  const weight = (hook: KubeObject): number =>
    Number(hook.metadata.annotations?.["helm.sh/hook-weight"]) || 0;
  const byName = objects
    .filter((each) => hookEventsOf(each).includes(event))
    .sort((a, b) => ((a.metadata.name ?? "") < (b.metadata.name ?? "") ? -1 : 1));
  return groupIntoStages(byName)
    .flat()
    .sort((a, b) => weight(a) - weight(b));
}

/**
 * Returns if the hook has succeeded, and throws PendingError while it is running. A failed hook is kept, so that its
 * logs can be read. Each run creates a hook again, except for a PVC.
 */
export async function runHook(
  api: DynamicClient,
  addon: string,
  hook: KubeObject,
  run: string,
): Promise<void> {
  let live = await api.get(referenceTo(hook));
  if (live !== undefined && !isOwnedBy(addon, [], live))
    throw new Error(`${titleOf(live)}: ${ownershipConflictMessage(live)}`);
  if (live !== undefined && live.metadata.annotations?.[runAnnotation] !== run && !representsData(live)) {
    await api.delete(live);
    live = await api.get(referenceTo(hook));
    if (live !== undefined) throw deletionPendingError(live);
  }
  const outcome = outcomeOf(live ?? (await api.apply(withRunAnnotation(hook, run), undefined)));
  if (outcome === "running") throw new PendingError(`hook ${titleOf(hook)}`);
  if (outcome === "failed")
    throw new Error(
      `hook ${titleOf(hook)} failed: repeat the command to retry the hook, or add --no-hooks to skip it`,
    );
}

/**
 * Deletes the hooks with the policy hook-succeeded. Call this after all hooks of an event have run, because later hooks
 * may need earlier ones.
 */
export async function deleteSucceededHooks(
  api: DynamicClient,
  addon: string,
  hooks: readonly KubeObject[],
): Promise<void> {
  const deletable = hooks.filter((each) =>
    each.metadata.annotations?.["helm.sh/hook-delete-policy"]?.includes("hook-succeeded"),
  );
  await removeObjects(api, addon, deletable.map(referenceTo));
}

function withRunAnnotation(hook: KubeObject, run: string): KubeObject {
  const metadata = { ...hook.metadata, annotations: { ...hook.metadata.annotations, [runAnnotation]: run } };
  if (!isJob(hook)) return { ...hook, metadata };
  // Remove the TTL: a Job that was deleted after it finished would appear not to have run.
  return { ...hook, metadata, spec: { ...(hook["spec"] as object), ttlSecondsAfterFinished: undefined } };
}

function outcomeOf(live: KubeObject): "running" | "succeeded" | "failed" {
  if (!isJob(live) && live.kind !== "Pod") return "succeeded";
  const status = live["status"] as Pick<PodStatus, "phase" | "conditions"> | undefined;
  const hasState = (state: string) =>
    status?.phase === state ||
    status?.conditions?.some((each) => each.type === state && each.status === "True");
  if (hasState("Failed")) return "failed";
  return hasState("Complete") || hasState("Succeeded") ? "succeeded" : "running";
}
