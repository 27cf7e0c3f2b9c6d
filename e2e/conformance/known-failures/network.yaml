# Differences between Trivet and the cluster that the test expects

- reason: >-
    A node that connects to its own NodePort is masqueraded, as with kube-proxy. Over an overlay, a pod on
    another node then sees the tunnel's address. The test expects the node's address, as on a routed network.
  cause: expected client IP to be preserved
  tests:
    - Services should implement NodePort and HealthCheckNodePort correctly when ExternalTrafficPolicy changes

- reason: >-
    One node holds a pool address, so the Local traffic policy reaches only that node's pods. See "Preserve client
    addresses" in docs/networking/load-balancer.md.
  cause: Affinity shouldn't hold but did
  tests:
    - should be able to switch session affinity for LoadBalancer service with Local traffic policy
