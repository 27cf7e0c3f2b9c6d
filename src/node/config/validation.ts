/** Validates the kubelet's settings according to upstream's rules. */
import { isIP } from "node:net";
import { validateTaints } from "#kube/kinds/core/node.ts";
import type { FieldError } from "#kube/kinds/field-error.ts";
import { forbidden, invalid, notSupported, required } from "#kube/kinds/field-error.ts";
import { quantityValue, tryParseQuantity } from "#kube/kinds/quantity.ts";
import { parseGoDurationMs } from "#lib/base/duration.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { parseCpuList } from "./cpu-list.ts";
import type { AgentSettings, SettingsOverrides } from "./settings.ts";
import { defaultSettings, taintsOf } from "./settings.ts";
import { parseThreshold, signals } from "./thresholds.ts";

type KeysOf<T> = { [Key in keyof AgentSettings]-?: AgentSettings[Key] extends T | undefined ? Key : never };
type KeyOf<T> = KeysOf<T>[keyof AgentSettings];

const int32Max = 2 ** 31 - 1;

const ranges: [KeyOf<number>, number, number][] = [
  ["maxPods", 1, int32Max],
  ["podsPerCore", 0, int32Max],
  ["podPidsLimit", -1, 2 ** 22],
  ["nodeStatusMaxImages", -1, int32Max],
  ["healthzPort", 0, 65_535],
  ["oomScoreAdj", -1000, 1000],
  ["evictionMaxPodGracePeriod", -1, int32Max],
  ["imageGCHighThresholdPercent", 0, 100],
  ["imageGCLowThresholdPercent", 0, 100],
  ["containerLogMaxFiles", 2, int32Max],
  ["maxParallelImagePulls", 1, int32Max],
  ["registryPullQPS", 0, int32Max],
  ["registryBurst", 0, int32Max],
];

const minSeconds: [KeyOf<number>, number][] = [
  ["evictionPressureTransitionPeriod", 0],
  ["imageMinimumGCAge", 0],
  ["imageMaximumGCAge", 0],
  ["containerLogMonitorInterval", 3],
  ["volumeStatsAggPeriod", 1],
  ["fileCheckFrequency", 1],
  ["runtimeRequestTimeout", 1],
];

const choices: [KeyOf<string>, string[]][] = [
  [
    "imagePullCredentialsVerificationPolicy",
    ["NeverVerify", "NeverVerifyPreloadedImages", "NeverVerifyAllowlistedImages", "AlwaysVerify"],
  ],
  ["cpuManagerPolicy", ["none", "static"]],
  ["memoryManagerPolicy", ["None", "Static"]],
  ["topologyManagerPolicy", ["none", "best-effort", "restricted", "single-numa-node"]],
  ["topologyManagerScope", ["container", "pod"]],
];

export function validateSettings(overrides: SettingsOverrides): FieldError[] {
  const settings: AgentSettings = { ...defaultSettings, ...overrides };
  return [
    scalarErrors,
    reservationErrors,
    evictionErrors,
    garbageCollectionErrors,
    shutdownErrors,
    podErrors,
  ].flatMap((errorsOf) => [...errorsOf(settings)]);
}

