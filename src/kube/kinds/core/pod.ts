/** Defines Pod (v1). */
import { nameRule, dnsSubdomainErrors } from "../names.ts";
import { defineKind } from "../kind.ts";
import { type PodObject, podColumns, podRowConditions } from "./pod-columns.ts";
import { newQosClass, qosClassOf, type QosClass } from "./pod-requests.ts";
import { dropInitContainerAnnotations, syncAppArmor } from "./pod-annotations.ts";
import { defaultHostPorts, defaultPodSpec, dropDisabledPodFields } from "./pod-spec.ts";
import {
  prepareEphemeralContainers,
  validateEphemeralContainersUpdate,
  validatePodUpdate,
} from "./pod-update.ts";
import { resizeSubresource } from "./pod-resize.ts";
import { defaultLimitedPodResources, defaultPodResources, keepOmittedResources } from "./pod-resources.ts";
import { mirrorKey } from "./pod-annotation-keys.ts";
import { preparePodStatus, validatePodStatusUpdate } from "./pod-status.ts";
import { validateNewPod } from "./pod-validation.ts";
import { hostnameWarnings, podSpecWarnings } from "./pod-warnings.ts";
import { defaultRequests } from "./resource-list.ts";
import { applyLabelKeys } from "./label-keys.ts";
import {
  bumpGenerationIfChanged,
  createOnly,
  keepField,
  objectVerbs,
  proxyVerbs,
  initGeneration,
} from "../strategy.ts";

export const pod = defineKind<PodObject>({
  group: "",
  version: "v1",
  kind: "Pod",
  plural: "pods",
  shortNames: ["po"],
  categories: ["all"],
  namespaced: true,
  schemaName: "io.k8s.api.core.v1.Pod",
  validateName: nameRule(dnsSubdomainErrors),
  deletion: {
    gracePeriodSeconds({ spec, status }, requestedSeconds) {
      // An unscheduled or terminated pod is deleted immediately.
      if (!spec.nodeName || status?.phase === "Failed" || status?.phase === "Succeeded") return 0;
      return requestedSeconds ?? spec.terminationGracePeriodSeconds ?? 0;
    },
  },
  applyDefaults(object) {
    const { spec, status } = object;
    // Keep podIP and podIPs consistent.
    const podIP = status?.podIP || status?.podIPs?.[0]?.ip;
    if (status !== undefined && podIP) {
      if (status.podIPs?.[0]?.ip !== podIP) status.podIPs = [{ ip: podIP }];
      status.podIP = podIP;
    }
    dropInitContainerAnnotations(object.metadata);
    defaultPodSpec(spec);
    spec.enableServiceLinks ??= true;
    if (spec.hostNetwork === true) defaultHostPorts(spec);
    for (const container of [...(spec.containers ?? []), ...(spec.initContainers ?? [])])
      defaultRequests(container.resources);
  },
  dropDisabledFields({ spec }) {
    dropDisabledPodFields(spec);
    if ((spec.terminationGracePeriodSeconds ?? 0) < 0) spec.terminationGracePeriodSeconds = 1;
  },
  prepareCreate(object, context) {
    initGeneration(object);
    syncAppArmor(object, (text) => context.warn(text));
    applyLabelKeys(object.spec, object.metadata.labels);
    object.status = { phase: "Pending", qosClass: prepareResources(object) };
    if ((object.spec.schedulingGates ?? []).length > 0)
      object.status.conditions = [
        {
          type: "PodScheduled",
          status: "False",
          lastTransitionTime: context.now,
          reason: "SchedulingGated",
          message: "Scheduling is blocked due to non-empty scheduling gates",
        },
      ];
  },
  prepareUpdate(object, old) {
    keepField(object, old, "status");
    keepOmittedResources(object.spec, old.spec);
    bumpGenerationIfChanged(object, old);
  },
  validate: validateNewPod,
  validateUpdate: validatePodUpdate,
  warnings(object, old) {
    if (old !== undefined) return [];
    return [
      ...hostnameWarnings(object.metadata.name ?? "", "this is used in the Pod's hostname"),
      ...podSpecWarnings(object.spec, object.metadata.annotations, ""),
    ];
  },
  subresources: {
    attach: {
      responseKind: { group: "", version: "v1", kind: "PodAttachOptions" },
      verbs: ["create", "get"],
    },
    binding: { responseKind: { group: "", version: "v1", kind: "Binding" }, verbs: createOnly },
    ephemeralcontainers: {
      verbs: objectVerbs,
      hasTable: false,
      prepareUpdate: prepareEphemeralContainers,
      validateUpdate: validateEphemeralContainersUpdate,
    },
    eviction: { responseKind: { group: "policy", version: "v1", kind: "Eviction" }, verbs: createOnly },
    exec: { responseKind: { group: "", version: "v1", kind: "PodExecOptions" }, verbs: ["create", "get"] },
    log: { verbs: ["get"] },
    portforward: {
      responseKind: { group: "", version: "v1", kind: "PodPortForwardOptions" },
      verbs: ["create", "get"],
    },
    proxy: { responseKind: { group: "", version: "v1", kind: "PodProxyOptions" }, verbs: proxyVerbs },
    resize: resizeSubresource,
    status: {
      verbs: objectVerbs,
      resetFields: ["spec", "metadata.deletionTimestamp", "metadata.ownerReferences"],
      prepareUpdate: preparePodStatus,
      validateUpdate: validatePodStatusUpdate,
    },
  },
  fieldSelectors: {
    "spec.nodeName": ({ spec }) => spec.nodeName ?? "",
    // Very old clients use this name for spec.nodeName.
    "spec.host": ({ spec }) => spec.nodeName ?? "",
    "spec.restartPolicy": ({ spec }) => spec.restartPolicy ?? "",
    "spec.schedulerName": ({ spec }) => spec.schedulerName ?? "",
    "spec.serviceAccountName": ({ spec }) => spec.serviceAccountName ?? "",
    "spec.hostNetwork": ({ spec }) => String(spec.hostNetwork ?? false),
    "status.phase": ({ status }) => status?.phase ?? "",
    "status.podIP": ({ status }) => status?.podIPs?.[0]?.ip ?? status?.podIP ?? "",
    // Upstream accepts this field, but never populates it.
    "status.podIPs": () => "",
    "status.nominatedNodeName": ({ status }) => status?.nominatedNodeName ?? "",
  },
  columns: podColumns,
  rowConditions: podRowConditions,
  resetFields: ["status"],
});

/** Defaults a new pod's resources, and returns its class. A mirror pod gets the same results as its static pod. */
function prepareResources({ metadata, spec }: PodObject): QosClass {
  if (metadata.annotations?.[mirrorKey] !== undefined) {
    defaultLimitedPodResources(spec);
    return qosClassOf({ spec });
  }
  defaultPodResources(spec);
  return newQosClass(spec);
}
