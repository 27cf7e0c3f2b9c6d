/**
 * Lists fields that exist in the schemas but are dropped on write, because their feature gate is off by default in this
 * Kubernetes version. Trivet's feature gates are not configurable. To enable one, delete its row; the compiler then
 * reports every call site.
 */
const gatedFields = {
  APIServerWebhookAuthenticationToken: ["attestations"],
  AtomicWriteVolumeUserFields: ["defaultUser", "user"],
  ContainerStopSignals: ["stopSignal"],
  CoordinatedLeaderElection: ["strategy", "preferredHolder"],
  /** The field is dropped only if it specifies a namespace. */
  CrossNamespaceVolumeDataSource: ["dataSourceRef"],
  CSIVolumeHealth: ["healthStatus", "volumeHealth", "storageHealth"],
  DRADerivedAttributes: ["derivedAttributes"],
  DRADeviceCompatibilityGroups: ["compatibilityGroups"],
  DRAListTypeAttributes: ["ints", "bools", "strings", "versions"],
  DRANodeAllocatableResources: ["nodeAllocatableResourceClaimStatuses", "nodeAllocatableResources"],
  DRAOptionalNodeOperations: ["skipNodeOperations"],
  DRAPartitionableDevicesType: ["partitionTypeAttribute"],
  EmptyDirVolumeMode: ["mode"],
  EvictionRequestAPI: ["evictionResponders"],
  GenericWorkload: ["schedulingGroup"],
  GRPCContainerProbeTLS: ["mode"],
  H2CContainerProbe: ["protocol"],
  ImageVolumeWithDigest: ["volumeStatus"],
  InPlacePodVerticalScalingSchedulerPreemption: ["podPreemptionPolicy"],
  VolumeBindMountOptions: ["bindMountOptions"],
  WorkloadWithJob: ["scheduling"],
} as const;

/** Deletes the gate's fields from `owner`, the struct that directly contains them. */
export function dropGated(gate: keyof typeof gatedFields, owner: object | undefined): void {
  if (owner !== undefined) for (const field of gatedFields[gate]) Reflect.deleteProperty(owner, field);
}
