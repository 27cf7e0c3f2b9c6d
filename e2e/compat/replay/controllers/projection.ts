/** Reduces an object to the fields that snapshots compare: mostly those that controllers and the scheduler write. */
import type { JsonObject } from "#lib/base/json.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { CronJob } from "#kube/kinds/types/batch-v1.d.ts";
import type {
  Endpoints,
  Event,
  Node,
  PersistentVolume,
  Pod,
  PodTemplateSpec,
  ServiceAccount,
  Toleration,
} from "#kube/kinds/types/core-v1.d.ts";
import type { EndpointSlice } from "#kube/kinds/types/discovery-v1.d.ts";
import { getPath, sortedBy } from "../json.ts";
import { scenarioTaint } from "./fake-node.ts";
import { withoutNewerBehavior } from "./known-differences.ts";
import { withoutForeignNodes } from "./normalizer.ts";

export type Status = JsonObject & {
  conditions?: { type: string; status: string; reason?: string | undefined; message?: string | undefined }[];
};

const ignoredAnnotations =
  /^fake\/|^kubectl\.kubernetes\.io\/last-applied|^endpoints\.kubernetes\.io\/last-change-trigger-time$|^node\.alpha\.kubernetes\.io\/ttl$/;
const kubeletConditions = new Set(["PodReadyToStartContainers", "Initialized", "ContainersReady"]);
const defaultTolerations = ["not-ready", "unreachable"].map(
  (key) => `node.kubernetes.io/${key} Exists NoExecute 300`,
);

/** The whole spec is compared for kinds that are listed neither here nor in `projectBody`. */
const specFields: Readonly<Record<string, string[]>> = {
  CertificateSigningRequest: ["signerName", "usages"],
  CronJob: ["suspend", "concurrencyPolicy", "schedule"],
  DaemonSet: ["template", "updateStrategy"],
  Deployment: ["template", "replicas", "paused", "strategy"],
  Job: [
    "parallelism",
    "completions",
    "completionMode",
    "suspend",
    "backoffLimit",
    "backoffLimitPerIndex",
    "maxFailedIndexes",
    "selector",
    "podReplacementPolicy",
    "managedBy",
    "manualSelector",
  ],
  Node: ["unschedulable"],
  PersistentVolume: ["persistentVolumeReclaimPolicy", "storageClassName"],
  PersistentVolumeClaim: ["volumeName", "storageClassName", "accessModes"],
  Pod: [
    "nodeName",
    "hostname",
    "subdomain",
    "priority",
    "priorityClassName",
    "schedulingGates",
    "restartPolicy",
  ],
  ReplicaSet: ["template", "replicas", "selector"],
  ReplicationController: ["template", "replicas", "selector"],
  Service: ["type", "selector", "publishNotReadyAddresses"],
  StatefulSet: ["template", "replicas", "ordinals", "updateStrategy", "persistentVolumeClaimRetentionPolicy"],
};

/** Absent fields are undefined in the result. `ownNodes` is the number of nodes that the scenario has. */
export function project(original: KubeObject, ownNodes: number): object {
  const object = withoutNewerBehavior(original);
  if (object.kind === "Event") {
    const { type, reason, involvedObject, message = "" } = object as Event;
    return { type, reason, kind: involvedObject.kind, message: withoutForeignNodes(message, ownNodes) };
  }
  return {
    metadata: projectMetadata(object),
    ...projectBody(object, projectSpec(object), projectStatus(object, ownNodes)),
  };
}

export function pick(object: object | undefined, ...keys: string[]): JsonObject | undefined {
  return object && Object.fromEntries(Object.entries(object).filter(([key]) => keys.includes(key)));
}

function projectMetadata({ kind, metadata }: KubeObject): object {
  const without = (pattern: RegExp, map = {}): object | undefined => {
    const entries = unlessEmpty(Object.entries(map).filter(([key]) => !pattern.test(key)));
    return entries && Object.fromEntries(entries);
  };
  const owners = kind === "Lease" ? undefined : metadata.ownerReferences;
  return {
    name: metadata.name,
    generateName: metadata.generateName,
    labels: without(/^fake\/scenario$/, metadata.labels),
    annotations: kind === "Node" ? undefined : without(ignoredAnnotations, metadata.annotations),
    ownerReferences: owners && sortedBy(owners, ({ name }) => name),
    finalizers: metadata.finalizers?.toSorted(),
    deleting: metadata.deletionTimestamp && true,
  };
}

function projectSpec(object: KubeObject): JsonObject | undefined {
  const spec = object["spec"] as JsonObject | undefined;
  const fields = specFields[object.kind!];
  if (fields === undefined) return spec;
  const picked = pick(spec, ...fields);
  const template = picked?.["template"] as PodTemplateSpec | undefined;
  const images = template?.spec?.containers.map(({ image }) => image);
  return { ...picked, template: template && { labels: template.metadata?.labels, images } };
}

