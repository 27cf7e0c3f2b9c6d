/**
 * Decides how the source's workloads are stopped, and removes the traces of that from a snapshot. No replica count or
 * template changes: a barrier rejects new pods, whoever creates them, and the running pods are deleted. Does no I/O.
 */
import * as v from "valibot";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import { parseObjectsJson } from "#lib/base/validate.ts";
import { podSpecOf } from "#kube/kinds/core/pod-references.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type {
  PersistentVolumeClaimSpec,
  PersistentVolumeSpec,
  ServiceSpec,
} from "#kube/kinds/types/core-v1.d.ts";
import type { Node } from "#kube/kinds/resources.ts";
import { findComponents } from "#migration/plan/components.ts";
import { dataOf, Inventory, nameOf } from "#migration/plan/inventory.ts";
import { webhooksOf } from "#migration/plan/order.ts";
import { migratedPods } from "#migration/plan/selection.ts";
import type { ClusterSnapshot } from "#migration/plan/snapshot.ts";
import { claimOf, directoryOf } from "#migration/plan/volumes.ts";
import { valueAt } from "#ops/undo/plan/content.ts";
import { isRetained, specOf } from "#ops/undo/plan/data-graph.ts";
import { idOf, isControlled, ownersOf, typeOf } from "#ops/undo/plan/identity.ts";
import { isFinishedPod } from "#ops/undo/plan/special-kinds.ts";

/** Appears in the source's events, as the reason why a pod was not created. */
export const barrierName = "stopped-by-migration.trivet.dev";
/** On the barrier and on saved pods. The value is the ID of the migration. */
export const migrationLabel = "trivet.dev/migration";
export const suspendedAnnotation = "trivet.dev/suspended-by-migration";
/** The value is the reclaim policy that the volume had. */
export const retainedAnnotation = "trivet.dev/retained-by-migration";
export const fieldManager = "trivet-migrate-pause";

export interface PausePlan {
  /** A Job would count a deleted pod as a failure, and a CronJob would pile up Jobs. */
  suspend: KubeObject[];
  /** The volumes that Trivet shares with the source, where deleting their PVCs would erase the data. */
  retain: KubeObject[];
  /** The pods that no controller would recreate. */
  save: KubeObject[];
  /** The UIDs of the distribution's own pods, which keep running. Every other pod stops. */
  spared: Set<string | undefined>;
  /** The network volumes, by the UID of their pod. These pods stop first, because other pods may serve or detach them. */
  first: Map<string | undefined, string[]>;
  /** The UIDs of the pods that stop last, because reading objects, deleting pods or unmounting volumes may need them. */
  last: Set<string | undefined>;
}

export function planPause(snapshot: ClusterSnapshot): PausePlan {
  const source = new Inventory(snapshot.objects);
  const migrated = new Set(migratedPods(snapshot));
  const components = findComponents(source, "kubernetes");
  // MetalLB would keep announcing the addresses that move to Trivet.
  const mustStop = (pod: KubeObject): boolean =>
    migrated.has(pod) ||
    hasClaim(pod) ||
    source.lineageOf(pod).some((each) => components.get(each) === "MetalLB");
  const stopping = source.list("Pod").filter((pod) => mustStop(pod) && mayBeRunning(pod));
  const jobs = stopping.flatMap((pod) => source.ownersOf(pod)).filter((each) => typeOf(each) === "Job.batch");
  const services = source.objects.flatMap((object) => calledServices(object, source));
  const isNeeded = (pod: KubeObject): boolean =>
    (isOwnedBy(pod, "DaemonSet") && !hasClaim(pod)) || services.some((service) => selects(service, pod));
  const uids = (list: KubeObject[]) => new Set(list.map(({ metadata }) => metadata.uid));
  return {
    suspend: [...source.list("CronJob.batch"), ...new Set(jobs)].filter(
      (each) => valueAt(each, ["spec", "suspend"]) !== true,
    ),
    retain: source.list("PersistentVolume").filter((volume) => mustBeRetained(volume, source)),
    save: stopping.filter((pod) => !isControlled(pod) && pod.metadata.deletionTimestamp === undefined),
    spared: uids(source.list("Pod").filter((pod) => !mustStop(pod))),
    first: new Map(
      stopping
        .filter((pod) => !isNeeded(pod))
        .map((pod) => [pod.metadata.uid, networkVolumesOf(pod, source)] as const)
        .filter(([, volumes]) => volumes.length > 0),
    ),
    last: uids(stopping.filter(isNeeded)),
  };
}