function* scalarErrors(settings: AgentSettings): Iterable<FieldError> {
  for (const [field, min, max] of ranges) {
    const value = settings[field] ?? min;
    if (value < min || value > max)
      yield invalid(field, value, `must be between ${min} and ${max}, inclusive`);
  }
  for (const [field, seconds] of minSeconds)
    if ((settings[field] ?? 0) < seconds * 1000) yield forbidden(field, `must be at least ${seconds}s`);
  for (const [field, allowed] of choices) yield* oneOf(field, settings[field], allowed);
  for (const field of ["kubeReservedCgroup", "systemReservedCgroup"] as const)
    if (settings[field]?.split("/").includes("..") || settings[field]?.match(/^\/+$/))
      yield invalid(field, settings[field], "must be a cgroup below the root, such as /system.slice");
  if (settings.cpuCFSQuotaPeriod < 1 || settings.cpuCFSQuotaPeriod > 1000)
    yield forbidden("cpuCFSQuotaPeriod", "must be between 1ms and 1s");
  if (isIP(settings.healthzBindAddress) === 0 && settings.healthzBindAddress !== "localhost")
    yield invalid("healthzBindAddress", settings.healthzBindAddress, "must be an IP address");
  yield* validateTaints({ taints: taintsOf(settings) }, "registerWithTaints");
  for (const [index, { timeAdded }] of (settings.registerWithTaints ?? []).entries())
    if (timeAdded !== undefined) yield forbidden(`registerWithTaints[${index}].timeAdded`, "must not be set");
  for (const [index, address] of (settings.clusterDNS ?? []).entries())
    if (isIP(address) === 0) yield invalid(`clusterDNS[${index}]`, address, "must be an IP address");
}

function* reservationErrors(settings: AgentSettings): Iterable<FieldError> {
  const { enforceNodeAllocatable: enforced, reservedSystemCPUs: cpus = "" } = settings;
  for (const owner of ["kube", "system"] as const) {
    yield* entryErrors(`${owner}Reserved`, settings[`${owner}Reserved`], validateQuantity, [
      "cpu",
      "memory",
      "ephemeral-storage",
      "pid",
    ]);
    if (enforced.some((each) => each.startsWith(`${owner}-reserved`)) && !settings[`${owner}ReservedCgroup`])
      yield required(`${owner}ReservedCgroup`, `enforceNodeAllocatable contains ${owner}-reserved`);
    if (cpus !== "" && settings[`${owner}ReservedCgroup`])
      yield forbidden("reservedSystemCPUs", `cannot be used with ${owner}ReservedCgroup`);
  }
  const allowed = ["kube-reserved", "system-reserved"].flatMap((each) => [each, `${each}-compressible`]);
  for (const [index, each] of enforced.entries())
    yield* oneOf(`enforceNodeAllocatable[${index}]`, each, ["pods", ...allowed, "none"]);
  if (enforced.includes("none") && enforced.length > 1)
    yield forbidden("enforceNodeAllocatable", 'must not contain other values together with "none"');
  if (!parseCpuList(cpus)) yield invalid("reservedSystemCPUs", cpus, "must be a list such as 0-1,8");
  for (const [index, { limits }] of settings.reservedMemory.entries())
    yield* entryErrors(
      `reservedMemory[${index}].limits`,
      limits,
      validateQuantity,
      /^(memory|hugepages-.+)$/,
    );
  yield* oneOf("memorySwap.swapBehavior", settings.memorySwap?.swapBehavior || undefined, [
    "LimitedSwap",
    "NoSwap",
  ]);
}

function* evictionErrors(settings: AgentSettings): Iterable<FieldError> {
  // Upstream also accepts the containerfs signals, and ignores them.
  const known = [...signals, "containerfs.available", "containerfs.inodesFree"];
  for (const field of ["evictionHard", "evictionSoft", "evictionMinimumReclaim"] as const)
    yield* entryErrors(field, settings[field], parseThreshold, known);
  const validatePeriod = (text: string) => {
    if (parseGoDurationMs(text) < 0) throw new RangeError("must not be negative");
  };
  yield* entryErrors("evictionSoftGracePeriod", settings.evictionSoftGracePeriod, validatePeriod, known);
  for (const signal of Object.keys(settings.evictionSoft))
    if (!Object.hasOwn(settings.evictionSoftGracePeriod, signal))
      yield forbidden(`evictionSoft[${signal}]`, "needs a grace period in evictionSoftGracePeriod");
}