function projectStatus(object: KubeObject, ownNodes: number): Status | undefined {
  if (!object["status"]) return undefined;
  const result = { ...(object["status"] as Status) };
  if (result["observedGeneration"] !== undefined)
    result["observedGeneration"] =
      result["observedGeneration"] === object.metadata.generation ? "current" : "stale";
  if (result.conditions) {
    result.conditions = sortedBy(result.conditions, ({ type }) => type).map(
      ({ type, status, reason, message }) => ({
        type,
        status,
        reason: reason || undefined,
        message: message ? withoutForeignNodes(message, ownNodes) : undefined,
      }),
    );
  }
  return result;
}

function projectBody(object: KubeObject, spec: JsonObject | undefined, status: Status | undefined): object {
  switch (object.kind) {
    case "Pod":
      return { spec: { ...spec, ...podSpec(object as Pod) }, status: podStatus(object as Pod, status) };
    case "Node": {
      const taints = ((object as Node).spec?.taints ?? [])
        .filter(({ key }) => key !== scenarioTaint)
        .map(({ key, value, effect }) => ({ key, value, effect }));
      return { spec: { ...spec, taints: sortedBy(taints) }, status: pick(status, "conditions") };
    }
    case "CronJob": {
      const active = (object as CronJob).status?.active?.map((job) => pick(job, "kind", "name"));
      return { spec, status: status && { ...status, active } };
    }
    case "EndpointSlice": {
      const { addressType, ports, endpoints } = object as EndpointSlice;
      return { addressType, ports: ports ?? [], endpoints: endpoints?.map(shortenTarget) ?? [] };
    }
    case "Endpoints":
      return {
        subsets: ((object as Endpoints).subsets ?? []).map((subset) => ({
          ...subset,
          addresses: subset.addresses?.map(shortenTarget),
          notReadyAddresses: subset.notReadyAddresses?.map(shortenTarget),
        })),
      };
    case "PersistentVolume": {
      const claimRef = pick((object as PersistentVolume).spec?.claimRef, "kind", "namespace", "name", "uid");
      return { spec: { ...spec, claimRef }, status };
    }
    case "CertificateSigningRequest":
      return {
        spec,
        status: {
          conditions: status?.conditions ?? [],
          certificate: getPath(status, "certificate") ? "issued" : "none",
        },
      };
    case "ConfigMap":
    case "Secret":
      return { type: object["type"], keys: Object.keys(object["data"] ?? {}).sort() };
    case "ServiceAccount":
      return { secrets: (object as ServiceAccount).secrets?.map(({ name }) => name) };
    case "ClusterRole":
      return { rules: object["rules"] };
    default:
      return { spec, status, ...pick(object, "revision", "value", "preemptionPolicy", "provisioner") };
  }
}

function podSpec({ metadata, spec }: Pod): object {
  const { containers, volumes = [], tolerations = [], affinity } = spec!;
  const tolerated = tolerations
    .filter(({ key }) => key !== scenarioTaint)
    .map(describeToleration)
    .sort();
  const claims = volumes.flatMap(({ name, persistentVolumeClaim: claim }) =>
    claim ? [{ name, claimName: claim.claimName }] : [],
  );
  const variables = containers
    .flatMap(({ env = [] }) => env)
    .map(({ name, value, valueFrom }) => ({
      name,
      value: value || undefined,
      field: valueFrom?.fieldRef?.fieldPath,
    }));
  return {
    images: containers.map(({ image }) => image),
    tolerations: tolerated.join() === defaultTolerations.join() ? undefined : tolerated,
    claims: unlessEmpty(claims),
    env: unlessEmpty(variables),
    affinity: metadata.ownerReferences?.some(({ kind }) => kind === "DaemonSet") ? affinity : undefined,
  };
}

function podStatus(pod: Pod, status: Status | undefined): object {
  const containers = pod.status?.containerStatuses?.flatMap(({ name, restartCount, state }) => {
    if (restartCount > 0) return [`${name} restarts ${restartCount}`];
    return state?.terminated ? [`${name} exit ${state.terminated.exitCode}`] : [];
  });
  return {
    ...pick(
      status,
      "phase",
      "reason",
      "message",
      "nominatedNodeName",
      "resourceClaimStatuses",
      "extendedResourceClaimStatus",
    ),
    conditions: unlessEmpty(status?.conditions?.filter(({ type }) => !kubeletConditions.has(type))),
    containers: unlessEmpty(containers),
  };
}

function describeToleration({ key, operator, value = "", effect, tolerationSeconds }: Toleration): string {
  return [key || "*", operator === "Equal" ? `=${value}` : operator, effect, tolerationSeconds?.toString()]
    .filter(Boolean)
    .join(" ");
}

function shortenTarget(endpoint: { targetRef?: object }): object {
  return { ...endpoint, targetRef: pick(endpoint.targetRef, "kind", "name", "uid") };
}

function unlessEmpty<T>(list: T[] | undefined): T[] | undefined {
  return list?.length ? list : undefined;
}
