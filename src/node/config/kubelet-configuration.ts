/** Parses a KubeletConfiguration file. Upstream fields that Trivet does not implement are ignored with a warning. */
import { dirname, resolve } from "node:path";
import { parseConfig } from "#kube/config-file/config-file.ts";
import type { ConfigFile } from "#kube/config-file/input-file.ts";
import type { SettingsOverrides } from "./settings.ts";
import { kubeletApiVersion, settingsLayout } from "./settings.ts";
import { validateSettings } from "./validation.ts";

const ignoredFields = `
  address authentication authorization cgroupDriver cgroupRoot cgroupsPerQOS clusterDomain
  configMapAndSecretChangeDetectionStrategy containerLogMaxWorkers containerRuntimeEndpoint contentType
  cpuManagerReconcilePeriod enableContentionProfiling enableControllerAttachDetach
  enableDebugFlagsHandler enableProfilingHandler enableServer eventBurst eventRecordQPS failCgroupV1 failSwapOn
  featureGates hairpinMode httpCheckFrequency
  imageServiceEndpoint iptablesDropBit iptablesMasqueradeBit kernelMemcgNotification kubeAPIBurst kubeAPIQPS
  kubeletCgroups logging makeIPTablesUtilChains maxOpenFiles memoryReservationPolicy memoryThrottlingFactor
  nodeLeaseDurationSeconds nodeStatusReportFrequency nodeStatusUpdateFrequency podCIDR podLogsDir port
  protectKernelDefaults qosReserved readOnlyPort registerNode
  rotateCertificates runOnce serverTLSBootstrap showHiddenMetricsForVersion
  staticPodURL staticPodURLHeader streamingConnectionIdleTimeout syncFrequency systemCgroups tlsCertFile
  tlsCipherSuites tlsCurvePreferences tlsMinVersion tlsPrivateKeyFile tracing volumePluginDir`
  .trim()
  .split(/\s+/);

/** Upstream treats a zero value in these fields as unset, and kubeadm writes all durations as 0s. */
const zeroMeansUnset: readonly string[] = [
  "maxPods",
  "runtimeRequestTimeout",
  "evictionPressureTransitionPeriod",
  "imageMinimumGCAge",
  "volumeStatsAggPeriod",
  "fileCheckFrequency",
  "containerLogMaxSize",
  "cpuManagerPolicy",
  "memoryManagerPolicy",
  "topologyManagerPolicy",
  "topologyManagerScope",
  "staticPodPath",
  "healthzBindAddress",
  "imagePullCredentialsVerificationPolicy",
] satisfies (keyof SettingsOverrides)[];

export interface KubeletConfiguration {
  settings: SettingsOverrides;
  /** Lists the ignored fields, if the file has any. */
  warning: string | undefined;
}

/** Throws ConfigFileError if the file is invalid. Relative paths are resolved against the file's directory. */
export function parseKubeletConfiguration(file: ConfigFile): KubeletConfiguration {
  const ignoredLayout = Object.fromEntries(ignoredFields.map((name) => [name, "any"] as const));
  const fields = parseConfig(file, {
    kind: "KubeletConfiguration",
    apiVersions: [kubeletApiVersion],
    layout: { ...ignoredLayout, ...settingsLayout },
    validate: (value) => validateSettings(settingsOf(value)),
  });
  const settings = settingsOf(fields);
  for (const field of ["staticPodPath", "resolvConf"] as const)
    if (settings[field]) settings[field] = resolve(dirname(file.path), settings[field]);
  const names = Object.keys(fields).filter((name) => ignoredFields.includes(name));
  const warning = `${file.path}: these fields do not apply to Trivet, and are ignored: ${names.join(", ")}`;
  return { settings, warning: names.length > 0 ? warning : undefined };
}

function settingsOf(fields: object): SettingsOverrides {
  return Object.fromEntries(
    Object.entries(fields).filter(
      ([name, value]) => Object.hasOwn(settingsLayout, name) && (value || !zeroMeansUnset.includes(name)),
    ),
  );
}
