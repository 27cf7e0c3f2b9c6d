/** Decides which workloads a new image restarts, and when they run it. Pure. */
import { allContainers } from "#kube/kinds/core/pod-requests.ts";
import type { DaemonSet, Deployment, Pod, StatefulSet } from "#kube/kinds/resources.ts";
import { fullImageName, pullPolicy } from "#node/kubelet/plan/image-policy.ts";

export type Workload =
  | { kind: "deployment"; object: Deployment }
  | { kind: "statefulset"; object: StatefulSet }
  | { kind: "daemonset"; object: DaemonSet };

export interface NewImage {
  /** Fully qualified. */
  names: readonly string[];
  /** The values of `imageID` that a container of this image can report. */
  ids: readonly string[];
}

export type Progress = { kind: "done" } | { kind: "waiting" | "failed"; reason: string };

/** The annotation of `kubectl rollout restart`. */
export const restartAnnotation = "kubectl.kubernetes.io/restartedAt";

export function titleOf({ kind, object: { metadata } }: Workload): string {
  return `${kind} ${metadata.namespace}/${metadata.name}`;
}

/** Returns the pull policy of each container that uses one of the names. */
export function pullPoliciesOf({ object }: Workload, names: readonly string[]): string[] {
  return containersUsing(object.spec?.template?.spec ?? {}, names).map(({ image = "", imagePullPolicy }) =>
    pullPolicy(image, imagePullPolicy),
  );
}

/** Returns why a changed template would not replace all pods of the workload. */
export function blockerOf({ kind, object }: Workload): string | undefined {
  if (kind === "deployment") return object.spec?.paused ? "it is paused" : undefined;
  if (object.spec?.updateStrategy?.type === "OnDelete") return "its update strategy is OnDelete";
  const isPartitioned = kind === "statefulset" && object.spec?.updateStrategy?.rollingUpdate?.partition;
  return isPartitioned ? "its rolling update has a partition" : undefined;
}

/**
 * `restartedAt` is the annotation's value in the new pods. `pods` must have been read after `workloads`. The result is
 * "done" only if every rollout is complete, and no pod that is meant to keep running has another image under the names.
 */
export function progressOf(
  workloads: readonly Workload[],
  pods: readonly Pod[],
  image: NewImage,
  restartedAt: string,
): Progress {
  const containers = pods
    .filter(
      ({ metadata, status }) => !metadata.deletionTimestamp && !/Succeeded|Failed/.test(status?.phase ?? ""),
    )
    .flatMap((pod) => containersOf(pod, image));
  const restarted = containers.filter(
    ({ pod }) => pod.metadata.annotations?.[restartAnnotation] === restartedAt,
  );
  for (const { title, pod, isOtherImage, policy, waiting } of restarted) {
    if (isOtherImage) {
      const cause =
        policy === "Always"
          ? "pulled the registry's image instead: set imagePullPolicy to IfNotPresent, and repeat this command"
          : `runs another image with this name on ${pod.spec.nodeName}: see "trivet images status"`;
      return { kind: "failed", reason: `${title} ${cause}` };
    }
    if (waiting === "CrashLoopBackOff")
      return {
        kind: "failed",
        reason: `${title} keeps exiting: see "kubectl logs -n ${pod.metadata.namespace} ${pod.metadata.name}"`,
      };
  }
  const pending = workloads.find((workload) => !isRolledOut(workload));
  if (pending) {
    const blocked = restarted.find(({ waiting }) => waiting !== undefined);
    const detail = blocked ? ` (${blocked.title}: ${blocked.waiting})` : "";
    return { kind: "waiting", reason: `${titleOf(pending)} has not finished its rollout${detail}` };
  }
  // A Job's pod ends by itself, and the next one gets the new image.
  const stale = containers.filter(
    ({ pod, isOtherImage }) =>
      isOtherImage && !pod.metadata.ownerReferences?.some(({ kind }) => kind === "Job"),
  );
  if (stale.length === 0) return { kind: "done" };
  const titles = [...new Set(stale.map(({ title }) => title))].join(", ");
  return {
    kind: "failed",
    reason: `the previous image still runs in ${titles}: delete or recreate each pod`,
  };
}

function containersOf(pod: Pod, { names, ids }: NewImage) {
  const statuses = [...(pod.status?.initContainerStatuses ?? []), ...(pod.status?.containerStatuses ?? [])];
  return containersUsing(pod.spec, names).map(({ name, image = "", imagePullPolicy }) => {
    const { imageID, state } = statuses.find((each) => each.name === name) ?? {};
    return {
      pod,
      title: `pod ${pod.metadata.namespace}/${pod.metadata.name}`,
      policy: pullPolicy(image, imagePullPolicy),
      isOtherImage: Boolean(imageID) && !ids.includes(imageID ?? ""),
      waiting: state?.waiting?.reason,
    };
  });
}

function containersUsing(spec: Parameters<typeof allContainers>[0], names: readonly string[]) {
  return allContainers(spec).filter(({ image = "" }) => names.includes(fullImageName(image)));
}

function isRolledOut({ kind, object }: Workload): boolean {
  if (Number(object.status?.observedGeneration ?? 0) < Number(object.metadata.generation)) return false;
  const [desired, ...counts] =
    kind === "daemonset"
      ? [
          object.status?.desiredNumberScheduled,
          object.status?.updatedNumberScheduled,
          object.status?.numberAvailable,
        ]
      : [
          object.spec?.replicas,
          object.status?.replicas,
          object.status?.updatedReplicas,
          object.status?.availableReplicas,
        ];
  return counts.every((count = 0) => count === (desired ?? 0));
}
