/** Lists how the OpenAPI of Kubernetes 1.37 differs from the recorded documents, which are those of 1.36. */
import type { Schema } from "#kube/kinds/schema.ts";

/** Fields that 1.37 adds, removes or redefines. */
const changedFields: Readonly<Record<string, readonly string[]>> = {
  "apps.v1.StatefulSetUpdateStrategy": ["type"],
  "authentication.v1.TokenRequestSpec": ["attestations"],
  "autoscaling.v2.HorizontalPodAutoscalerCondition": ["observedGeneration"],
  "batch.v1.JobSpec": ["scheduling"],
  "core.v1.ClusterTrustBundleProjection": ["user"],
  "core.v1.ConfigMapVolumeSource": ["defaultUser"],
  "core.v1.DownwardAPIVolumeFile": ["user"],
  "core.v1.DownwardAPIVolumeSource": ["defaultUser"],
  "core.v1.EmptyDirVolumeSource": ["mode"],
  "core.v1.GRPCAction": ["mode"],
  "core.v1.HTTPGetAction": ["protocol"],
  "core.v1.KeyToPath": ["user"],
  "core.v1.NodeAllocatableResourceClaimStatus": ["mapping", "overhead", "resources"],
  "core.v1.NodeSpec": ["podPreemptionPolicy"],
  "core.v1.NodeSystemInfo": ["runningInUserNamespace"],
  "core.v1.PersistentVolumeClaimStatus": ["healthStatus"],
  "core.v1.PodCertificateProjection": ["user"],
  "core.v1.PodSpec": ["evictionResponders"],
  "core.v1.PodStatus": ["nodeAllocatableResourceClaimStatuses", "volumeHealth"],
  "core.v1.ProjectedVolumeSource": ["defaultUser"],
  "core.v1.SecretVolumeSource": ["defaultUser"],
  "core.v1.ServiceAccountTokenProjection": ["user"],
  "core.v1.VolumeMount": ["bindMountOptions"],
  "resource.v1.Device": ["nodeAllocatableResourceMappings", "nodeAllocatableResources"],
  "resource.v1.DeviceCounterConsumption": ["compatibilityGroups"],
  "resource.v1.DeviceRequestAllocationResult": ["skipNodeOperations"],
  "resource.v1.DeviceSubRequest": ["derivedAttributes"],
  "resource.v1.ExactDeviceRequest": ["derivedAttributes"],
  "resource.v1.ResourceSliceSpec": ["partitionTypeAttribute", "skipNodeOperations"],
  "storage.v1.CSINode": ["status"],
};

/** Fields that are required in only one of the two versions. */
const changedRequirements: Readonly<Record<string, readonly string[]>> = {
  "apps.v1.ControllerRevision": ["data", "revision"],
  "apps.v1.DaemonSet": ["spec"],
  "apps.v1.DaemonSetCondition": ["type", "status"],
  "apps.v1.Deployment": ["spec"],
  "apps.v1.DeploymentCondition": ["type", "status"],
  "apps.v1.ReplicaSet": ["spec"],
  "apps.v1.ReplicaSetCondition": ["type", "status"],
  "apps.v1.StatefulSet": ["spec"],
  "apps.v1.StatefulSetCondition": ["type", "status"],
  "core.v1.NodeAllocatableResourceClaimStatus": ["resources"],
  "flowcontrol.v1.FlowSchema": ["spec"],
  "flowcontrol.v1.FlowSchemaCondition": ["type"],
  "flowcontrol.v1.LimitedPriorityLevelConfiguration": ["limitResponse"],
  "flowcontrol.v1.PriorityLevelConfiguration": ["spec"],
  "flowcontrol.v1.PriorityLevelConfigurationCondition": ["type"],
  "resource.v1.DeviceClass": ["spec"],
  "resource.v1.ResourceClaim": ["spec"],
  "resource.v1.ResourceClaimTemplate": ["spec"],
  "resource.v1.ResourceClaimTemplateSpec": ["spec"],
};

const removedDefinition = "io.k8s.api.resource.v1.NodeAllocatableResourceMapping";

/** Matches the paths of the kinds that are new in 1.37. */
export const newPaths =
  /\/(clustertrustbundles|podcertificaterequests|devicetaintrules)\b|^\/apis\/storagemigration\.k8s\.io\//;

/** Returns the part of a definition that must be equal in both versions. */
export function unchangedPart(name: string, schema: Schema | undefined): Schema | undefined {
  if (schema === undefined || name === removedDefinition) return undefined;
  const key = name.replace("io.k8s.api.", "");
  const fields = Object.entries(schema.properties ?? {});
  return {
    ...schema,
    properties: Object.fromEntries(fields.filter(([field]) => !changedFields[key]?.includes(field))),
    required: (schema.required ?? []).filter((field) => !changedRequirements[key]?.includes(field)),
  };
}
