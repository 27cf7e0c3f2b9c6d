/** Declares the keys of the ConfigMap kube-system/trivet-settings. */
import { succeeds } from "#lib/base/errors.ts";
import { parseRanges } from "#kube/kinds/ip-ranges.ts";
import { formatIp, parseIp } from "#kube/kinds/ip.ts";
import { isTimeZone } from "#kube/kinds/time-zone.ts";
import { parseDurationMs } from "#lib/base/duration.ts";
import { errorsFor, onOff, textType, valueIn } from "./config-key.ts";
import type { ConfigData, ConfigKey, ConfigMapRules } from "./config-key.ts";
import { controllerNames, isControllerSelection, selectionWarnings } from "./controller-selection.ts";
import { parseWindow } from "./maintenance-window.ts";
import { isValidPodFailover, podFailoverSeconds } from "./pod-failover.ts";

const onInNewClusters = { type: onOff, default: false, initial: true };

export const clusterSettings = {
  auditLog: setting<boolean>({
    key: "audit-log",
    description: "Applies the default audit policy on nodes without audit flags",
    ...onInNewClusters,
    safe: true,
  }),
  priorityAndFairness: setting<boolean>({
    key: "priority-and-fairness",
    description: "Enforces FlowSchemas and priority levels",
    ...onInNewClusters,
    safe: true,
  }),
  privateImages: setting<boolean>({
    key: "private-images",
    description: "Requires pull credentials for a private image even if it is already on the node",
    caution: "Pods that rely on another pod's pull secret no longer start.",
    ...onInNewClusters,
    safe: true,
  }),
  vxlanFilter: setting<boolean>({
    key: "vxlan-filter",
    description: "Accepts the pod network's VXLAN packets only from the addresses of current nodes",
    ...onInNewClusters,
    safe: true,
  }),
  volumeTrash: setting<string>({
    key: "volume-trash",
    description: "How long nodes keep the data of deleted local volumes",
    type: textType(
      'a duration from 1s to 365d, such as 12h or 7d, or "off"',
      (text) => text === "off" || (retentionMs(text) >= 1000 && retentionMs(text) <= retentionMs("365d")),
    ),
    default: "off",
    initial: "24h",
    safe: "24h",
  }),
  volumeComparison: setting<string>({
    key: "volume-comparison",
    description: "How often the two copies of each replicated volume are compared",
    type: textType(
      '1h or more, such as 7d, or "off"',
      (text) => text === "off" || retentionMs(text) >= 3_600_000,
    ),
    default: "off",
    initial: "30d",
  }),
  volumeWriteThrough: setting<boolean>({
    key: "volume-write-through",
    description: "Makes new replicated volumes flush each write, unless their class sets writeThrough",
    caution: "Their writes become slower.",
    ...onInNewClusters,
  }),
  undoHistory: setting<string | undefined>({
    key: "undo-history",
    description: "How long changes can be undone; about 5 minutes if unset",
    type: textType(
      '10m or more, such as 12h or 30d, or "off"',
      // Nodes of capability 2 do not understand forms such as "900000ms" or ".5h".
      (text) => text === "off" || (/^(\d+(\.\d+)?[dhms])+$/.test(text) && retentionMs(text) >= 600_000),
    ),
    default: undefined,
    initial: "7d",
    safe: "7d",
  }),
  dailyBackups: setting<boolean>({
    key: "daily-backups",
    description: "Keeps three daily backups on each control-plane node, unless backups are scheduled",
    caution: "The backups take space in the data directory.",
    ...onInNewClusters,
  }),
  rebootWindow: setting<string>({
    key: "reboot-window",
    description: "When the cluster reboots the nodes whose operating system asks for it",
    type: textType(
      '"[DAYS] HH:MM-HH:MM [ZONE]", such as "Sat,Sun 02:00-05:00 Europe/Berlin", or "off"',
      (text) => text === "off" || parseWindow(text) !== undefined,
    ),
    default: "off",
  }),
  podFailover: setting<number | undefined>({
    key: "podFailoverSeconds",
    description: "How soon the pods of a failed node run elsewhere; about 5 minutes if unset",
    caution: 'Existing pods keep their timing until "kubectl rollout restart".',
    type: {
      expected: `a whole number from ${podFailoverSeconds.min} to ${podFailoverSeconds.max}`,
      parse: (text) => (isValidPodFailover(Number(text)) ? Number(text) : undefined),
      format: String,
    },
    default: undefined,
  }),
  apiAddress: setting<string | undefined>({
    key: "apiAddress",
    description: "The virtual IP of the API, which a healthy control-plane node holds",
    type: { expected: "an IP address", parse: canonicalIp, format: String },
    default: undefined,
  }),
  loadBalancerPool: setting<string | undefined>({
    key: "loadBalancerPool",
    description: "The addresses of LoadBalancer Services; the nodes' own if unset",
    type: textType("routable addresses, CIDRs or FIRST-LAST ranges, separated by commas", (text) =>
      succeeds(() => parseRanges(text)),
    ),
    default: undefined,
  }),
  cronJobTimeZone: setting<string>({
    key: "cronjob-time-zone",
    description: "The time zone of CronJobs without spec.timeZone",
    caution: "Existing schedules move to this zone.",
    type: textType("a time zone such as Europe/Berlin", isTimeZone),
    default: "UTC",
  }),
  controllers: setting<string>({
    key: "controllers",
    description: "Which of Kubernetes' controllers run, including the scheduler",
    caution: "A leader of an earlier release runs all of them.",
    type: {
      ...textType('"*", NAME and -NAME, separated by commas', isControllerSelection),
      choices: controllerNames,
    },
    default: "*",
  }),
};

const all: ConfigKey[] = Object.values(clusterSettings);
export const protections = all.filter(({ safe }) => safe !== undefined);

export const settingsRules: ConfigMapRules = {
  errorsOf: (key, text) => errorsFor(all.find((each) => each.key === key)?.type, text),
  warningsOf: (data) => selectionWarnings(valueIn(data, clusterSettings.controllers)),
  enabledBy: protectionsOn,
};

/** Returns the keys of the protections that are in effect. */
export function protectionsOn(data: ConfigData): string[] {
  return protections.map(({ key }) => key).filter((key) => (data[key] ?? "off") !== "off");
}

/** Returns the command that changes a setting, for messages. */
export function commandToSet<T>({ key, type }: ConfigKey<T>, value: NonNullable<T>): string {
  return `trivet settings set ${key}=${type.format(value)}`;
}

/** Converts the value of a duration setting, such as `volumeTrash`. Returns 0 for "off". */
export function retentionMs(text: string): number {
  return parseDurationMs(text) ?? 0;
}

function setting<T>(declared: ConfigKey<T>): ConfigKey<T> {
  return declared;
}

function canonicalIp(text: string): string | undefined {
  const ip = parseIp(text);
  return ip && formatIp(ip);
}
