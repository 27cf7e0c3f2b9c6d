/**
 * Separates an object's user-written content from the fields that the cluster assigns. `trivet undelete` and `trivet
 * rollback` restore only the content.
 */
import { copyOf, deepEqual } from "#kube/kinds/equality.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { isReplicated, primaryAnnotation } from "#kube/kinds/storage/replicated-volume.ts";
import { snapshotContentType } from "./data-graph.ts";
import { toId, idOf, typeOf } from "./identity.ts";
import { accountOfToken, accountUidAnnotation, jobUidLabels } from "./special-kinds.ts";
import type { Timeline } from "./timeline.ts";
import { bindingAnnotation } from "./volumes.ts";

type Path = readonly string[];
type Fields = Record<string, unknown>;

const counterAnnotation = /^(deployment\.kubernetes\.io\/|deprecated\.daemonset\.template\.generation$)/;

/** Returns `live` with the content of `past`. Status, owners, finalizers and cluster-assigned fields are preserved. */
export function withContentOf(live: KubeObject, past: KubeObject, timeline: Timeline): KubeObject {
  const object = copyOf({ ...past, metadata: live.metadata });
  for (const name of ["labels", "annotations"]) copyField(past, object, ["metadata", name]);
  const annotations = Object.keys({ ...live.metadata.annotations, ...past.metadata.annotations })
    .filter((key) => counterAnnotation.test(key) || bindingAnnotation.test(key))
    .map((key) => ["metadata", "annotations", key]);
  for (const path of [["status"], ...annotations, ...assignedFields(live, past)])
    copyField(live, object, path);
  if (isAutoscaled(live, timeline)) copyField(live, object, ["spec", "replicas"]);
  if (Object.keys(object.metadata.annotations ?? {}).length === 0) delete object.metadata.annotations;
  return object;
}

/** Reports whether rolling `live` back to `past` would change anything. */
export function contentDiffers(live: KubeObject, past: KubeObject, timeline: Timeline): boolean {
  return !deepEqual({ ...withContentOf(live, past, timeline), apiVersion: live.apiVersion }, live);
}

/**
 * Omits the owner references. Restored owners get new UIDs, so the garbage collector would delete an object that refers
 * to the old ones.
 */
export function creatableCopyOf(past: KubeObject): KubeObject {
  const { name, generateName, namespace, labels, annotations } = past.metadata;
  const finalizers = past.metadata.finalizers?.filter(
    (each) => !["orphan", "foregroundDeletion"].includes(each),
  );
  return copyOf({
    ...past,
    metadata: { name, generateName, namespace, labels, annotations, finalizers },
  }) as KubeObject;
}

function assignedFields(live: KubeObject, past: KubeObject): Path[] {
  const spec = (...names: string[]) => names.map((name) => ["spec", name]);
  switch (typeOf(live)) {
    case "Service":
      return [live, past].every(hasClusterIp) ? spec("clusterIP", "clusterIPs") : [];
    case "Pod":
      return spec("nodeName", "ephemeralContainers", "schedulingGates");
    case "PersistentVolumeClaim":
      return spec("volumeName", "storageClassName");
    case "PersistentVolume":
      // The former nodes of a replicated volume may have a stale copy, or none.
      return [live, past].some(isReplicated)
        ? [...spec("claimRef", "nodeAffinity"), ["metadata", "annotations", primaryAnnotation]]
        : spec("claimRef");
    case snapshotContentType:
      return spec("volumeSnapshotRef");
    case "Job.batch":
      return jobUidLabels.flatMap((label) => [
        ["metadata", "labels", label],
        ["spec", "selector", "matchLabels", label],
        ["spec", "template", "metadata", "labels", label],
      ]);
    case "StatefulSet.apps":
      return newDefault(live, past, ["spec", "updateStrategy", "rollingUpdate", "maxUnavailable"], 1);
    case "CSIDriver.storage.k8s.io":
      return newDefault(live, past, ["spec", "preventPodSchedulingIfMissing"], false);
    case "Secret":
      return accountOfToken(live) === undefined
        ? []
        : [["data"], ["metadata", "annotations", accountUidAnnotation]];
    case "ClusterRole.rbac.authorization.k8s.io":
      return past["aggregationRule"] === undefined ? [] : [["rules"]];
    default:
      return [];
  }
}

/** A default that `past` predates is not a change, and the API server would assign it again. */
function newDefault(live: KubeObject, past: KubeObject, path: Path, value: unknown): Path[] {
  const isMissing = valueAt(past, path.slice(0, -1)) !== undefined && valueAt(past, path) === undefined;
  return isMissing && valueAt(live, path) === value ? [path] : [];
}

function hasClusterIp(service: KubeObject): boolean {
  return (valueAt(service, ["spec", "clusterIP"]) ?? "None") !== "None";
}

/** Zero replicas pause the HPA, unless the HPA itself has scaled the workload to zero. */
function isAutoscaled(object: KubeObject, timeline: Timeline): boolean {
  const isZero = (valueAt(object, ["spec", "replicas"]) ?? 0) === 0;
  return timeline.allCurrent("HorizontalPodAutoscaler.autoscaling").some((scaler) => {
    if (isZero && !hasScaledToZero(scaler)) return false;
    const target = valueAt(scaler, ["spec", "scaleTargetRef"]) as { kind: string; name: string };
    return toId(typeOf(target), scaler.metadata.namespace, target.name) === idOf(object);
  });
}

export function hasScaledToZero(scaler: KubeObject): boolean {
  const conditions = (valueAt(scaler, ["status", "conditions"]) ?? []) as { type: string; status: string }[];
  return conditions.some(({ type, status }) => type === "ScaledToZero" && status === "True");
}

export function valueAt(object: Fields, path: Path): unknown {
  return path.reduce<unknown>((value, name) => (value as Fields | undefined)?.[name], object);
}

/** Copies a field from `from` to `to`. If `from` does not have the field, it is deleted in `to`. */
function copyField(from: Fields, to: Fields, path: Path): void {
  const [value, parents, name] = [valueAt(from, path), path.slice(0, -1), path.at(-1)!];
  if (value === undefined) delete (valueAt(to, parents) as Fields | undefined)?.[name];
  else parents.reduce((parent, each) => (parent[each] ??= {}) as Fields, to)[name] = copyOf(value);
}
