/**
 * Decides what `microk8s reset` deletes. MicroK8s deletes everything in namespaces and a fixed list of cluster-wide
 * kinds; PersistentVolumes, ClusterRoles and the Node remain. Trivet also keeps the objects that it needs itself. Pure.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { PersistentVolume } from "#kube/kinds/types/core-v1.d.ts";
import { typeOf } from "#ops/undo/plan/identity.ts";
import { isTrackedName } from "#ops/undo/plan/tracked.ts";
import { driverName } from "#storage/local/plan/calls.ts";
import type { ServedResource } from "#addons/manager/custom/dynamic-client.ts";
import type { StorageClass } from "#kube/kinds/types/storage-v1.d.ts";
import { effectiveClass } from "#kube/kinds/storage/provisioning.ts";

export type ResourceFilter = (resource: ServedResource) => boolean;

/** These go first, because they could reject the other requests. */
export const isAdmission: ResourceFilter = ({ group, kind }) =>
  group === "admissionregistration.k8s.io" && !kind.startsWith("MutatingAdmissionPolicy");

/** These go next. An operator that saw its custom resources deleted would destroy the disks or servers behind them. */
export const isWorkload: ResourceFilter = ({ group, kind }) =>
  ["apps", "batch"].includes(group) || (group === "" && ["Pod", "ReplicationController"].includes(kind));

const clusterKinds = [
  "/Namespace",
  "apiextensions.k8s.io/CustomResourceDefinition",
  "scheduling.k8s.io/PriorityClass",
  "storage.k8s.io/StorageClass",
];

export const isContent: ResourceFilter = (resource) =>
  resource.namespaced || clusterKinds.includes(`${resource.group}/${resource.kind}`) || isAdmission(resource);

export const holdsData: ResourceFilter = ({ kind }) =>
  /^(PersistentVolume|Volume(Group)?SnapshotContent)$/.test(kind);

const systemNamespaces = ["kube-system", "kube-public", "kube-node-lease"];
const systemNames =
  /^(trivet\b|system:|kube-dns\b|kube-apiserver-|extension-apiserver-authentication|cluster-info$)/;

export function survivesReset(object: KubeObject): boolean {
  const { name = "", namespace = "", annotations = {} } = object.metadata;
  switch (typeOf(object)) {
    case "Namespace":
      return name === "default" || systemNamespaces.includes(name);
    case "PriorityClass.scheduling.k8s.io":
      return name.startsWith("system-");
    case "StorageClass.storage.k8s.io":
      return (
        effectiveClass(object as KubeObject & StorageClass).provisioner === driverName ||
        name.includes("microk8s-hostpath")
      );
    case "CustomResourceDefinition.apiextensions.k8s.io":
      return name.endsWith("snapshot.storage.k8s.io");
    case "ServiceAccount":
      return name === "default";
    case "Pod":
      return "kubernetes.io/config.mirror" in annotations;
    default:
      return !isTrackedName(object) || (systemNamespaces.includes(namespace) && systemNames.test(name));
  }
}

/**
 * Returns the patch that keeps the data of a volume or snapshot when its claim is deleted. MicroK8s' `--destroy-storage`
 * empties only its default directory, so it exempts only the local volumes of the default classes.
 */
export function retentionPatch(object: KubeObject, destroyStorage: boolean): object | undefined {
  if (object.kind !== "PersistentVolume") return { spec: { deletionPolicy: "Retain" } };
  const { csi, storageClassName = "" } = (object as PersistentVolume).spec ?? {};
  const isDefault = csi?.driver === driverName && ["local", "microk8s-hostpath"].includes(storageClassName);
  return destroyStorage && isDefault ? undefined : { spec: { persistentVolumeReclaimPolicy: "Retain" } };
}
