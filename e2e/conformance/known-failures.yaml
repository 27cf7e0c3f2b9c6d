# Tests of upstream's suite that are known to fail in the lab. An entry matches every test whose name contains it.
# Conformance tests cannot be listed here: the runner ignores entries that match them.

# Differences between Trivet and the cluster that the test expects

- reason: The test runs `pidof kubelet` to find the kubelet's mount namespace. Trivet has no process of that name.
  tests:
    - Mount propagation should propagate mounts within defined scopes

- reason: >-
    A node that connects to its own NodePort is masqueraded, as with kube-proxy. Over an overlay, a pod on
    another node then sees the tunnel's address. The test expects the node's address, as on a routed network.
  tests:
    - Services should implement NodePort and HealthCheckNodePort correctly when ExternalTrafficPolicy changes

- reason: Trivet does not implement the deprecated Recycle policy. The test also needs NFS.
  tests:
    - PersistentVolumes NFS when invoking the Recycle reclaim policy

# Limits of the test machine. These tests may pass on another one.

- reason: The kernel has no NFS, and there is no working stand-in for the NFS server's image.
  tests:
    - PersistentVolumes NFS with

- reason: The kernel has no dummy network devices.
  tests:
    - PrivilegedPod [NodeConformance] should enable privileged commands

- reason: >-
    Root lacks CAP_SYS_RESOURCE, so containers cannot get a negative oom_score_adj. These tests expect -997
    after a resize has restarted a container.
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
