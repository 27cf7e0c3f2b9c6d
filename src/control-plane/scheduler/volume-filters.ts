/** The filters that keep a pod off the nodes on which its volumes cannot be mounted, and the score for its new volumes. */
import { storageClassOf } from "#kube/kinds/default-class.ts";
import type { PersistentVolume, Pod } from "#kube/kinds/resources.ts";
import { followsPod, isBound, volumesOf } from "./pod-volumes.ts";
import type { PodVolume } from "./pod-volumes.ts";
import type { Filter, FilterPlugin, NodeInfo, Rejection, ScorePlugin, Snapshot } from "./types.ts";
import { awaitsNode, demandsOf, freePercentAfter, isReachable, supply } from "./volume-demand.ts";
import type { VolumeBindings } from "./volume-demand.ts";

export const volumeFilters: readonly FilterPlugin[] = [
  { name: "VolumeRestrictions", prepare: exclusiveUse },
  { name: "NodeVolumeLimits", prepare: attachLimits },
  { name: "VolumeBinding", prepare: availability },
  { name: "VolumeZone", prepare: zones },
];

/** Prefers the node on which the pod's unbound PVCs leave the most space free. */
export const freeStorageScore: ScorePlugin = {
  name: "VolumeBinding",
  weight: 1,
  score(pod, nodes, snapshot) {
    if (pod.spec.volumes?.some((each) => each.persistentVolumeClaim ?? each.ephemeral) !== true)
      return undefined;
    const demands = demandsIn(volumesOf(pod, snapshot), snapshot);
    return demands.length === 0 ? undefined : nodes.map((info) => freePercentAfter(demands, info));
  },
};

const diskInUse = { reasons: ["node(s) had no available disk"], resolvable: true };
const mountedElsewhere = {
  reasons: ["node(s) can't mount a replicated volume that is in use on another node"],
  resolvable: false,
};
const claimInUse = {
  reasons: [
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod",
  ],
  resolvable: true,
};
const overLimit = { reasons: ["node(s) exceed max volume count"], resolvable: true };
const volumeMissing = {
  reasons: ["node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"],
  resolvable: false,
};
const wrongZone = { reasons: ["node(s) had no available volume zone"], resolvable: false };

/** Maps each zone label of a volume to the label that replaces it on a node that lacks it. */
const zoneLabels = new Map([
  ["topology.kubernetes.io/zone", "topology.kubernetes.io/zone"],
  ["topology.kubernetes.io/region", "topology.kubernetes.io/region"],
  ["failure-domain.beta.kubernetes.io/zone", "topology.kubernetes.io/zone"],
  ["failure-domain.beta.kubernetes.io/region", "topology.kubernetes.io/region"],
]);

/** Returns the volumes to bind and provision for a pod that fits on this node. */
export function volumeBindingsOn(info: NodeInfo, pod: Pod, snapshot: Snapshot): VolumeBindings {
  return supply(demandsIn(volumesOf(pod, snapshot), snapshot), info).bindings;
}