/** Returns the reasons why the pods cannot be stopped safely, each with its remedy. */
export function findBlockers(snapshot: ClusterSnapshot): string[] {
  const source = new Inventory(snapshot.objects);
  const { spared } = planPause(snapshot);
  const stopping = source.list("Pod").filter((pod) => mayBeRunning(pod) && !spared.has(pod.metadata.uid));
  const blockers = new Set<string>();
  for (const pod of stopping) {
    const { nodeName, volumes = [] } = podSpecOf(pod);
    const node = source.get("Node", undefined, nodeName ?? "") as Node | undefined;
    if (node !== undefined && !isNodeReady(node))
      blockers.add(
        `the source's node ${nodeName} is not Ready, so its pods cannot be stopped: repair it, or power it off and delete the Node`,
      );
    for (const { persistentVolumeClaim } of volumes) {
      const claim = source.get(
        "PersistentVolumeClaim",
        pod.metadata.namespace,
        persistentVolumeClaim?.claimName ?? "",
      );
      if (claim && (claim.metadata.deletionTimestamp || source.lineageOf(claim).includes(pod)))
        blockers.add(
          `the PVC ${claim.metadata.namespace}/${nameOf(claim)} is being deleted or is owned by its pod, so stopping the pod could erase its data: set its volume's reclaim policy to Retain, and recreate the PVC`,
        );
    }
  }
  return [...blockers];
}

/** A kubelet sets the grace period to zero once the containers have exited. Only finalizers then keep the object. */
export function mayBeRunning(pod: KubeObject): boolean {
  return !isFinishedPod(pod) && pod.metadata.deletionGracePeriodSeconds !== 0;
}

