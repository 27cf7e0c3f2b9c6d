/** The layout of a node's data directory. */
import { join } from "node:path";

export interface NodePaths {
  dataDir: string;
  /** This node's copy of the Raft datastore. */
  replica: string;
  /** Exists while an upgrade can still be rolled back. */
  previousRelease: string;
  /** The kubelet's state. */
  agent: string;
  /** Space for a start on a full disk. It is inside `agent`, which the `reset` of every release removes. */
  diskReserve: string;
  dnsSettings: string;
  podLogs: string;
  containerd: string;
  containerdSocket: string;
  sharedImages: string;
  storage: string;
  /** The unpacked programs for replicated volumes. */
  replication: string;
  ingress: string;
  /** A link to /etc/cni/net.d while the built-in network uses the standard CNI paths. */
  cniConf: string;
  cniData: string;
  /** Tracks the standard CNI plugins that Trivet installed. Exists while containerd uses the standard CNI paths. */
  lentPlugins: string;
  kubeconfig: string;
  /** Exists while the load balancer has state on this host. */
  balancerMark: string;
}

export function nodePaths(dataDir: string): NodePaths {
  return {
    dataDir,
    replica: join(dataDir, "replica"),
    previousRelease: join(dataDir, "releases", "previous"),
    agent: join(dataDir, "agent"),
    diskReserve: join(dataDir, "agent", "disk-reserve"),
    dnsSettings: join(dataDir, "agent", "dns-settings.json"),
    podLogs: join(dataDir, "pod-logs"),
    containerd: join(dataDir, "containerd"),
    // A socket's path is limited to 107 bytes.
    containerdSocket: join(dataDir, "containerd", "c.sock"),
    sharedImages: join(dataDir, "shared-images"),
    storage: join(dataDir, "storage"),
    replication: join(dataDir, "replication"),
    ingress: join(dataDir, "ingress"),
    cniConf: join(dataDir, "cni", "net.d"),
    cniData: join(dataDir, "cni", "data"),
    lentPlugins: join(dataDir, "cni", "lent-plugins"),
    kubeconfig: join(dataDir, "kubeconfig"),
    balancerMark: join(dataDir, "balancing"),
  };
}

export function imageSharingPaths(paths: NodePaths, nodeName: string) {
  return {
    nodeName,
    dir: paths.sharedImages,
    containerdDir: paths.containerd,
    socket: paths.containerdSocket,
  };
}
