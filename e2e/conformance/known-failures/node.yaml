# Differences between Trivet and the cluster that the test expects

- reason: The test runs `pidof kubelet` to find the kubelet's mount namespace. Trivet has no process of that name.
  cause: Checking kubelet pid
  tests:
    - Mount propagation should propagate mounts within defined scopes

- reason: As in upstream's defaults, the beta versions of resource.k8s.io are not served.
  cause: the server could not find the requested resource
  tests:
    - "[Feature:DynamicResourceAllocation] with v1beta1 API"
    - "[Feature:DynamicResourceAllocation] with v1beta2 API"

# Limits of the test machine

- reason: The kernel has no dummy network devices.
  cause: type dummy.*(not supported|Unknown device type)
  tests:
    - PrivilegedPod [NodeConformance] should enable privileged commands

- reason: >-
    Root lacks CAP_SYS_RESOURCE, so containers cannot get a negative oom_score_adj. These tests expect -997
    after a resize has restarted a container.
  cause: oom_score_adj value \d+ not equal to expected -997
  tests:
    - PLR guaranteed qos - 1 container with resize policy cpu & mem restart resizing cpu
    - PLR guaranteed qos - 1 container with resize policy cpu & mem restart resizing mem
    - PLR guaranteed qos - 1 container with resize policy cpu & mem restart resizing only pod-level
    - PLR guaranteed qos - 1 container with resize policy cpu & mem restart + resize initContainers resizing cpu
    - PLR guaranteed qos - 1 container with resize policy cpu & mem restart + resize initContainers resizing mem
    - PLR guaranteed qos - 1 container with resize policy cpu & mem restart + resize initContainers resizing only pod-level
    - PLR guaranteed qos - 1 container with resize policy cpu restart resizing cpu
    - PLR guaranteed qos - 1 container with resize policy cpu restart resizing only pod-level cpu
    - PLR guaranteed qos - 1 container with resize policy mem restart resizing cpu & mem
    - PLR guaranteed qos - 1 container with resize policy mem restart resizing mem
    - PLR guaranteed qos - 1 container with resize policy mem restart resizing only pod-level mem