function exclusiveUse(pod: Pod, snapshot: Snapshot): Filter | string | undefined {
  const named = volumesOf(pod, snapshot).filter(({ isEphemeral }) => !isEphemeral);
  const missing = named.find(({ claim }) => claim === undefined);
  if (missing !== undefined) return `persistentvolumeclaim "${missing.claimName}" not found`;
  const isSinglePod = ({ claim }: PodVolume): boolean =>
    claim!.spec.accessModes?.includes("ReadWriteOncePod") === true;
  const usage = ({ claimName }: PodVolume) => {
    const count = (pods: readonly Pod[] = []): number =>
      pods.reduce((sum, other) => sum + Number(usesClaim(other, pod.metadata.namespace, claimName)), 0);
    return { count, total: snapshot.nodes.reduce((sum, { pods }) => sum + count(pods), 0) };
  };
  const singlePod = named.filter(isSinglePod).map(usage);
  // On another node, the pod would wait for its predecessor to exit, which a rolling update never lets happen.
  const singleNode = named
    .filter((each) => !isSinglePod(each) && followsPod(each.volume))
    .map(usage)
    .filter(({ total }) => total > 0);
  const disks = inlineDisksOf(pod);
  if (disks.length + singlePod.length + singleNode.length === 0) return undefined;
  const clashes = (other: Pod): boolean =>
    inlineDisksOf(other).some((a) => disks.some((b) => a.id === b.id && !(a.readOnly && b.readOnly)));
  return ({ pods }, { added, removed } = { added: [], removed: [] }) => {
    if (disks.length > 0 && pods.some(clashes)) return diskInUse;
    if (singleNode.some(({ count, total }) => total > count(removed) && count(pods) === count(added)))
      return mountedElsewhere;
    return singlePod.some(({ count, total }) => total + count(added) > count(removed))
      ? claimInUse
      : undefined;
  };
}

function usesClaim({ metadata, spec }: Pod, namespace: string, name: string): boolean {
  if (metadata.namespace !== namespace) return false;
  return spec.volumes?.some((each) => each.persistentVolumeClaim?.claimName === name) === true;
}

/** An RBD image has one ID for each of its monitors. An AWS disk cannot be shared even for reading. */
function inlineDisksOf({ spec }: Pod): { id: string; readOnly?: boolean | undefined }[] {
  return (spec.volumes ?? []).flatMap(({ gcePersistentDisk: gce, awsElasticBlockStore: aws, iscsi, rbd }) => {
    if (gce) return [{ id: `gce ${gce.pdName}`, readOnly: gce.readOnly }];
    if (aws) return [{ id: `aws ${aws.volumeID}`, readOnly: false }];
    if (iscsi) return [{ id: `iscsi ${iscsi.iqn} ${iscsi.lun}`, readOnly: iscsi.readOnly }];
    if (!rbd) return [];
    return rbd.monitors.map((each) => ({
      id: `rbd ${each} ${rbd.pool ?? "rbd"} ${rbd.image}`,
      readOnly: rbd.readOnly,
    }));
  });
}

/** A volume that counts towards the attach limit of a CSI driver. */
interface Attachment {
  driver: string;
  id: string;
}

function attachLimits(pod: Pod, snapshot: Snapshot): Filter | undefined {
  const needed = Map.groupBy(attachmentsOf(pod, snapshot), ({ driver }) => driver);
  if (needed.size === 0) return undefined;
  const required = [...needed.keys()].filter(
    (driver) => snapshot.csiDriver(driver)?.spec.preventPodSchedulingIfMissing,
  );
  return ({ name, pods }) => {
    const installed = snapshot.csiNode(name)?.spec.drivers ?? [];
    const missing = required.find((driver) => installed.every((each) => each.name !== driver));
    if (missing !== undefined)
      return { reasons: [`${missing} CSI driver is not installed on the node`], resolvable: true };
    for (const { name: driver, allocatable } of installed) {
      const own = needed.get(driver);
      if (own === undefined || allocatable?.count === undefined) continue;
      const present = [
        ...pods.flatMap((other) => attachmentsOf(other, snapshot)),
        ...snapshot.attachedVolumes(name).flatMap(attachmentOf),
      ];
      const ids = new Set(present.filter((each) => each.driver === driver).map(({ id }) => id));
      const before = ids.size;
      for (const { id } of own) ids.add(id);
      if (ids.size > Math.max(before, allocatable.count)) return overLimit;
    }
    return undefined;
  };
}

/** A PVC without a volume counts as one volume of its provisioner. */
function attachmentsOf(pod: Pod, snapshot: Snapshot): Attachment[] {
  return volumesOf(pod, snapshot).flatMap(({ claim, volume }) => {
    if (volume !== undefined) return attachmentOf(volume);
    const driver = claim && snapshot.storageClass(storageClassOf(claim))?.provisioner;
    return driver ? [{ driver, id: `claim ${pod.metadata.namespace}/${claim.metadata.name}` }] : [];
  });
}

