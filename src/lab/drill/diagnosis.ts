/**
 * Explains why a Service has not recovered during a drill, which powers off one simulated node (the victim), and
 * suggests a fix.
 */
import type { Pod, Service } from "#kube/kinds/resources.ts";
import { conditionOf, isReady } from "./cluster.ts";
import type { Snapshot } from "./cluster.ts";
import { findTrafficRestriction, podsOf } from "./targets.ts";

export interface Diagnosis {
  cause: string;
  remedy: string;
}

const waitLonger = "Increase --timeout to wait longer.";

/** `cluster` must be read while the victim node is still off. */
export function diagnose(cluster: Snapshot, service: Service, victim: string): Diagnosis {
  const pods = podsOf(cluster, service);
  const elsewhere = pods.filter(({ spec }) => spec?.nodeName !== victim);
  if (elsewhere.some(isReady)) return diagnoseUnreachableService(cluster, service, victim);
  if (elsewhere[0] !== undefined) return diagnoseReplacementPod(elsewhere[0]);
  if (pods[0] !== undefined) return diagnoseStrandedPod(cluster, pods[0], victim);
  if (service.spec?.selector === undefined)
    return {
      cause: "the Service has no selector, so its endpoints are not updated",
      remedy: "Add endpoints on several nodes.",
    };
  return {
    cause: "the Service's pods are gone and were not replaced",
    remedy: `See \`kubectl events -n ${service.metadata.namespace}\`.`,
  };
}

function diagnoseUnreachableService(cluster: Snapshot, service: Service, victim: string): Diagnosis {
  const restriction = findTrafficRestriction(cluster, service);
  if (restriction !== undefined)
    return {
      cause: `the Service has ready pods, but ${restriction}`,
      remedy: "Allow traffic from other nodes, so that the drill can measure the Service.",
    };
  if (service.spec?.publishNotReadyAddresses === true)
    return {
      cause: `publishNotReadyAddresses keeps the pods of ${victim} among the Service's endpoints`,
      remedy: "Point clients at a Service without that setting.",
    };
  return {
    cause: "the Service has ready pods, but connections still failed",
    remedy: `Check the pods' readiness probe. ${waitLonger}`,
  };
}

function diagnoseReplacementPod(pod: Pod): Diagnosis {
  const { name, namespace } = pod.metadata;
  const scheduled = conditionOf(pod, "PodScheduled");
  if (scheduled?.status === "False")
    return {
      cause: `pod ${name} cannot be scheduled on another node (${scheduled.message ?? scheduled.reason})`,
      remedy: "Add a second node with the resources, labels and volumes that the pod needs.",
    };
  const waiting = pod.status?.containerStatuses?.find(({ state }) => state?.waiting)?.state?.waiting?.reason;
  return {
    cause: `pod ${name} is not ready${waiting === undefined ? "" : ` (${waiting})`}`,
    remedy: `See \`kubectl describe pod -n ${namespace} ${name}\`.`,
  };
}

function diagnoseStrandedPod({ nodes }: Snapshot, pod: Pod, victim: string): Diagnosis {
  const { name, ownerReferences, deletionTimestamp } = pod.metadata;
  const owner = ownerReferences?.find(({ controller }) => controller === true)?.kind;
  if (owner === undefined)
    return {
      cause: `pod ${name} has no controller that would replace it`,
      remedy: "Run the pod in a Deployment.",
    };
  if (owner === "DaemonSet")
    return {
      cause: `the DaemonSet has a pod on ${victim} only`,
      remedy: "Run the DaemonSet on several nodes.",
    };
  if (owner !== "StatefulSet" && deletionTimestamp === undefined) return diagnoseToleration(pod);

  const cause = `the ${owner} replaces pod ${name} only once ${victim} is known to be off`;
  const fencing = conditionOf(
    nodes.find(({ metadata }) => metadata.name === victim),
    "FencingReady",
  );
  if (fencing === undefined) return { cause, remedy: "Run `trivet enable fencing` on a node." };
  if (fencing.status === "False")
    return { cause, remedy: `${victim} cannot be fenced: ${fencing.message ?? fencing.reason}` };
  return {
    cause,
    remedy: `${waitLonger} \`trivet status\` shows whether a volume ties the pod to ${victim}.`,
  };
}

function diagnoseToleration({ metadata: { name }, spec }: Pod): Diagnosis {
  const toleration = spec?.tolerations?.find(
    ({ key = "", effect = "" }) =>
      ["", "node.kubernetes.io/unreachable"].includes(key) && ["", "NoExecute"].includes(effect),
  );
  if (toleration === undefined) return { cause: `pod ${name} has not been evicted yet`, remedy: waitLonger };
  const cause = `pod ${name} tolerates an unreachable node`;
  if (toleration.tolerationSeconds === undefined)
    return { cause: `${cause} without a limit`, remedy: "Set tolerationSeconds in its toleration." };
  return {
    cause: `${cause} for ${toleration.tolerationSeconds} s`,
    remedy:
      "Raise --timeout, or shorten the toleration: `trivet settings set pod-failover=TIME` sets it for new pods.",
  };
}
