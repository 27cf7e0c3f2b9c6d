/**
 * Describes the internal Go structs that upstream's validation errors quote. Their field names and order differ from
 * the API's JSON. The table uses this notation:
 *
 * - "*T" is a pointer, "[]T" is a list, and "{}T" is a map from strings to T.
 * - By default, a field's JSON name is its Go name with a lowercase first letter.
 * - "Name:path" gives a different JSON path. The path "." means that the fields are inline in the parent.
 * - A field without a name is an embedded struct.
 * - A field marked "?" is omitted if it is empty.
 */

export type GoType =
  /** `from` converts a JSON value to the object that the field paths refer to. */
  | { kind: "struct"; fields: readonly GoField[]; from: (value: unknown) => unknown }
  | { kind: "list" | "map" | "pointer"; element: GoType }
  | { kind: "scalar"; zero: unknown };

export interface GoField {
  name: string;
  /** The path in the JSON object. It is empty if the field's own fields are inline in the parent. */
  path: readonly string[];
  type: GoType;
  isEmbedded: boolean;
  omitsEmpty: boolean;
}

const table = `
PodSpec: Volumes []Volume, InitContainers []Container, Containers []Container, EphemeralContainers []EphemeralContainer,
 RestartPolicy string, TerminationGracePeriodSeconds *int, ActiveDeadlineSeconds *int, DNSPolicy:dnsPolicy string,
 NodeSelector {}string, ServiceAccountName string, AutomountServiceAccountToken *bool, NodeName string,
 SecurityContext:. *PodSecurityContext, ImagePullSecrets []LocalObjectReference, Hostname string, Subdomain string,
 SetHostnameAsFQDN *bool, Affinity *Affinity, SchedulerName string, Tolerations []Toleration, HostAliases []HostAlias,
 PriorityClassName string, Priority *int, PreemptionPolicy *string, DNSConfig:dnsConfig *PodDNSConfig,
 ReadinessGates []PodReadinessGate, RuntimeClassName *string, Overhead {}quantity, EnableServiceLinks *bool,
 TopologySpreadConstraints []TopologySpreadConstraint, OS:os *PodOS, SchedulingGates []PodSchedulingGate,
 ResourceClaims []PodResourceClaim, Resources *ResourceRequirements, HostnameOverride *string,
 SchedulingGroup *PodSchedulingGroup
PodSchedulingGroup: PodGroupName *string
PodSecurityContext: HostNetwork bool, HostPID bool, HostIPC bool, ShareProcessNamespace *bool, HostUsers *bool,
 SELinuxOptions:securityContext.seLinuxOptions *SELinuxOptions,
 WindowsOptions:securityContext.windowsOptions *WindowsSecurityContextOptions,
 RunAsUser:securityContext.runAsUser *int, RunAsGroup:securityContext.runAsGroup *int,
 RunAsNonRoot:securityContext.runAsNonRoot *bool, SupplementalGroups:securityContext.supplementalGroups []int,
 SupplementalGroupsPolicy:securityContext.supplementalGroupsPolicy *string, FSGroup:securityContext.fsGroup *int,
 FSGroupChangePolicy:securityContext.fsGroupChangePolicy *string, Sysctls:securityContext.sysctls []Sysctl,
 SeccompProfile:securityContext.seccompProfile *SeccompProfile,
 AppArmorProfile:securityContext.appArmorProfile *AppArmorProfile,
 SELinuxChangePolicy:securityContext.seLinuxChangePolicy *string
SELinuxOptions: User string, Role string, Type string, Level string
WindowsSecurityContextOptions: GMSACredentialSpecName:gmsaCredentialSpecName *string,
 GMSACredentialSpec:gmsaCredentialSpec *string, RunAsUserName *string, HostProcess *bool
SeccompProfile: Type string, LocalhostProfile *string
AppArmorProfile: Type string, LocalhostProfile *string
Sysctl: Name string, Value string
LocalObjectReference: Name string
SecretReference: Name string, Namespace string
EventSource: Component string, Host string
ObjectReference: Kind string, Namespace string, Name string, UID:uid string, APIVersion:apiVersion string,
 ResourceVersion string, FieldPath string
Toleration: Key string, Operator string, Value string, Effect string, TolerationSeconds *int
HostAlias: IP:ip string, Hostnames []string
PodDNSConfig: Nameservers []string, Searches []string, Options []PodDNSConfigOption
PodDNSConfigOption: Name string, Value *string
PodReadinessGate: ConditionType string
PodOS: Name string
PodSchedulingGate: Name string
PodResourceClaim: Name string, ResourceClaimName *string, ResourceClaimTemplateName *string
TopologySpreadConstraint: MaxSkew int, TopologyKey string, WhenUnsatisfiable string, LabelSelector *LabelSelector,
 MinDomains *int, NodeAffinityPolicy *string, NodeTaintsPolicy *string, MatchLabelKeys []string
Affinity: NodeAffinity *NodeAffinity, PodAffinity *PodAffinity, PodAntiAffinity *PodAntiAffinity
NodeAffinity: RequiredDuringSchedulingIgnoredDuringExecution *NodeSelector,
 PreferredDuringSchedulingIgnoredDuringExecution []PreferredSchedulingTerm
NodeSelector: NodeSelectorTerms []NodeSelectorTerm
NodeSelectorTerm: MatchExpressions []NodeSelectorRequirement, MatchFields []NodeSelectorRequirement
NodeSelectorRequirement: Key string, Operator string, Values []string
PreferredSchedulingTerm: Weight int, Preference NodeSelectorTerm
PodAffinity: RequiredDuringSchedulingIgnoredDuringExecution []PodAffinityTerm,
 PreferredDuringSchedulingIgnoredDuringExecution []WeightedPodAffinityTerm
PodAntiAffinity: RequiredDuringSchedulingIgnoredDuringExecution []PodAffinityTerm,
 PreferredDuringSchedulingIgnoredDuringExecution []WeightedPodAffinityTerm
WeightedPodAffinityTerm: Weight int, PodAffinityTerm PodAffinityTerm
PodAffinityTerm: LabelSelector *LabelSelector, Namespaces []string, TopologyKey string,
 NamespaceSelector *LabelSelector, MatchLabelKeys []string, MismatchLabelKeys []string
LabelSelector: matchLabels? {}string, matchExpressions? []LabelSelectorRequirement
LabelSelectorRequirement: key string, operator string, values? []string
ResourceRequirements: Limits {}quantity, Requests {}quantity, Claims []ResourceClaim
VolumeResourceRequirements: Limits {}quantity, Requests {}quantity
ResourceClaim: Name string, Request string

Container: Name string, Image string, Command []string, Args []string, WorkingDir string, Ports []ContainerPort,
 EnvFrom []EnvFromSource, Env []EnvVar, Resources ResourceRequirements, ResizePolicy []ContainerResizePolicy,
 RestartPolicy *string, RestartPolicyRules []ContainerRestartRule,
 VolumeMounts []VolumeMount, VolumeDevices []VolumeDevice, LivenessProbe *Probe,
 ReadinessProbe *Probe, StartupProbe *Probe, Lifecycle *Lifecycle, TerminationMessagePath string,
 TerminationMessagePolicy string, ImagePullPolicy string, SecurityContext *SecurityContext, Stdin bool, StdinOnce bool,
 TTY:tty bool
ContainerRestartRule: Action string, ExitCodes *ContainerRestartRuleOnExitCodes
ContainerRestartRuleOnExitCodes: Operator string, Values []int
EphemeralContainer: :. Container, TargetContainerName string
ContainerPort: Name string, HostPort int, ContainerPort int, Protocol string, HostIP string
EnvFromSource: Prefix string, ConfigMapRef *ConfigMapEnvSource, SecretRef *SecretEnvSource
ConfigMapEnvSource: :. LocalObjectReference, Optional *bool
SecretEnvSource: :. LocalObjectReference, Optional *bool
EnvVar: Name string, Value string, ValueFrom *EnvVarSource
EnvVarSource: FieldRef *ObjectFieldSelector, ResourceFieldRef *ResourceFieldSelector,
 ConfigMapKeyRef *ConfigMapKeySelector, SecretKeyRef *SecretKeySelector, FileKeyRef *FileKeySelector
FileKeySelector: VolumeName string, Path string, Key string, Optional *bool
ObjectFieldSelector: APIVersion:apiVersion string, FieldPath string
ResourceFieldSelector: ContainerName string, Resource string, Divisor quantity
ConfigMapKeySelector: :. LocalObjectReference, Key string, Optional *bool
SecretKeySelector: :. LocalObjectReference, Key string, Optional *bool
ContainerResizePolicy: ResourceName string, RestartPolicy string
VolumeMount: Name string, ReadOnly bool, RecursiveReadOnly *string, MountPath string, SubPath string,
 MountPropagation *string, SubPathExpr string
VolumeDevice: Name string, DevicePath string
Probe: :. ProbeHandler, InitialDelaySeconds int, TimeoutSeconds int, PeriodSeconds int,
 SuccessThreshold int, FailureThreshold int, TerminationGracePeriodSeconds *int
ProbeHandler: Exec *ExecAction, HTTPGet:httpGet *HTTPGetAction, TCPSocket:tcpSocket *TCPSocketAction,
 GRPC:grpc *GRPCAction
Lifecycle: PostStart *LifecycleHandler, PreStop *LifecycleHandler, StopSignal *string
LifecycleHandler: Exec *ExecAction, HTTPGet:httpGet *HTTPGetAction, TCPSocket:tcpSocket *TCPSocketAction,
 Sleep *SleepAction
ExecAction: Command []string
HTTPGetAction: Path string, Port int, Host string, Scheme string, HTTPHeaders:httpHeaders []HTTPHeader
HTTPHeader: Name string, Value string
TCPSocketAction: Port int, Host string
GRPCAction: Port int, Service *string
SleepAction: Seconds int
SecurityContext: Capabilities *Capabilities, Privileged *bool, SELinuxOptions:seLinuxOptions *SELinuxOptions,
 WindowsOptions *WindowsSecurityContextOptions, RunAsUser *int, RunAsGroup *int, RunAsNonRoot *bool,
 ReadOnlyRootFilesystem *bool, AllowPrivilegeEscalation *bool, ProcMount *string, SeccompProfile *SeccompProfile,
 AppArmorProfile *AppArmorProfile
Capabilities: Add []string, Drop []string

Volume: Name string, :. VolumeSource
VolumeSource: HostPath *HostPathVolumeSource, EmptyDir *EmptyDirVolumeSource,
 GCEPersistentDisk:gcePersistentDisk *GCEPersistentDiskVolumeSource,
 AWSElasticBlockStore:awsElasticBlockStore *AWSElasticBlockStoreVolumeSource, GitRepo *GitRepoVolumeSource,
 Secret *SecretVolumeSource, NFS:nfs *NFSVolumeSource, ISCSI:iscsi *ISCSIVolumeSource, Glusterfs *GlusterfsVolumeSource,
 PersistentVolumeClaim *PersistentVolumeClaimVolumeSource, RBD:rbd *RBDVolumeSource, Quobyte *QuobyteVolumeSource,
 FlexVolume *FlexVolumeSource,
 Cinder *CinderVolumeSource, CephFS:cephfs *CephFSVolumeSource, Flocker *FlockerVolumeSource,
 DownwardAPI *DownwardAPIVolumeSource, FC:fc *FCVolumeSource, AzureFile *AzureFileVolumeSource,
 ConfigMap *ConfigMapVolumeSource, VsphereVolume *VsphereVirtualDiskVolumeSource,
 AzureDisk *AzureDiskVolumeSource, PhotonPersistentDisk *PhotonPersistentDiskVolumeSource,
 Projected *ProjectedVolumeSource, PortworxVolume *PortworxVolumeSource, ScaleIO *ScaleIOVolumeSource,
 StorageOS:storageos *StorageOSVolumeSource, CSI:csi *CSIVolumeSource, Ephemeral *EphemeralVolumeSource,
 Image *ImageVolumeSource
PersistentVolumeSource: GCEPersistentDisk:gcePersistentDisk *GCEPersistentDiskVolumeSource,
 AWSElasticBlockStore:awsElasticBlockStore *AWSElasticBlockStoreVolumeSource, HostPath *HostPathVolumeSource,
 Glusterfs *GlusterfsPersistentVolumeSource, NFS:nfs *NFSVolumeSource, RBD:rbd *RBDPersistentVolumeSource,
 Quobyte *QuobyteVolumeSource, ISCSI:iscsi *ISCSIPersistentVolumeSource, FlexVolume *FlexPersistentVolumeSource,
 Cinder *CinderPersistentVolumeSource,
 CephFS:cephfs *CephFSPersistentVolumeSource, FC:fc *FCVolumeSource, Flocker *FlockerVolumeSource,
 AzureFile *AzureFilePersistentVolumeSource,
 VsphereVolume *VsphereVirtualDiskVolumeSource, AzureDisk *AzureDiskVolumeSource,
 PhotonPersistentDisk *PhotonPersistentDiskVolumeSource, PortworxVolume *PortworxVolumeSource,
 ScaleIO *ScaleIOPersistentVolumeSource, Local *LocalVolumeSource, StorageOS:storageos *StorageOSPersistentVolumeSource,
 CSI:csi *CSIPersistentVolumeSource
HostPathVolumeSource: Path string, Type *string
EmptyDirVolumeSource: Medium string, SizeLimit *quantity
GCEPersistentDiskVolumeSource: PDName:pdName string, FSType:fsType string, Partition int, ReadOnly bool
AWSElasticBlockStoreVolumeSource: VolumeID string, FSType:fsType string, Partition int, ReadOnly bool
GitRepoVolumeSource: Repository string, Revision string, Directory string
SecretVolumeSource: SecretName string, Items []KeyToPath, DefaultMode *int, Optional *bool
NFSVolumeSource: Server string, Path string, ReadOnly bool
ISCSIVolumeSource: TargetPortal string, IQN:iqn string, Lun int, ISCSIInterface:iscsiInterface string,
 FSType:fsType string, ReadOnly bool, Portals []string, DiscoveryCHAPAuth:chapAuthDiscovery bool,
 SessionCHAPAuth:chapAuthSession bool, SecretRef *LocalObjectReference, InitiatorName *string
GlusterfsVolumeSource: EndpointsName:endpoints string, Path string, ReadOnly bool
GlusterfsPersistentVolumeSource: EndpointsName:endpoints string, Path string, ReadOnly bool, EndpointsNamespace *string
PersistentVolumeClaimVolumeSource: ClaimName string, ReadOnly bool
RBDVolumeSource: CephMonitors:monitors []string, RBDImage:image string, FSType:fsType string, RBDPool:pool string,
 RadosUser:user string, Keyring string, SecretRef *LocalObjectReference, ReadOnly bool
FlexVolumeSource: Driver string, FSType:fsType string, SecretRef *LocalObjectReference, ReadOnly bool, Options {}string
CinderVolumeSource: VolumeID string, FSType:fsType string, ReadOnly bool, SecretRef *LocalObjectReference
CephFSVolumeSource: Monitors []string, Path string, User string, SecretFile string, SecretRef *LocalObjectReference,
 ReadOnly bool
FlockerVolumeSource: DatasetName string, DatasetUUID string
DownwardAPIVolumeSource: Items []DownwardAPIVolumeFile, DefaultMode *int
DownwardAPIVolumeFile: Path string, FieldRef *ObjectFieldSelector, ResourceFieldRef *ResourceFieldSelector, Mode *int
FCVolumeSource: TargetWWNs []string, Lun *int, FSType:fsType string, ReadOnly bool, WWIDs:wwids []string
AzureFileVolumeSource: SecretName string, ShareName string, ReadOnly bool
AzureFilePersistentVolumeSource: SecretName string, ShareName string, ReadOnly bool, SecretNamespace *string
ConfigMapVolumeSource: :. LocalObjectReference, Items []KeyToPath, DefaultMode *int, Optional *bool
VsphereVirtualDiskVolumeSource: VolumePath string, FSType:fsType string, StoragePolicyName string,
 StoragePolicyID string
QuobyteVolumeSource: Registry string, Volume string, ReadOnly bool, User string, Group string, Tenant string
AzureDiskVolumeSource: DiskName string, DataDiskURI:diskURI string, CachingMode *string, FSType:fsType *string,
 ReadOnly *bool, Kind *string
PhotonPersistentDiskVolumeSource: PdID string, FSType:fsType string
ProjectedVolumeSource: Sources []VolumeProjection, DefaultMode *int
VolumeProjection: Secret *SecretProjection, DownwardAPI *DownwardAPIProjection, ConfigMap *ConfigMapProjection,
 ServiceAccountToken *ServiceAccountTokenProjection, ClusterTrustBundle *ClusterTrustBundleProjection,
 PodCertificate *PodCertificateProjection
PodCertificateProjection: SignerName string, KeyType string, MaxExpirationSeconds *int, CredentialBundlePath string,
 KeyPath string, CertificateChainPath string, UserAnnotations {}string
SecretProjection: :. LocalObjectReference, Items []KeyToPath, Optional *bool
ConfigMapProjection: :. LocalObjectReference, Items []KeyToPath, Optional *bool
DownwardAPIProjection: Items []DownwardAPIVolumeFile
ServiceAccountTokenProjection: Audience string, ExpirationSeconds int, Path string
ClusterTrustBundleProjection: Name *string, SignerName *string, LabelSelector *LabelSelector, Optional *bool, Path string
KeyToPath: Key string, Path string, Mode *int
PortworxVolumeSource: VolumeID string, FSType:fsType string, ReadOnly bool
ScaleIOVolumeSource: Gateway string, System string, SecretRef *LocalObjectReference, SSLEnabled:sslEnabled bool,
 ProtectionDomain string, StoragePool string, StorageMode string, VolumeName string, FSType:fsType string, ReadOnly bool
ScaleIOPersistentVolumeSource: Gateway string, System string, SecretRef *SecretReference, SSLEnabled:sslEnabled bool,
 ProtectionDomain string, StoragePool string, StorageMode string, VolumeName string, FSType:fsType string, ReadOnly bool
StorageOSVolumeSource: VolumeName string, VolumeNamespace string, FSType:fsType string, ReadOnly bool,
 SecretRef *LocalObjectReference
StorageOSPersistentVolumeSource: VolumeName string, VolumeNamespace string, FSType:fsType string, ReadOnly bool,
 SecretRef *ObjectReference
CSIVolumeSource: Driver string, ReadOnly *bool, FSType:fsType *string, VolumeAttributes {}string,
 NodePublishSecretRef *LocalObjectReference
CSIPersistentVolumeSource: Driver string, VolumeHandle string, ReadOnly bool, FSType:fsType string,
 VolumeAttributes {}string, ControllerPublishSecretRef *SecretReference, NodeStageSecretRef *SecretReference,
 NodePublishSecretRef *SecretReference, ControllerExpandSecretRef *SecretReference, NodeExpandSecretRef *SecretReference
EphemeralVolumeSource: VolumeClaimTemplate *PersistentVolumeClaimTemplate
PersistentVolumeClaimTemplate: :metadata ObjectMeta, Spec PersistentVolumeClaimSpec
ObjectMeta: name? string, generateName? string, namespace? string, selfLink? string, uid? string,
 resourceVersion? string, generation? int, creationTimestamp? any, deletionTimestamp? any,
 deletionGracePeriodSeconds? int, labels? {}string, annotations? {}string, ownerReferences? []OwnerReference,
 finalizers? []string, managedFields? []ManagedFieldsEntry
OwnerReference: apiVersion string, kind string, name string, uid string, controller? bool, blockOwnerDeletion? bool
ManagedFieldsEntry: manager? string, operation? string, apiVersion? string, time? any, fieldsType? string,
 fieldsV1? any, subresource? string
ImageVolumeSource: Reference string, PullPolicy string
LocalVolumeSource: Path string, FSType:fsType *string
ISCSIPersistentVolumeSource: TargetPortal string, IQN:iqn string, Lun int, ISCSIInterface:iscsiInterface string,
 FSType:fsType string, ReadOnly bool, Portals []string, DiscoveryCHAPAuth:chapAuthDiscovery bool,
 SessionCHAPAuth:chapAuthSession bool, SecretRef *SecretReference, InitiatorName *string
RBDPersistentVolumeSource: CephMonitors:monitors []string, RBDImage:image string, FSType:fsType string,
 RBDPool:pool string, RadosUser:user string, Keyring string, SecretRef *SecretReference, ReadOnly bool
CinderPersistentVolumeSource: VolumeID string, FSType:fsType string, ReadOnly bool, SecretRef *SecretReference
CephFSPersistentVolumeSource: Monitors []string, Path string, User string, SecretFile string,
 SecretRef *SecretReference, ReadOnly bool
FlexPersistentVolumeSource: Driver string, FSType:fsType string, SecretRef *SecretReference, ReadOnly bool,
 Options {}string

PersistentVolumeClaimSpec: AccessModes []string, Selector *LabelSelector,
 Resources VolumeResourceRequirements, VolumeName string, StorageClassName *string, VolumeMode *string,
 DataSource *TypedLocalObjectReference, DataSourceRef *TypedObjectReference, VolumeAttributesClassName *string
ResourceClaimTemplateSpec: :metadata ObjectMeta, Spec ResourceClaimSpec
ResourceClaimSpec: Devices DeviceClaim
DeviceClaim: Requests []DeviceRequest, Constraints []DeviceConstraint, Config []DeviceClaimConfiguration
DeviceRequest: Name string, Exactly *ExactDeviceRequest, FirstAvailable []DeviceSubRequest
ExactDeviceRequest: DeviceClassName string, Selectors []DeviceSelector, AllocationMode string, Count int,
 AdminAccess *bool, Tolerations []Toleration, Capacity *CapacityRequirements
DeviceSubRequest: Name string, DeviceClassName string, Selectors []DeviceSelector, AllocationMode string, Count int,
 Tolerations []Toleration, Capacity *CapacityRequirements
DeviceSelector: CEL:cel *CELDeviceSelector
CELDeviceSelector: Expression string
CapacityRequirements: Requests {}quantity
DeviceConstraint: Requests []string, MatchAttribute *string, DistinctAttribute *string
DeviceClaimConfiguration: Requests []string, Opaque *OpaqueDeviceConfiguration
OpaqueDeviceConfiguration: Driver string, Parameters any
AllocationResult: Devices DeviceAllocationResult, NodeSelector *NodeSelector, AllocationTimestamp *string
DeviceAllocationResult: Results []DeviceRequestAllocationResult, Config []DeviceAllocationConfiguration
DeviceRequestAllocationResult: Request string, Driver string, Pool string, Device string, AdminAccess *bool,
 Tolerations []Toleration, BindingConditions []string, BindingFailureConditions []string, ShareID *string,
 ConsumedCapacity {}quantity
DeviceAllocationConfiguration: Source string, Requests []string, Opaque *OpaqueDeviceConfiguration
SharedDeviceID: Driver string, Pool string, Device string, ShareID string
DeviceAttribute: IntValue:int *int, BoolValue:bool *bool, StringValue:string *string, VersionValue:version *string,
 IntValues:ints []int, BoolValues:bools []bool, StringValues:strings []string, VersionValues:versions []string
PodTemplateSpec: :metadata ObjectMeta, Spec PodSpec
VolumeNodeAffinity: Required *NodeSelector
ScopeSelector: MatchExpressions []ScopedResourceSelectorRequirement
ScopedResourceSelectorRequirement: ScopeName string, Operator string, Values []string
PodFailurePolicy: Rules []PodFailurePolicyRule
PodFailurePolicyRule: Action string, OnExitCodes *PodFailurePolicyOnExitCodesRequirement,
 OnPodConditions []PodFailurePolicyOnPodConditionsPattern
PodFailurePolicyOnExitCodesRequirement: ContainerName *string, Operator string, Values []int
PodFailurePolicyOnPodConditionsPattern: Type string, Status string
SuccessPolicy: Rules []SuccessPolicyRule
SuccessPolicyRule: SucceededIndexes *string, SucceededCount *int
VolumeAttachmentSpec: Attacher string, Source VolumeAttachmentSource, NodeName string
VolumeAttachmentSource: PersistentVolumeName *string, InlineVolumeSpec *PersistentVolumeSpec
PersistentVolumeSpec: Capacity {}quantity, :. PersistentVolumeSource, AccessModes []string,
 ClaimRef *ObjectReference, PersistentVolumeReclaimPolicy string, StorageClassName string, MountOptions []string,
 VolumeMode *string, NodeAffinity *VolumeNodeAffinity, VolumeAttributesClassName *string
TypedLocalObjectReference: APIGroup:apiGroup *string, Kind string, Name string
TypedObjectReference: APIGroup:apiGroup *string, Kind string, Name string, Namespace *string

Taint: Key string, Value string, Effect string, TimeAdded any
NodeAddress: Type string, Address string
PodIP: IP:ip string
ServicePort: Name string, Protocol string, AppProtocol *string, Port int, TargetPort int, NodePort int
DeploymentStrategy: Type string, RollingUpdate *RollingUpdate
DaemonSetUpdateStrategy: Type string, RollingUpdate *RollingUpdate
RollingUpdate: MaxUnavailable int, MaxSurge int
StatefulSetUpdateStrategy: Type string, RollingUpdate *RollingUpdateStatefulSetStrategy
RollingUpdateStatefulSetStrategy: Partition int, MaxUnavailable *int
UncountedTerminatedPods: Succeeded []string, Failed []string
PodDisruptionBudgetSpec: MinAvailable *int, Selector *LabelSelector, MaxUnavailable *int,
 UnhealthyPodEvictionPolicy *string
RoleRef: APIGroup:apiGroup string, Kind string, Name string
NonResourceAttributes: Path string, Verb string
CSINodeDriver: Name string, NodeID string, TopologyKeys []string, Allocatable *VolumeNodeResources
VolumeNodeResources: Count *int
AuditAnnotation: Key string, ValueExpression string

PodCertificateRequestSpec: SignerName string, PodName string, PodUID string, ServiceAccountName string,
 ServiceAccountUID string, NodeName string, NodeUID string, MaxExpirationSeconds *int, PKIXPublicKey:pkixPublicKey any,
 ProofOfPossession any, StubPKCS10Request any, UnverifiedUserAnnotations {}string

CustomResourceDefinitionVersion: Name string, Served bool, Storage bool, Deprecated bool, DeprecationWarning *string,
 Schema *CustomResourceValidation, Subresources *CustomResourceSubresources,
 AdditionalPrinterColumns []CustomResourceColumnDefinition, SelectableFields []SelectableField
CustomResourceValidation: OpenAPIV3Schema *JSONSchemaProps
CustomResourceSubresources: Status any, Scale *CustomResourceSubresourceScale
CustomResourceSubresourceScale: SpecReplicasPath string, StatusReplicasPath string, LabelSelectorPath *string
CustomResourceColumnDefinition: Name string, Type string, Format string, Description string, Priority int,
 JSONPath:jsonPath string
SelectableField: JSONPath:jsonPath string
JSONSchemaProps:
 ID:id string, Schema:$schema string, Ref:$ref *string, Description string, Type string, Nullable bool, Format string,
 Title string, Default *any, Maximum *int, ExclusiveMaximum bool, Minimum *int, ExclusiveMinimum bool,
 MaxLength *int, MinLength *int, Pattern string, MaxItems *int, MinItems *int, UniqueItems bool,
 MultipleOf *int, Enum []any, MaxProperties *int, MinProperties *int, Required []string,
 Items *JSONSchemaPropsOrArray, AllOf []JSONSchemaProps, OneOf []JSONSchemaProps, AnyOf []JSONSchemaProps,
 Not *JSONSchemaProps, Properties {}JSONSchemaProps, AdditionalProperties *JSONSchemaPropsOrBool,
 PatternProperties {}JSONSchemaProps, Dependencies {}JSONSchemaPropsOrStringArray,
 AdditionalItems *JSONSchemaPropsOrBool, Definitions {}JSONSchemaProps, ExternalDocs *ExternalDocumentation,
 Example *any, XPreserveUnknownFields:x-kubernetes-preserve-unknown-fields *bool,
 XEmbeddedResource:x-kubernetes-embedded-resource bool, XIntOrString:x-kubernetes-int-or-string bool,
 XListMapKeys:x-kubernetes-list-map-keys []string, XListType:x-kubernetes-list-type *string,
 XMapType:x-kubernetes-map-type *string, XValidations:x-kubernetes-validations []ValidationRule
JSONSchemaPropsOrArray: Schema *JSONSchemaProps, JSONSchemas:list []JSONSchemaProps
JSONSchemaPropsOrBool: Allows bool, Schema *JSONSchemaProps
JSONSchemaPropsOrStringArray: Schema *JSONSchemaProps, Property:list []string
ExternalDocumentation: Description string, URL:url string
ValidationRule: Rule string, Message string, MessageExpression string, Reason *string, FieldPath string,
 OptionalOldSelf *bool
`;