function attachmentOf({ spec: { csi } }: PersistentVolume): Attachment[] {
  return csi ? [{ driver: csi.driver, id: `handle ${csi.volumeHandle}` }] : [];
}

/** Each bound volume must be reachable from the node, and each other PVC must be able to get a volume there. */
function availability(pod: Pod, snapshot: Snapshot): Filter | string | undefined {
  const all = volumesOf(pod, snapshot);
  if (all.length === 0) return undefined;
  const defect = all.map((each) => defectOf(each, pod)).find((each) => each !== undefined);
  if (defect !== undefined) return defect;
  if (all.some(({ claim }) => !isBound(claim) && !awaitsNode(claim!, snapshot)))
    return "pod has unbound immediate PersistentVolumeClaims";
  const bound = all.filter(({ claim }) => isBound(claim));
  if (bound.some(({ volume }) => volume === undefined)) return () => volumeMissing;
  const demands = demandsIn(all, snapshot);
  return (info): Rejection | undefined => {
    const isOutOfReach = bound.some(({ volume }) => !isReachable(volume!, info));
    const reasons = isOutOfReach ? ["node(s) didn't match PersistentVolume's node affinity"] : [];
    const { problem } = supply(demands, info);
    if (problem !== undefined) reasons.push(problem);
    return reasons.length === 0 ? undefined : { reasons, resolvable: false };
  };
}

/** Returns the reason that the pod cannot use a PVC on any node. Only an ephemeral volume's PVC can be missing here. */
function defectOf({ claimName, claim, isEphemeral }: PodVolume, { metadata: pod }: Pod): string | undefined {
  const subject = `persistentvolumeclaim "${claimName}"`;
  if (claim === undefined) return `waiting for ephemeral volume controller to create the ${subject}`;
  if (claim.status.phase === "Lost")
    return `${subject} bound to non-existent persistentvolume "${claim.spec.volumeName ?? ""}"`;
  if (claim.metadata.deletionTimestamp) return `${subject} is being deleted`;
  if (isEphemeral && claim.metadata.ownerReferences?.find(({ controller }) => controller)?.uid !== pod.uid)
    return `PVC ${pod.namespace}/${claimName} was not created for pod ${pod.namespace}/${pod.name} (pod is not owner)`;
  return undefined;
}

/** A PVC that the pod names twice needs only one volume. */
function demandsIn(volumes: readonly PodVolume[], snapshot: Snapshot): ReturnType<typeof demandsOf> {
  return demandsOf([...new Set(volumes.flatMap(({ claim }) => claim ?? []))], snapshot);
}

function zones(pod: Pod, snapshot: Snapshot): Filter | string | undefined {
  const bound = volumesOf(pod, snapshot).filter(({ claim }) => isBound(claim));
  const lost = bound.find(({ volume, isEphemeral }) => volume === undefined && !isEphemeral);
  if (lost !== undefined) return `persistentvolume "${lost.claim!.spec.volumeName}" not found`;
  const rules = bound
    .flatMap(({ volume }) => Object.entries(volume?.metadata.labels ?? {}))
    .filter(([key]) => zoneLabels.has(key))
    .map(([key, list]) => ({ key, values: list.split("__") }))
    .filter(({ values }) => !values.includes(""));
  if (rules.length === 0) return undefined;
  return ({ node }) => {
    const { labels = {} } = node.metadata;
    if (zoneLabels.keys().every((key) => labels[key] === undefined)) return undefined;
    const isListed = rules.every(({ key, values }) =>
      values.includes(labels[key] ?? labels[zoneLabels.get(key)!] ?? ""),
    );
    return isListed ? undefined : wrongZone;
  };
}
