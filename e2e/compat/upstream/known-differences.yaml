# Accepted differences between Trivet and kube-apiserver. The patterns are explained in known-differences.ts.

# Intended differences.
- request: ^Service/full update spec.ports\[2\] =
  reason: Upstream returns 500 for a client error.
- request: ^DaemonSet/full update metadata.annotations.deprecated.daemonset.template.generation =
  reason: The annotation is for obsolete clients. Trivet ignores its value, even if it is not a number.
- request: ^(Mutating|Validating)WebhookConfiguration/full update
  reason: Upstream treats writing back an unchanged object as a change, because its storage distinguishes empty from absent.
- request: ^SelfSubjectRulesReview/ create
  reason: Upstream lists the rules in random order.
- request: ^CustomResourceDefinition/riches\S* \w+ \S*replicas\.(type = "|default = (-?\d\.5|\{))
  reason: The error for an invalid numeric default names the format, such as int32, instead of the type.
- request: ^CustomResourceDefinition/ruleds\S* update \S*min\.dependencies = \{\}
  reason: Upstream distinguishes an empty map from an absent map in updates too.
- request: '^Rich/full scale \S*(unknownField|selector = \{)'
  reason: Upstream reports an unknown type instead of the actual error for an invalid Scale of a custom resource.
- difference: '^\S+ update \S+ = (\[\]|\{\})\nupstream: body.metadata.generation: 2\ntrivet: body.metadata.generation: 1$'
  reason: Upstream increments the generation when an absent list or map becomes empty.
- difference: ^StorageClass/\S+ update parameters = \{\}
  reason: Upstream rejects the update because it treats an absent map that becomes empty as a change.
- difference: ^ControllerRevision/\S+ update data\b.*upstream:.*field is immutable.*trivet:.*field is immutable
  reason: Rejected data is quoted with its keys sorted.
- difference: ^TokenReview/\S+ create spec.token = " "
  reason: Upstream authenticates a blank token as the anonymous user.
- difference: ^DELETE [^\n]*includeObject=.*upstream:.*Unable to convert to Table
  reason: Upstream performs the deletion, and then rejects the requested response format.
- difference: upstream:.*Non-matching dry-run options
  reason: Trivet sees no conflict if an eviction requests a dry run in two ways.
- difference: ^(GET|POST) \S+/pods/two/(log|exec|attach)\b.*upstream:.*a container name must be specified
  reason: Trivet picks the default container from the pod's annotation, as kubectl does.
- difference: ^GET /apis \| accept. application/vnd.kubernetes.protobuf;g=apidiscovery
  reason: Trivet does not serve aggregated discovery as protobuf. Clients request JSON.
- difference: ^\S+ \S+ [^\n]*(\*, \S+;q=|\*;[^,\n]*, \S+;q=)
  reason: Upstream prefers a named type to a wildcard, even one of a higher quality.
- difference: ^PATCH \S+/scale\b.*trivet:.*patch. Invalid value
  reason: The error for a rejected Scale patch quotes the field managers of the parent object.
- difference: ^Service (PATCH|PUT) \S+ \S+/status.*trivet:.*not found
  reason: Upstream creates a Service without an address if the status of a missing Service is written.
- difference: ^Widget [^\n]*protobuf.*trivet:\s+406
  reason: Trivet rejects protobuf for custom resources before it parses the parameters. Upstream does so afterwards.
- difference: upstream:.*fractional byte value \W+\d+[PE]i
  reason: Upstream mistakes very large quantities for fractions, because their milli-values overflow.
- difference: ^PersistentVolume/\S+ update spec\.nodeAffinity\S*\.key( removed| = null| = "")[^\n]*\nupstream. body\.(message|details)
  reason: Both reject an empty key. Upstream mistakes it for the successor of a beta label, and omits the immutability error.
- difference: ^ReplicationController/\S+ update spec.template[^\n]*\nupstream. warnings
  reason: Upstream swaps two arguments and warns about the old template. Trivet warns about the new one, as for other workloads.
- difference: ^Service/outside \w+ spec.ports =.*nodePort. nothing
  reason: Upstream stores the node ports of an ExternalName Service without allocating them. Trivet stores only allocated ports.

# Changes between 1.34 (the kube-apiserver under test) and 1.36. The 1.36 recordings check Trivet's side.
- text: (must be no more than (63|253)) characters
  as: $1 bytes
  reason: Label length limits are stated in bytes.
- text: a qualified name (must consist of)
  as: a valid label key $1
  reason: Qualified names are called label keys.
- text: (?<=Go struct field \S*)\.([A-Z]\w*\.)+
  as: .
  reason: Errors about JSON name embedded structures in their paths.
- text: ',\\*"SchedulingGroup\\*":null'
  reason: Quoted pods have a new field.
- text: spec\.externalIPs is deprecated[^"]*|spec\.trafficDistribution. \\"PreferClose.*PreferSameZone\\"
  reason: Services have new warnings.
- text: spec\.serviceAccountTokenInSecrets is unset[^"]*
  reason: CSIDrivers have a new warning.
- text: ', \\*"RestartAllContainers\\*"'
  reason: Restart rules have a new action.
- text: tolerations\.(?=tolerations)
  reason: The path of a RuntimeClass's tolerations is fixed.
- difference: 'trivet:.*(spec\.limited\.limitResponse\.type|spec\.type|handler|attacher|driver|drivers\[\d+\]\.name|maxReplicas)\b.*Required value'
  reason: Declarative validation reports only that an empty field is required.
- difference: ^Job\b.*trivet:.*spec\.template\.spec\b.*"Volumes
  reason: More fields of a suspended Job's template are mutable, and errors for the rest have a different path.
- difference: ^(\S+\] )?(ServiceAccount|Node|ResourceQuota|CustomResourceDefinition)\b[^\n]*(as=Table|table)
  reason: The table columns of these kinds have changed.
- difference: trivet:.*without impersonating a user name
  reason: Impersonation without a user name is now a client error instead of a server error.
- difference: 'impersonate-user: system:node:a\n.*trivet:.*cannot read all nodes'
  reason: The reason of the node authorizer is passed on.
- difference: 'selfsubjectrulesreviews \| impersonate-user: system:kube-scheduler'
  reason: The scheduler has different permissions for devices.
- text: (?<="Exists\\*"), \\*"Lt\\*", \\*"Gt\\*"
  reason: Tolerations have more operators.
- difference: ^StorageClass\b.*upstream:.*updates to \w+ are forbidden
  reason: Forbidden StorageClass updates are reported as immutable fields.
- difference: ^Pod/\S+ resize [^\n]*spec\.(containers\[\d\] |containers\[\d\]\.resources|initContainers\[\d\]\.resources|resources)
  reason: Init containers and whole pods can be resized, and claims are not part of a resize.
- difference: '^Pod\b.*trivet:.*(@@\\n\W+(OS|SchedulingGates|ResourceClaims)\W|\\n +\\"SchedulingGroup)'
  reason: Diffs at the end of a pod spec have a new field in their context lines.
- difference: 'upstream: warnings[^\n]*nothing.*trivet:.*unrecognized format'
  reason: Unrecognized formats cause warnings for non-string types too.
- difference: trivet:.*(Checked value must be of type|must be of type (int32|int64|float|double))
  reason: Numbers of custom resources must fit their type and format.
- difference: 'upstream:.*Invalid value: \W+(object|array|string|integer|number|boolean)\W+: (?!\S* ?in body)'
  reason: A rule that fails quotes the value, and not its type.
- difference: ^Widget PATCH \S+ /\w/status.*upstream:.*f:metadata
  reason: Metadata is not owned through the status of a custom resource.
- text: the provided IP \(\S+\) is not in the valid range\. The range of valid IPs is [\d./]+
  as: the provided network does not match the current range
  reason: The first and last address of a range are rejected like addresses outside it.
- difference: trivet:.*apiVersion must specify API group
  reason: An autoscaler must name the group of its target.
- difference: upstream:.*restartPolicyRules are not allowed for init containers
  reason: Sidecars may have restart rules.
- difference: ^\S+ CSIDriver/.*upstream:.*serviceAccountTokenInSecrets
  reason: The field is new.
- difference: 'ResourceSlice/.*upstream:.*(spec\.devices: null|must reference a counterSet defined in the ResourceSlice)'
  reason: Counters are defined in separate ResourceSlices, which have no devices.
- difference: ^(CSINode|PersistentVolume|RuntimeClass|VolumeAttachment)/\S+ \w+ (spec\.(drivers\[\d\]( = |\.name)|csi( |\.driver)|attacher|source\.)|spec removed|handler )[^\n]*\nupstream. body\.(message|details)
  reason: An empty driver, attacher or handler has one cause, and a VolumeAttachment's names are validated in updates too.
- difference: ^HorizontalPodAutoscaler/\S+ \w+ (spec\.maxReplicas|spec removed)[^\n]*\nupstream. body\.(message|details)
  reason: The errors for a maxReplicas below 1 are reworded.
- difference: ^HorizontalPodAutoscaler/\S+ create [^\n]*metadata\.generation = -1
  reason: Since 1.37, an autoscaler starts with generation 1, whatever the request says.
- text: (?<=must be 'NotRequired' when )pod\s
  reason: The error about a resize policy says whose restart policy it means.
- difference: ^(NetworkPolicy/\S+ update|ReplicationController/\S+ \w+) metadata.generateName = "Bad_Name!"
  reason: The prefix is no longer validated for ReplicationControllers, nor in updates of NetworkPolicies.
- difference: upstream:.*startTime cannot be removed for unsuspended job|trivet:.*immutable for unsuspended job once set
  reason: A changed start time of a Job is reported as immutable.
- text: (?<=Go struct field JSONSchemaProps\S*\.(items|additionalItems|additionalProperties))\.\S+
  reason: Errors about JSON continue their path inside fields that decode themselves.
- difference: ^GET \S+labelSelector=\S*,,\)
  reason: A set in a label selector may end in two commas.
- text: error (decoding (YAML|patch). error converting YAML to JSON|encoding patch)
  as: error in YAML
  reason: The errors for an apply that is not YAML are reworded in 1.37.
- text: (?<=error (strict )?decoding )YAML
  as: patch
  reason: The other errors for a malformed apply are reworded in 1.37.
- difference: upstream:.*(unexpected end of JSON input|invalid character|exceeded max depth).*trivet:.*invalid JSON patch
  reason: In 1.37, all patches that are not JSON get the same error.
- text: \bprecondition failed
  as: Precondition failed
  reason: In 1.37, the error for deleting a CRD is in lower case.
- difference: ^DELETE [^\n]*"ignoreStoreReadErrorWithClusterBreakingPotential":true
  reason: In 1.37, this option never deletes a readable object.
- difference: ^POST \S+/binding\S* [^\n]*"Not a name"
  reason: In 1.37, a binding's node name is validated.
- difference: '^Pod/\S+ [^\n]* spec\.resources\b|^\S+\] Pod/.*upstream:.*(spec\.resources\.|f:spec\.f:resources\.)'
  reason: In 1.37, pod-level resources have more defaults, which apply only to a new or resized pod and have no field manager.
- difference: '^(Pod/running create|\S+\] Pod/)[^\n]*\nupstream: body\.status\.qosClass: \S+\ntrivet: body\.status\.qosClass: \S+$'
  reason: In 1.37, the QoS class that a client submits for a new pod is ignored.
- difference: ^\S+ [^\n]*template\.spec\.volumes\[\d+\]\.image = \{\}
  reason: In 1.37, a template's image volume needs a reference.
- text: \\*"MountOption\\*", (?=\\*"Recursive)
  reason: In 1.37, seLinuxChangePolicy has another value.
- text: (?<=must be between 0 and )4294967295
  as: "2147483647"
  reason: In 1.37, a container's status may report any 32-bit user.
- text: webhooks\[\d+\]\.rules\[\d+\]. \S+ is excluded from admission webhooks[^"]*
  reason: In 1.37, a webhook rule for reviews causes a warning.
- text: x-kubernetes-list-type. set for items of type \\"\w+\\" is not supported[^"]*
  reason: In 1.37, a set of objects or lists in a CRD causes a warning.
- text: will be considered invalid in a future Kubernetes release
  as: is invalid
  reason: Warnings about non-standard IP addresses no longer refer to the future.
- difference: ^\S+ /(apis|index\.html|openapi/v3)?/?( [^\n]*)?\nupstream:\s*\ntrivet:([^\n]*storagemigration\.k8s\.io[^\n]*\n?)+$
  reason: 1.37 serves the group storagemigration.k8s.io.
- difference: ^\S+\] StorageVersionMigration/[^\n]*\nupstream. body. "404 page not found
  reason: An unknown version of that group therefore gets a Status.