export function isOwnedBy(pod: KubeObject, kind: "Job" | "DaemonSet"): boolean {
  return ownersOf(pod).some((owner) => owner.kind === kind && /^(batch|apps)\//.test(owner.apiVersion));
}

/** A webhook that fails closed and whose Service does not exist. Its rule for PodTemplates serves as a probe. */
export function barrierOf(migrationId: string): KubeObject {
  return {
    apiVersion: "admissionregistration.k8s.io/v1",
    kind: "ValidatingWebhookConfiguration",
    metadata: { name: barrierName, labels: { [migrationLabel]: migrationId } },
    webhooks: [
      {
        name: barrierName,
        clientConfig: { service: { namespace: "kube-system", name: "trivet-migration-barrier" } },
        rules: [
          {
            apiGroups: [""],
            apiVersions: ["v1"],
            operations: ["CREATE"],
            resources: ["pods", "podtemplates"],
          },
        ],
        failurePolicy: "Fail",
        sideEffects: "None",
        admissionReviewVersions: ["v1"],
        timeoutSeconds: 1,
      },
    ],
  };
}

/** The source keeps the pod itself, so that it can be resumed even if Trivet's machine is lost. */
export function savePod(pod: KubeObject, migrationId: string): KubeObject {
  return {
    apiVersion: "v1",
    kind: "Secret",
    metadata: {
      namespace: "kube-system",
      name: `trivet-saved-pod-${pod.metadata.uid}`,
      labels: { [migrationLabel]: migrationId },
    },
    data: { pod: Buffer.from(JSON.stringify(pod)).toString("base64") },
  };
}

export function savedPodOf(secret: KubeObject): KubeObject {
  const metadata = v.object({ namespace: v.string(), name: v.string() });
  const json = Buffer.from(dataOf(secret)["pod"] ?? "", "base64");
  return parseObjectsJson(
    v.object({ kind: v.literal("Pod"), metadata }),
    json,
    `the Secret ${nameOf(secret)}`,
  );
}

/** Returns the snapshot as if nothing had been stopped. `earlierPods` show where volumes and images were in use. */
export function withoutPause(snapshot: ClusterSnapshot, earlierPods: readonly KubeObject[]): ClusterSnapshot {
  const isSavedPod = ({ kind, metadata }: KubeObject): boolean =>
    kind === "Secret" &&
    metadata.namespace === "kube-system" &&
    metadata.labels?.[migrationLabel] !== undefined;
  const isBarrier = (object: KubeObject): boolean => idOf(object) === idOf(barrierOf(""));
  const objects = [
    ...earlierPods.filter(isControlled),
    ...snapshot.objects
      .filter((each) => !isSavedPod(each) && !isBarrier(each))
      .map(withoutSuspension)
      .map(withoutRetention),
    ...snapshot.objects.filter(isSavedPod).map(savedPodOf),
  ];
  return { ...snapshot, objects: [...new Map(objects.map((each) => [idOf(each), each])).values()] };
}

function withoutSuspension(object: KubeObject): KubeObject {
  return withoutChange(object, suspendedAnnotation, () => ({ suspend: false }));
}

function withoutRetention(object: KubeObject): KubeObject {
  return withoutChange(object, retainedAnnotation, (policy) => ({ persistentVolumeReclaimPolicy: policy }));
}

function withoutChange(
  object: KubeObject,
  annotation: string,
  formerSpec: (mark: string) => object,
): KubeObject {
  const { [annotation]: mark, ...annotations } = object.metadata.annotations ?? {};
  if (mark === undefined) return object;
  const managedFields = (object.metadata.managedFields ?? []).filter(
    ({ manager }) => manager !== fieldManager,
  );
  return {
    ...object,
    metadata: { ...object.metadata, annotations, managedFields },
    spec: { ...specOf<object>(object), ...formerSpec(mark) },
  };
}

/** A generic ephemeral volume is meant to go with its pod. */
function mustBeRetained(volume: KubeObject, source: Inventory): boolean {
  const claim = claimOf(volume, source);
  const isEphemeral = claim !== undefined && ownersOf(claim).some(({ kind }) => kind === "Pod");
  return claim !== undefined && !isEphemeral && !isRetained(volume) && directoryOf(volume) === undefined;
}

function hasClaim(pod: KubeObject): boolean {
  return (podSpecOf(pod).volumes ?? []).some((each) => each.persistentVolumeClaim !== undefined);
}

/** Returns the names of the pod's PersistentVolumes that are not a path on its node. */
function networkVolumesOf(pod: KubeObject, source: Inventory): string[] {
  return (podSpecOf(pod).volumes ?? []).flatMap(({ persistentVolumeClaim }) => {
    const claim = source.get(
      "PersistentVolumeClaim",
      pod.metadata.namespace,
      persistentVolumeClaim?.claimName,
    );
    const volume =
      claim && source.get("PersistentVolume", undefined, specOf<PersistentVolumeClaimSpec>(claim).volumeName);
    if (volume === undefined) return [];
    const { hostPath, local } = specOf<PersistentVolumeSpec>(volume);
    return (hostPath ?? local) ? [] : nameOf(volume);
  });
}

/** Returns the Services of an object's admission or conversion webhooks. */
function calledServices(object: KubeObject, source: Inventory): KubeObject[] {
  const references = [
    ...webhooksOf(object).map(({ clientConfig }) => clientConfig.service),
    valueAt(object, ["spec", "conversion", "webhook", "clientConfig", "service"]) as
      | Record<"namespace" | "name", string>
      | undefined,
  ];
  return references.flatMap((each) => (each && source.get("Service", each.namespace, each.name)) ?? []);
}

function selects(service: KubeObject, { metadata }: KubeObject): boolean {
  const { selector } = specOf<ServiceSpec>(service);
  return (
    service.metadata.namespace === metadata.namespace &&
    matchesLabelSelector(selector && { matchLabels: selector }, metadata.labels ?? {})
  );
}