/** The scalar types and their zero values. Other values are printed verbatim, so "int" also covers IntOrString. */
const zeroes: Readonly<Record<string, unknown>> = {
  string: "",
  int: 0,
  bool: false,
  quantity: "0",
  any: null,
};

const cache = new Map<string, GoType & { kind: "struct" }>();

/** Returns the struct with this name, such as "PodSpec". Its table row is parsed on first use. */
export function goStruct(name: string): GoType & { kind: "struct" } {
  let struct = cache.get(name);
  if (struct === undefined) {
    const row = new RegExp(`^${name}:(.*(?:\\n .*)*)`, "m").exec(table)?.[1];
    if (row === undefined) throw new RangeError(`unknown Go struct ${name}`);
    const fields: GoField[] = [];
    const from = name.startsWith("JSONSchemaPropsOr") ? alternativesOf : (value: unknown) => value;
    // Cache the struct before parsing its fields, because they may refer back to it.
    cache.set(name, (struct = { kind: "struct", fields, from }));
    fields.push(...row.split(",").map(parseField));
  }
  return struct;
}

/** A JSON union of schema, list and boolean is a Go struct with one field per alternative. */
function alternativesOf(value: unknown): object {
  if (Array.isArray(value)) return { list: value };
  return typeof value === "boolean" ? { allows: value } : { allows: true, schema: value };
}

function parseField(text: string): GoField {
  const [nameSpec = "", type = ""] = text.trim().split(" ");
  const [name = "", path = name.charAt(0).toLowerCase() + name.slice(1)] = nameSpec
    .replace("?", "")
    .split(":");
  return {
    name,
    path: path === "." ? [] : path.split("."),
    type: parseType(type),
    isEmbedded: name === "",
    omitsEmpty: nameSpec.endsWith("?"),
  };
}

function parseType(text: string): GoType {
  if (text.startsWith("*")) return { kind: "pointer", element: parseType(text.slice(1)) };
  if (text.startsWith("{}")) return { kind: "map", element: parseType(text.slice(2)) };
  if (text.startsWith("[]")) return { kind: "list", element: parseType(text.slice(2)) };
  return Object.hasOwn(zeroes, text) ? { kind: "scalar", zero: zeroes[text] } : goStruct(text);
}
