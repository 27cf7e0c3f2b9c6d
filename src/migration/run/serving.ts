/** Tracks the workloads that were serving before the migration, in order to tell when they are back. */
import type { Client } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { daemonSets, deployments, statefulSets } from "#kube/kinds/resources.ts";
import { retryUntilTimeout } from "#migration/objects/writer.ts";
import { objectNameOf } from "#migration/plan/inventory.ts";
import type { MigrationPlan, ObjectName } from "#migration/plan/plan.ts";
import { summarize } from "#migration/plan/report.ts";
import { valueAt } from "#ops/undo/plan/content.ts";
import { idOf } from "#ops/undo/plan/identity.ts";
import { step } from "./migration.ts";
import type { Migration } from "./migration.ts";

export function servingWorkloads({ copies }: MigrationPlan): string[] {
  return copies.flatMap(({ past }) => (hasReadyPod(past) ? idOf(past) : []));
}

/** Returns the workloads that have no Ready pod in time. */
export async function awaitServing(migration: Migration, cluster: Client): Promise<ObjectName[]> {
  const expected = new Set(migration.state.serving);
  let down: ObjectName[] = [];
  await step(migration, "waiting until the applications are Ready", async (options) => {
    const blocker = await retryUntilTimeout(options, async () => {
      const lists = await Promise.all(
        [deployments, statefulSets, daemonSets].map((each) => cluster.list<KubeObject>(each)),
      );
      down = lists
        .flatMap(({ items }) => items)
        .filter((each) => expected.has(idOf(each)) && isDown(each))
        .map(objectNameOf);
      return down.length === 0 ? undefined : summarize(down);
    });
    return blocker === undefined ? "Ready" : "timed out";
  });
  return down;
}

function isDown(workload: KubeObject): boolean {
  return !hasReadyPod(workload) && valueAt(workload, ["spec", "replicas"]) !== 0;
}

function hasReadyPod(workload: KubeObject): boolean {
  return ["readyReplicas", "numberReady"].some((field) => Number(valueAt(workload, ["status", field])) > 0);
}
