/** Holds up the drain of a node that has the last current copy of a replicated volume, as a disruption budget would. */
import { StatusError } from "#lib/base/errors.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { hasLastCopy } from "./protocol/last-copy.ts";
import {
  describeReplication,
  differenceOf,
  replicatedVolumeResource,
} from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import type { Node, PersistentVolumeClaim } from "#kube/kinds/resources.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { cachedObject, storedOf } from "#apiserver/registry/stored.ts";

/**
 * Throws TooManyRequests for any pod of such a node while it is cordoned, so that a volume without a pod is protected
 * too. Only warns if the cluster has no other node, because waiting cannot help then.
 */
export function checkLastCopies(registry: ResourceRegistry, nodeName: string, warnings: string[]): void {
  const { group, version, plural } = replicatedVolumeResource;
  const cache = registry.find(group, version, plural)?.stored?.cache;
  const nodeOf = (name: string) => cachedObject(registry, "", "nodes", "", name) as Node | undefined;
  if (cache === undefined || !nodeOf(nodeName)?.spec?.unschedulable) return;
  const isNodeReady = (name: string): boolean => isReady({ status: nodeOf(name)?.status });
  const volume = cache
    .list("")
    .map((entry) => entry.decode() as ReplicatedVolume)
    .find((each) => hasLastCopy(each, nodeName, isNodeReady) && !isUnprovisioned(registry, each));
  if (volume === undefined) return;
  const message = `node "${nodeName}" has the last current copy of ${describeReplication(volume)}`;
  if (storedOf(registry.builtIn("", "nodes")).cache.list("").length === 1) return void warnings.push(message);
  const remedy =
    differenceOf(volume.status) === undefined ? "Wait for a second copy" : 'Run "trivet volumes resolve"';
  // kubectl prints only the main message while it retries.
  throw new StatusError(
    "TooManyRequests",
    `Cannot evict pod: ${message}. ${remedy}, or use "kubectl drain --disable-eviction" to accept that the volume is unavailable without this node.`,
    { details: { causes: [{ reason: "DisruptionBudget", message }] } },
  );
}

/** A volume whose PVC has never been bound holds no data. */
function isUnprovisioned(registry: ResourceRegistry, { metadata, spec }: ReplicatedVolume): boolean {
  const [namespace = "", name = ""] = spec.claim.split("/");
  const claim = cachedObject(registry, "", "persistentvolumeclaims", namespace, name) as
    | PersistentVolumeClaim
    | undefined;
  return metadata.name === `pvc-${claim?.metadata.uid}` && !claim?.spec?.volumeName;
}
