/** Reads the reclaim policies of the cluster that a restore replaces, so that `guardRestore` can leave them as they are. */
import { errorMessage } from "#lib/base/errors.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import { listIfServed } from "#kube/client/list-if-served.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { persistentVolumes, statefulSets } from "#kube/kinds/resources.ts";
import { readRestoreMark } from "#cluster/recovery/restore-mark.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { isStarted } from "#ops/service/process-control.ts";
import { policyKeyOf } from "#ops/undo/plan/data-graph.ts";

const snapshotContents = {
  group: "snapshot.storage.k8s.io",
  version: "v1",
  plural: "volumesnapshotcontents",
};
const deadlineMs = 5000;

/** Only a quorum knows the policies: a node's own copy may be stale, or come from an unfinished restore. */
export async function readCurrentPolicies(
  { progress }: OperationContext,
  dataDir: string,
): Promise<string[]> {
  if (isStarted(dataDir) && readRestoreMark(dataDir) === undefined)
    try {
      const lists = await withAdminClient(
        dataDir,
        (client) =>
          Promise.all(
            [persistentVolumes, snapshotContents, statefulSets].map((each) =>
              listIfServed<KubeObject>(client, each),
            ),
          ),
        { deadlineMs },
      );
      return lists.flat().map(policyKeyOf);
    } catch (error) {
      progress.line(`  failed to read the current reclaim policies: ${errorMessage(error)}`);
    }
  progress.line(
    "  all volumes and snapshots get the policy Retain, because they may have been retained after the backup",
  );
  return [];
}
