/**
 * Defines the capability number, which tells other nodes and commands what a node can do. Raise it, and add a section to
 * the table, with each change that they have to know about. `kube/contracts/node-capability.ts` advertises it, and
 * `old-releases.ts` derives it from a version.
 */

export const ownCapability = 6;

/** The number of the previous release. A node refuses a peer with a lower one. */
export const minimumCapability = 5;

/**
 * What each number added. A change has an entry if code decides on it in advance. The comments list the other changes,
 * which code handles when it meets a missing field, an unknown call or an old file.
 */
export const capabilities = {
  // 1: Kubernetes 1.32, and datastore formats up to 4.

  // 2: Kubernetes 1.36 with IPAddresses and ServiceCIDRs; cluster settings; backup policies; the virtual IP; upgrades by
  // command; the version in PID files.
  /** Runs the fencing watchdog and the ingress proxy. */
  nodeAddons: 2,
  /** Reads datastore format 5. */
  encryption: 2,

  // 3: Members report their health, and the leader its assessment of them; a join records the node's credential, and a
  // removal revokes it; the trash and the inventory of local volumes; progress reports of backups; TLS keys in a tmpfs.
  replicatedVolumes: 3,
  /** Does not serve an Ingress whose access control it cannot enforce. */
  ingressFailsClosed: 3,

  // 4: Check-ins and peer proofs; flush times in probes; checksums, growth checks, sector sizes and snapshots of
  // replicated volumes; header limits in the ingress proxy's tables.
  keyRotation: 4,
  /** Removes the finalizers of a deleted LoadBalancer Service. */
  loadBalancerFinalizer: 4,
  /** Looks for the containerd that the .deb bundles. */
  debContainerd: 4,

  // 5: Nodes advertise this number; records of machines and of members; markers in the Raft log; members report the end of
  // their log, and whether they have a leader; the leader checks a removal in advance.
  /** Enforces the limits on Secrets, proxied endpoints and pods that `ops/upgrade/old-releases` checks for. */
  workloadGuards: 5,
  /** Under an external CNI plugin, answers the DNS queries of other nodes at its node address. */
  dnsFailover: 5,
  /** Closes the NodePorts of an internal Gateway to clients outside the cluster. */
  internalGateways: 5,
  /** Understands the kinds, fields and values that Kubernetes 1.37 added. */
  kubernetes137: 5,
  /** Offers the devices that HostDevices select. */
  hostDevices: 5,
  /** Publishes and answers the names of the `mdns` add-on. */
  mdns: 5,
} as const;

export type Feature = keyof typeof capabilities;
