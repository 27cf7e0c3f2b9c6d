/** Defines the kubelet's startup options. */
import type { SettingsOverrides } from "#node/config/settings.ts";
import type { Metrics } from "#lib/base/metrics.ts";
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import type { Client } from "#kube/client/types.ts";
import type { VolumeContext } from "#node/volumes/context.ts";
import type { RequestForKey } from "./certificates/key-request.ts";
import type { AgentContext } from "./context.ts";
import type { NodeFencing } from "./fencing/node-fencing.ts";
import type { RegistrationOptions } from "./node/registration.ts";
import type { PullOptions } from "./pulls/node-puller.ts";
import type { ShutdownOptions } from "./shutdown/shutdown.ts";
import type { ServingOptions } from "./stream/server.ts";
import type { SharingOptions } from "./image-sharing/context.ts";

export interface AgentOptions extends PullOptions {
  client: Client;
  nodeName: string;
  /** The node's IP addresses, primary first. */
  nodeIPs: readonly string[];
  /** containerd's socket, which serves CRI. */
  containerdSocket: string;
  rediscoverRuntimes?: AgentContext["rediscoverRuntimes"];
  /** The kubelet's data directory, which contains the pod directories. */
  dataDir: string;
  /** The directory that plugins see as /var/lib/kubelet. Defaults to `dataDir`. */
  kubeletDir?: string;
  /** Whether `kubeletDir` also shows what node agents expect there: all pods and volumes, and the CPU manager's policy. */
  hasStandardLayout?: boolean;
  volumePlugins?: VolumeContext["morePlugins"];
  builtInDrivers?: VolumeContext["builtInDrivers"];
  /** Deletes some expendable data on a directory's file system. Resolves with false if there is none. */
  freeDisk?: (directory: string) => Promise<boolean>;
  /** Whether volumes can be mounted with an SELinux label. Detected by default. */
  hasSeLinux?: boolean;
  logger: Logger;
  clock?: Clock;
  random?: Random;
  /** The registry for the kubelet's metrics. */
  metrics?: Metrics;
  /** The kubelet's private directory of pod logs, or of symlinks to them. */
  logDir: string;
  /** The host's /var/log, where collectors look for pod logs. If undefined, logs stay in `logDir`. */
  nodeLogDir?: string;
  /** The parent cgroup of all pods. Defaults to "/kubepods". */
  cgroupParent?: string;
  /** Configures the kubelet API (logs, exec and so on). If undefined, the API server cannot fetch pod logs. */
  serving?: ServingOptions;
  /** Encodes the requests of `podCertificate` sources. */
  requestForKey: RequestForKey;
  /** If undefined, the node does not share imported images with other nodes. */
  imageSharing?: SharingOptions;
  /** Whether the image came from the node's image folder. Such a node may be unable to reach the image's registry. */
  isPreloaded?: (name: string) => Promise<boolean>;
  /** Addresses of the cluster's DNS servers. */
  clusterDns: readonly string[];
  /** Called with the annotations of each version of the Node. */
  onAnnotations?: ((annotations: Readonly<Record<string, string>>) => void) | undefined;
  /** Whether the node can still roll back an upgrade. The Node reports it. */
  mayRollBack?: (() => boolean) | undefined;
  onSandbox?: AgentContext["onSandbox"];
  cni?: AgentContext["cni"];
  /** Receives each result of the sandbox probe: why no pod can start, or undefined. */
  onSandboxProbe?: (problem: string | undefined) => void;
  clusterDomain: string;
  staticLabels?: Readonly<Record<string, string>>;
  initialLabelsAndTaints?: RegistrationOptions["initialLabelsAndTaints"];
  /** Overrides for the default settings. */
  settings?: SettingsOverrides;
  /** The path of a KubeletConfiguration file, which is reloaded when it changes. */
  settingsFile?: string | undefined;
  version?: string;
  leaseDurationSeconds: number;
  leaseRenewMs: number;
  /** If undefined, the node does not take part in fencing. */
  fencing?: NodeFencing;
  shutdown?: ShutdownOptions;
  statusIntervalMs?: number;
  /** How often the kubelet checks for resource pressure. Defaults to 10 s. */
  pressureIntervalMs?: number;
}
