/** Defines the dependencies that the kubelet's components share. All are injected, and none is global. */
import type { LiveSettings } from "#node/config/settings.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { Client } from "#kube/client/types.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import type { HugePages } from "#node/resource-managers/huge-pages.ts";
import type { Cgroups } from "./cgroups.ts";
import type { UnconfirmedStarts } from "./cri/unconfirmed-starts.ts";
import type { RuntimeCache } from "./cri/runtime-cache.ts";
import type { RuntimeClient } from "./cri/runtime-client.ts";
import type { NodeFencing } from "./fencing/node-fencing.ts";
import type { NodeHardware } from "./hardware/node-hardware.ts";
import type { ImagePuller } from "./image-puller.ts";
import type { AgentPaths } from "./paths.ts";
import type { ClusterDns, DnsConfig } from "./plan/dns-config.ts";
import type { NodeFacts } from "./plan/field-ref.ts";
import type { Admission } from "./pod/admission.ts";
import type { ProbeManager } from "./probes/probe-manager.ts";
import type { ReferenceCache } from "./references.ts";
import type { StartLimit } from "./start-limit.ts";
import type { AgentMeter } from "./stats/meter.ts";
import type { TokenManager } from "./tokens.ts";
import type { AnyContainer, Pod, Service } from "./types.ts";
import type { VolumeManager } from "./volumes/volume-manager.ts";

export interface AgentContext {
  client: Client;
  clock: Clock;
  logger: Logger;
  recorder: EventRecorder;
  settings: LiveSettings;
  meter: AgentMeter;
  runtime: RuntimeClient;
  /** Called when a pod needs a runtime unknown to containerd, in case it was installed after containerd started. */
  rediscoverRuntimes?: (() => Promise<void>) | undefined;
  cache: RuntimeCache;
  unconfirmedStarts: UnconfirmedStarts;
  /** Contains containerd's `root` and `state`. */
  containerdDir: string;
  admission: Admission;
  fencing?: NodeFencing | undefined;
  hardware: NodeHardware;
  hugePages: HugePages;
  images: ImagePuller;
  /** Called before a container or volume is created from the image with this ID. */
  onImageUse(id: string): void;
  /** Returns undefined if no swap limit should be set. */
  swapLimitBytes(pod: Pod, container: AnyContainer): Promise<number | undefined>;
  probes: ProbeManager;
  volumes: VolumeManager;
  references: ReferenceCache;
  tokens: TokenManager;
  cgroups: Cgroups;
  paths: AgentPaths;
  clusterDns: ClusterDns;
  cni?: CniState | undefined;
  /** Called after the pod's network is set up and before its first container starts. A rejection blocks the start. */
  onSandbox?: ((pod: Pod, sandboxId: string, ips: readonly string[]) => Promise<void>) | undefined;
  /** Called when the runtime has failed to create a pod's sandbox. */
  onSandboxFailure: () => void;
  /** Reads the host's resolver configuration on each call. */
  hostDns: () => Promise<DnsConfig>;
  node: () => NodeFacts;
  memoryCapacityBytes: number;
  services(): Service[];
  /** True once the Service informer has synced, so that Service environment variables are complete. */
  servicesSynced(): boolean;
  startLimit: StartLimit;
}

/** What the node knows about its CNI configuration beyond the runtime, which accepts any network that it finds. */
export interface CniState {
  isConfigured(): boolean;
  /** True if a plugin other than the built-in network's handles sandboxes. */
  hasOtherPlugins(): boolean;
  /** Called before each new sandbox, without a spec for the test sandbox. Rejects if the sandbox must wait. */
  prepareSandbox(spec?: Pod["spec"]): Promise<void>;
}
