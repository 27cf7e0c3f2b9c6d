/**
 * Defines the kubelet's settings and their defaults, with the field names of KubeletConfiguration. Durations are in
 * milliseconds. Quantities and thresholds are validated strings.
 */
import type { Taint } from "#kube/kinds/types/core-v1.d.ts";
import type { Decoded } from "#kube/config-file/config-file.ts";

export const kubeletApiVersion = "kubelet.config.k8s.io/v1beta1";
/** The file in the kubelet's data directory that holds the configuration in effect. */
export const lastValidFileName = "kubelet-config.yaml";

/** The KubeletConfiguration fields that Trivet implements. */
export const settingsLayout = {
  maxPods: "integer",
  podsPerCore: "integer",
  podPidsLimit: "integer",
  providerID: "string",
  registerWithTaints: [{ key: "string", value: "string", effect: "string", timeAdded: "string" }],
  runtimeRequestTimeout: "duration",
  nodeStatusMaxImages: "integer",
  clusterDNS: ["string"],
  resolvConf: "string",

  kubeReserved: "map",
  systemReserved: "map",
  kubeReservedCgroup: "string",
  systemReservedCgroup: "string",
  enforceNodeAllocatable: ["string"],
  memorySwap: { swapBehavior: "string" },
  oomScoreAdj: "integer",
  singleProcessOOMKill: "boolean",
  cpuCFSQuota: "boolean",
  cpuCFSQuotaPeriod: "duration",

  evictionHard: "map",
  evictionSoft: "map",
  evictionSoftGracePeriod: "map",
  evictionMinimumReclaim: "map",
  evictionPressureTransitionPeriod: "duration",
  evictionMaxPodGracePeriod: "integer",
  mergeDefaultEvictionSettings: "boolean",
  localStorageCapacityIsolation: "boolean",

  imageGCHighThresholdPercent: "integer",
  imageGCLowThresholdPercent: "integer",
  imageMinimumGCAge: "duration",
  imageMaximumGCAge: "duration",
  containerLogMaxSize: "string",
  containerLogMaxFiles: "integer",
  containerLogMonitorInterval: "duration",
  volumeStatsAggPeriod: "duration",

  shutdownGracePeriod: "duration",
  shutdownGracePeriodCriticalPods: "duration",
  shutdownGracePeriodByPodPriority: [{ priority: "integer", shutdownGracePeriodSeconds: "integer" }],

  healthzBindAddress: "string",
  healthzPort: "integer",
  enableDebuggingHandlers: "boolean",
  enableSystemLogHandler: "boolean",
  enableSystemLogQuery: "boolean",

  staticPodPath: "string",
  fileCheckFrequency: "duration",
  serializeImagePulls: "boolean",
  maxParallelImagePulls: "integer",
  registryPullQPS: "integer",
  registryBurst: "integer",
  imagePullCredentialsVerificationPolicy: "string",
  preloadedImagesVerificationAllowlist: ["string"],
  seccompDefault: "boolean",
  allowedUnsafeSysctls: ["string"],
  userNamespaces: { idsPerPod: "integer" },
  crashLoopBackOff: { maxContainerRestartPeriod: "duration" },

  cpuManagerPolicy: "string",
  cpuManagerPolicyOptions: "map",
  reservedSystemCPUs: "string",
  memoryManagerPolicy: "string",
  reservedMemory: [{ numaNode: "integer", limits: "map" }],
  topologyManagerPolicy: "string",
  topologyManagerScope: "string",
  topologyManagerPolicyOptions: "map",
} as const;

/** The settings that a file specifies, before defaulting. */
export type SettingsOverrides = Decoded<typeof settingsLayout>;

export type AgentSettings = Readonly<
  SettingsOverrides & Required<Pick<SettingsOverrides, keyof typeof defaultSettings>>
>;

/** The defaults match upstream's unless a comment says otherwise. */
export const defaultSettings = {
  maxPods: 110,
  podsPerCore: 0,
  runtimeRequestTimeout: 120_000,
  nodeStatusMaxImages: 50,
  kubeReserved: {},
  systemReserved: {},
  enforceNodeAllocatable: ["pods"],
  oomScoreAdj: -999,
  singleProcessOOMKill: false,
  cpuCFSQuota: true,
  cpuCFSQuotaPeriod: 100,
  evictionSoft: {},
  evictionSoftGracePeriod: {},
  evictionMinimumReclaim: {},
  evictionPressureTransitionPeriod: 300_000,
  evictionMaxPodGracePeriod: 0,
  mergeDefaultEvictionSettings: false,
  localStorageCapacityIsolation: true,
  imageGCHighThresholdPercent: 85,
  imageGCLowThresholdPercent: 80,
  imageMinimumGCAge: 120_000,
  imageMaximumGCAge: 0,
  containerLogMaxSize: "10Mi",
  containerLogMaxFiles: 5,
  containerLogMonitorInterval: 10_000,
  volumeStatsAggPeriod: 60_000,
  healthzBindAddress: "127.0.0.1",
  // Only the standard host layout has upstream's default, 10248.
  healthzPort: 0,
  enableDebuggingHandlers: true,
  enableSystemLogHandler: true,
  // Upstream disables this. A user who may query logs can read the journal files anyway.
  enableSystemLogQuery: true,
  fileCheckFrequency: 20_000,
  // Upstream pulls one image at a time, and at most five per second.
  serializeImagePulls: false,
  registryPullQPS: 0,
  registryBurst: 10,
  seccompDefault: false,
  allowedUnsafeSysctls: [],
  cpuManagerPolicy: "none",
  cpuManagerPolicyOptions: {},
  memoryManagerPolicy: "None",
  reservedMemory: [],
  topologyManagerPolicy: "none",
  topologyManagerScope: "container",
  topologyManagerPolicyOptions: {},
} satisfies SettingsOverrides;

/** Returns the taints with which a new Node is registered. */
export function taintsOf({ registerWithTaints = [] }: AgentSettings): Taint[] {
  return registerWithTaints.map(({ key = "", value, effect = "" }) => ({
    key,
    ...(value && { value }),
    effect,
  }));
}

/** Holds the settings in effect. Do not cache `current`: the file is applied at startup and whenever it changes. */
export class LiveSettings {
  readonly #base: AgentSettings;
  readonly #listeners: (() => void)[] = [];
  #current: AgentSettings;

  constructor(overrides: SettingsOverrides = {}) {
    this.#current = this.#base = { ...defaultSettings, ...overrides };
  }

  get current(): AgentSettings {
    return this.#current;
  }

  /** The listener must not throw. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Replaces the previously applied settings. */
  apply(overrides: SettingsOverrides): void {
    this.#current = { ...this.#base, ...overrides };
    for (const listener of this.#listeners) listener();
  }
}