function* garbageCollectionErrors(settings: AgentSettings): Iterable<FieldError> {
  const { imageGCHighThresholdPercent: high, imageGCLowThresholdPercent: low } = settings;
  if (low >= high)
    yield invalid("imageGCLowThresholdPercent", low, `must be less than imageGCHighThresholdPercent ${high}`);
  if (settings.imageMaximumGCAge > 0 && settings.imageMaximumGCAge <= settings.imageMinimumGCAge)
    yield forbidden("imageMaximumGCAge", "must be greater than imageMinimumGCAge");
  const size = tryParseQuantity(settings.containerLogMaxSize);
  if (typeof size === "string" || quantityValue(size) <= 0)
    yield invalid("containerLogMaxSize", settings.containerLogMaxSize, "must be a size such as 10Mi");
}

function* shutdownErrors(settings: AgentSettings): Iterable<FieldError> {
  const { shutdownGracePeriod: total = 0, shutdownGracePeriodCriticalPods: critical = 0 } = settings;
  const byPriority = settings.shutdownGracePeriodByPodPriority ?? [];
  for (const field of ["shutdownGracePeriod", "shutdownGracePeriodCriticalPods"] as const)
    if (settings[field] && settings[field] < 1000) yield forbidden(field, "must be zero or at least 1s");
  if (critical > total)
    yield forbidden("shutdownGracePeriodCriticalPods", "must not be longer than shutdownGracePeriod");
  if (byPriority.length > 0 && total > 0)
    yield forbidden("shutdownGracePeriodByPodPriority", "cannot be used with shutdownGracePeriod");
  for (const [index, { shutdownGracePeriodSeconds: seconds = 0 }] of byPriority.entries())
    if (seconds < 0)
      yield invalid(
        `shutdownGracePeriodByPodPriority[${index}].shutdownGracePeriodSeconds`,
        seconds,
        "must not be negative",
      );
}

function* podErrors(settings: AgentSettings): Iterable<FieldError> {
  if (settings.serializeImagePulls && (settings.maxParallelImagePulls ?? 1) > 1)
    yield forbidden("maxParallelImagePulls", "cannot be larger than 1 unless serializeImagePulls is false");
  const hasAllowlist = settings.imagePullCredentialsVerificationPolicy === "NeverVerifyAllowlistedImages";
  if (settings.preloadedImagesVerificationAllowlist?.length && !hasAllowlist)
    yield forbidden("preloadedImagesVerificationAllowlist", "needs the policy NeverVerifyAllowlistedImages");
  const ids = settings.userNamespaces?.idsPerPod ?? 65_536;
  if (ids <= 0 || ids % 65_536 !== 0 || ids >= 2 ** 32)
    yield invalid("userNamespaces.idsPerPod", ids, "must be a multiple of 65536, and less than 2^32");
  const restartMs = settings.crashLoopBackOff?.maxContainerRestartPeriod ?? 1000;
  if (restartMs < 1000 || restartMs > 300_000)
    yield forbidden("crashLoopBackOff.maxContainerRestartPeriod", "must be between 1s and 300s");
}

function oneOf(field: string, value: string | undefined, allowed: readonly string[]): FieldError[] {
  return value === undefined || allowed.includes(value) ? [] : [notSupported(field, value, allowed)];
}

/** Validates the keys and values of a map. `parse` must throw for an invalid value. */
function* entryErrors(
  field: string,
  entries: Readonly<Record<string, string>> | undefined,
  parse: (text: string) => unknown,
  keys: readonly string[] | RegExp,
): Iterable<FieldError> {
  for (const [key, text] of Object.entries(entries ?? {})) {
    const path = `${field}[${key}]`;
    if (!(keys instanceof RegExp)) yield* oneOf(path, key, keys);
    else if (!keys.test(key)) yield invalid(path, key, `must match ${keys.source}`);
    try {
      parse(text);
    } catch (error) {
      yield { reason: "FieldValueInvalid", field: path, message: errorMessage(error) };
    }
  }
}

function validateQuantity(text: string): void {
  if (parseThreshold(text).amount === undefined)
    throw new RangeError(`${JSON.stringify(text)} is not a valid quantity`);
}
