/** The single registry of all kinds that Trivet serves. Groups are listed in discovery order. */
import {
  mutatingWebhookConfiguration,
  validatingWebhookConfiguration,
} from "./admissionregistration/webhook-configurations.ts";
import { apiService } from "./apiregistration/api-service.ts";
import { binding } from "./core/binding.ts";
import { certificateSigningRequest } from "./certificates/certificate-signing-request.ts";
import { clusterRole } from "./rbac/cluster-role.ts";
import { clusterTrustBundle } from "./certificates/cluster-trust-bundle.ts";
import { componentStatus } from "./core/component-status.ts";
import { configMap } from "./core/config-map.ts";
import { controllerRevision } from "./apps/controller-revision.ts";
import { cronJob } from "./batch/cron-job.ts";
import { reviews } from "./reviews.ts";
import { csiDriver } from "./storage/csi-driver.ts";
import { csiNode } from "./storage/csi-node.ts";
import { csiStorageCapacity } from "./storage/csi-storage-capacity.ts";
import { customResourceDefinition } from "./apiextensions/custom-resource-definition.ts";
import { daemonSet } from "./apps/daemon-set.ts";
import { deployment } from "./apps/deployment.ts";
import { deviceClass } from "./resource/device-class.ts";
import { endpointSlice } from "./discovery/endpoint-slice.ts";
import { endpoints } from "./core/endpoints.ts";
import { event } from "./core/event.ts";
import { eventEvents } from "./events/event-events.ts";
import { flowSchema } from "./flowcontrol/flow-schema.ts";
import { horizontalPodAutoscaler } from "./autoscaling/horizontal-pod-autoscaler.ts";
import { horizontalPodAutoscalerV1 } from "./autoscaling/horizontal-pod-autoscaler-v1.ts";
import { ingress } from "./networking/ingress.ts";
import { ingressClass } from "./networking/ingress-class.ts";
import { ipAddress } from "./networking/ip-address.ts";
import { job } from "./batch/job.ts";
import { lease } from "./coordination/lease.ts";
import { limitRange } from "./core/limit-range.ts";
import { namespace } from "./core/namespace.ts";
import { networkPolicy } from "./networking/network-policy.ts";
import { node } from "./core/node.ts";
import { persistentVolume } from "./core/persistent-volume.ts";
import { persistentVolumeClaim } from "./core/persistent-volume-claim.ts";
import { pod } from "./core/pod.ts";
import { podCertificateRequest } from "./certificates/pod-certificate-request.ts";
import { podDisruptionBudget } from "./policy/pod-disruption-budget.ts";
import { podTemplate } from "./core/pod-template.ts";
import { priorityClass } from "./scheduling/priority-class.ts";
import { priorityLevelConfiguration } from "./flowcontrol/priority-level-configuration.ts";
import { replicaSet } from "./apps/replica-set.ts";
import { replicationController } from "./core/replication-controller.ts";
import { deviceTaintRule } from "./resource/device-taint-rule.ts";
import { resourceClaim } from "./resource/resource-claim.ts";
import { resourceClaimTemplate } from "./resource/resource-claim-template.ts";
import { resourceQuota } from "./core/resource-quota.ts";
import { resourceSlice } from "./resource/resource-slice.ts";
import { role } from "./rbac/role.ts";
import { clusterRoleBinding, roleBinding } from "./rbac/role-binding.ts";
import { runtimeClass } from "./node/runtime-class.ts";
import { secret } from "./core/secret.ts";
import { service } from "./core/service.ts";
import { serviceAccount } from "./core/service-account.ts";
import { serviceCidr } from "./networking/service-cidr.ts";
import { statefulSet } from "./apps/stateful-set.ts";
import { storageClass } from "./storage/storage-class.ts";
import { storageVersionMigration } from "./storagemigration/storage-version-migration.ts";
import { skipExpressionCheck } from "./resource/device-fields.ts";
import { mutatingAdmissionPolicy } from "./admissionregistration/mutating-admission-policy.ts";
import { mutatingAdmissionPolicyBinding } from "./admissionregistration/mutating-admission-policy-binding.ts";
import { validatingAdmissionPolicy } from "./admissionregistration/validating-admission-policy.ts";
import { validatingAdmissionPolicyBinding } from "./admissionregistration/validating-admission-policy-binding.ts";
import { volumeAttachment } from "./storage/volume-attachment.ts";
import { volumeAttributesClass } from "./storage/volume-attributes-class.ts";
import type { AnyKind } from "./kind.ts";

export const allKinds: readonly AnyKind[] = [
  binding,
  componentStatus,
  configMap,
  endpoints,
  event,
  limitRange,
  namespace,
  node,
  persistentVolumeClaim,
  persistentVolume,
  pod,
  podTemplate,
  replicationController,
  resourceQuota,
  secret,
  serviceAccount,
  service,
  apiService,
  controllerRevision,
  daemonSet,
  deployment,
  replicaSet,
  statefulSet,
  eventEvents,
  ...reviews,
  horizontalPodAutoscaler,
  horizontalPodAutoscalerV1,
  cronJob,
  job,
  certificateSigningRequest,
  clusterTrustBundle,
  podCertificateRequest,
  ingressClass,
  ingress,
  ipAddress,
  networkPolicy,
  serviceCidr,
  podDisruptionBudget,
  clusterRoleBinding,
  clusterRole,
  roleBinding,
  role,
  csiDriver,
  csiNode,
  csiStorageCapacity,
  storageClass,
  volumeAttachment,
  volumeAttributesClass,
  mutatingWebhookConfiguration,
  mutatingAdmissionPolicy,
  mutatingAdmissionPolicyBinding,
  validatingAdmissionPolicy,
  validatingAdmissionPolicyBinding,
  validatingWebhookConfiguration,
  customResourceDefinition,
  priorityClass,
  lease,
  runtimeClass,
  endpointSlice,
  deviceClass(skipExpressionCheck),
  deviceTaintRule,
  resourceClaim(skipExpressionCheck),
  resourceClaimTemplate(skipExpressionCheck),
  resourceSlice,
  flowSchema,
  priorityLevelConfiguration,
  storageVersionMigration,
];

const byResource = new Map(allKinds.map((kind) => [`${kind.group}/${kind.version}/${kind.plural}`, kind]));
const byName = new Map(allKinds.map((kind) => [`${kind.group}/${kind.version}/${kind.kind}`, kind]));

/** Finds a kind by its resource name, for example ("apps", "v1", "deployments"). */
export function findKind(group: string, version: string, plural: string): AnyKind | undefined {
  return byResource.get(`${group}/${version}/${plural}`);
}

/** Finds a kind by its name, for example ("apps", "v1", "Deployment"). */
export function findKindByName(group: string, version: string, kind: string): AnyKind | undefined {
  return byName.get(`${group}/${version}/${kind}`);
}
